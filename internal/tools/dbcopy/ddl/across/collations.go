package across

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// A unique key of MySQL that ignores case gets a second index in PostgreSQL, on a function with the name of the collation. The function
// gives texts one spelling if the collation takes them for equal, and is made from the source's own weights. lower() and ICU have other
// rules: for ICU, ø is o and ß is ss, so it would reject rows that utf8mb4_general_ci holds.

var (
	// foldable matches the collations that weigh each character by itself, and on one level.
	foldable = regexp.MustCompile(`^(?:(?:utf8(?:mb[34])?|ascii|latin1)_(?:general|unicode|unicode_520|0900|uca1400)|latin1_swedish)(?:_nopad)?(?:_ai)?_ci$`)
	// narrow matches those of them in which all characters beyond 16 bits are equal.
	narrow = regexp.MustCompile(`_(?:general|unicode)(?:_nopad)?_ci$`)
)

// foldIndex creates that index at the cutover. It reports false if the target cannot have one.
func (c *comparison) foldIndex(t *table, index sqlcatalog.Index) bool {
	if !c.mayFold || slices.ContainsFunc(index.Parts, func(p sqlcatalog.IndexPart) bool {
		col := t.byName[p.Column]
		return c.needsFolding(col) && !foldable.MatchString(col.Collation)
	}) {
		return false
	}
	texts := make([]string, len(index.Parts))
	for i, p := range index.Parts {
		col := t.byName[p.Column]
		if texts[i] = c.prefixSQL(col.def.name, p.Prefix); c.needsFolding(col) {
			texts[i] = c.prepareFolding(sqldb.Name{Schema: t.name.Schema, Table: col.Collation}) + "(" + texts[i] + ")"
		}
	}
	c.createAtCutover(t, sqlcatalog.Index{Name: c.indexName(t, index) + "_ci", Unique: true}, "("+strings.Join(texts, ", ")+")")
	return true
}

func (c *comparison) needsFolding(col *column) bool {
	return col.ignoresCase() && c.shapeOf(col.def.declared).family == texts
}

// prepareFolding creates the function of a collation unless the target has it, and returns its quoted name.
func (c *comparison) prepareFolding(name sqldb.Name) string {
	o, function := ddl.Object{Kind: "function for", Name: name.String()}, c.to.Qualified(name)
	if c.prepared[o] {
		return function
	}
	c.prepared[o] = true
	if !slices.ContainsFunc(c.targetObjects.Others, func(theirs sqlcatalog.Other) bool {
		return theirs.Kind == "function" && theirs.Schema == name.Schema && theirs.Name == name.Table
	}) {
		c.first = append(c.first, ddl.Difference{Object: c.note(o), Missing: true, Then: func(ctx context.Context) error {
			return c.createFolding(ctx, function, name.Table)
		}})
	}
	return function
}

func (c *comparison) createFolding(ctx context.Context, function, collation string) error {
	weights, err := c.source.Rows(ctx, weightsQuery(collation))
	if err != nil {
		return fmt.Errorf("read the weights of %s: %w", collation, err)
	}
	spellings, err := json.Marshal(spellingsOf(weights))
	if err != nil {
		return err
	}
	other := "c"
	if narrow.MatchString(collation) {
		other = "chr(least(ascii(c), 65536))"
	}
	text := "coalesce(string_agg(coalesce(" + c.text(string(spellings)) + "::jsonb ->> c, " + other + "), '' ORDER BY i), '')"
	if !strings.Contains(collation, "_nopad_") && !strings.Contains(collation, "_0900_") {
		text = "rtrim(" + text + ")"
	}
	// PL/pgSQL parses the spellings once in a session, and SQL would for each statement.
	return c.target.Exec(ctx, "CREATE OR REPLACE FUNCTION "+function+"(text) RETURNS text LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE AS "+
		c.text("BEGIN RETURN (SELECT "+text+" FROM unnest(string_to_array($1, NULL)) WITH ORDINALITY characters(c, i)); END"))
}

// weightsQuery returns a query for each character of 16 bits that a collation has: its code and its weight, in hexadecimal and in order.
func weightsQuery(collation string) string {
	charset, _, _ := strings.Cut(collation, "_")
	digits := "(SELECT '" + strings.Join(strings.Split("0123456789ABCDEF", ""), "' AS x UNION ALL SELECT '") + "')"
	character := "convert(convert(unhex(code) USING utf32) USING " + charset + ")"
	return fmt.Sprintf(`SELECT code, hex(weight_string(%[1]s COLLATE %[2]s))
		FROM (SELECT concat('0000', a.x, b.x, c.x, d.x) AS code FROM %[3]s a, %[3]s b, %[3]s c, %[3]s d) codes
		WHERE code > '00000000' AND code NOT BETWEEN '0000D800' AND '0000DFFF' AND hex(convert(%[1]s USING utf32)) = code ORDER BY code`,
		character, collation, digits)
}

// spellingsOf returns what stands for each character that does not stand for itself: the first one with its weight, several for a weight
// of several parts, as for ß, or nothing for one that is ignored.
func spellingsOf(weights [][]string) map[string]string {
	const partDigits = 4
	characters, first := make([]string, len(weights)), map[string]string{}
	for i, row := range slices.Backward(weights) {
		code, _ := strconv.ParseInt(row[0], 16, 32) // the query has made it
		characters[i] = string(rune(code))
		first[row[1]] = characters[i]
	}
	spellings := map[string]string{}
	for i, row := range weights {
		var parts []string
		for part := range slices.Chunk([]byte(row[1]), partDigits) {
			parts = append(parts, first[string(part)])
		}
		if slices.Contains(parts, "") {
			parts = []string{first[row[1]]}
		}
		if spelling := strings.Join(parts, ""); spelling != characters[i] && characters[i] != " " { // a space may weigh nothing, as padding
			spellings[characters[i]] = spelling
		}
	}
	return spellings
}
