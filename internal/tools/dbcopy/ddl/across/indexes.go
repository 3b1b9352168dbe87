package across

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

const (
	// maxKeyChars is how many characters of four bytes fit into an index of MySQL, and about into one of PostgreSQL.
	maxKeyChars = 670
	// maxPrefix is how much of a long value MySQL indexes.
	maxPrefix = 191
)

func hasColumn(parts []sqlcatalog.IndexPart, name string) bool {
	return slices.ContainsFunc(parts, func(p sqlcatalog.IndexPart) bool { return p.Column == name })
}

func columnsOf(parts []sqlcatalog.IndexPart) []string {
	names := make([]string, len(parts))
	for i, p := range parts {
		names[i] = p.Column
	}
	return names
}

func hasSameColumns(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// isOrdinary reports whether an index has columns of all rows, and finds their values.
func isOrdinary(index sqlcatalog.Index) bool {
	return index.Method == "" && !index.Partial && !hasColumn(index.Parts, "")
}

func hasPrefixes(parts []sqlcatalog.IndexPart) bool {
	return slices.ContainsFunc(parts, func(p sqlcatalog.IndexPart) bool { return p.Prefix > 0 })
}

func (c *comparison) partsSQL(parts []sqlcatalog.IndexPart) string {
	texts := make([]string, len(parts))
	for i, p := range parts {
		if texts[i] = c.to.Quote(p.Column); p.Prefix > 0 && c.to == sqldb.MySQL {
			texts[i] += fmt.Sprintf("(%d)", p.Prefix)
		}
		if p.Descending {
			texts[i] += " DESC"
		}
	}
	return strings.Join(texts, ", ")
}

// translateParts gives the parts of an index the names of the copy. It reports false if a column is left out, or waits for the sink.
func (t *table) translateParts(ours []sqlcatalog.IndexPart) (parts []sqlcatalog.IndexPart, ok bool) {
	for _, p := range ours {
		if col := t.byName[p.Column]; col != nil && !col.waits {
			p.Column = col.def.name
		} else if p.Column != "" {
			return nil, false
		}
		parts = append(parts, p)
	}
	return parts, true
}

// wantedKey returns the key by which the sink finds a row, or nil.
func (t *table) wantedKey() []sqlcatalog.IndexPart {
	for _, index := range t.objects.Indexes {
		if index.Unique && isOrdinary(index) && slices.Equal(columnsOf(index.Parts), t.Key()) {
			parts, _ := t.translateParts(index.Parts)
			for i := range parts {
				parts[i].Descending, parts[i].IgnoresCase = false, false
			}
			return parts
		}
	}
	return nil
}

// allIndexes returns the indexes of the copy with its primary key.
func (t *table) allIndexes() []sqlcatalog.Index {
	if len(t.key) == 0 {
		return t.indexes
	}
	return append([]sqlcatalog.Index{{Unique: true, Primary: true, Parts: t.key}}, t.indexes...)
}

// hasIndex reports whether the copy has an index that begins with some columns.
func (t *table) hasIndex(parts []sqlcatalog.IndexPart) bool {
	return slices.ContainsFunc(t.allIndexes(), func(theirs sqlcatalog.Index) bool {
		return isOrdinary(theirs) && len(theirs.Parts) >= len(parts) && slices.Equal(columnsOf(theirs.Parts[:len(parts)]), columnsOf(parts))
	})
}

// uniqueOn returns the unique indexes of the copy that have exactly some columns.
func (t *table) uniqueOn(columns []string) []sqlcatalog.Index {
	return slices.DeleteFunc(slices.Clone(t.allIndexes()), func(theirs sqlcatalog.Index) bool {
		return !theirs.Unique || !isOrdinary(theirs) || !hasSameColumns(columnsOf(theirs.Parts), columns)
	})
}

// indexObject names an index by its columns, which are the same in both databases.
func (t *table) indexObject(kind string, columns []string) ddl.Object {
	if kind != "index on" {
		columns = slices.Sorted(slices.Values(columns))
		slices.SortStableFunc(columns, func(a, b string) int { return strings.Compare(strings.ToLower(a), strings.ToLower(b)) })
	}
	return ddl.Object{Kind: kind, Name: t.Name.String() + " (" + strings.Join(columns, ", ") + ")"}
}

func indexKind(index sqlcatalog.Index) string {
	if index.Unique {
		return "unique index on"
	}
	return "index on"
}

// dropSurplusIndexes drops the copies of the indexes that the source no longer has.
func (c *comparison) dropSurplusIndexes(t *table) {
	present := map[ddl.Object]bool{}
	for _, index := range t.objects.Indexes {
		if !hasColumn(index.Parts, "") && index.Method == "" && (!index.Unique || !index.Partial) {
			present[folded(c.note(t.indexObject(indexKind(index), columnsOf(index.Parts))))] = true
		}
	}
	t.indexes = slices.DeleteFunc(t.indexes, func(theirs sqlcatalog.Index) bool {
		o, had := c.had(t.indexObject(indexKind(theirs), columnsOf(theirs.Parts)))
		if !had || present[folded(o)] || !isOrdinary(theirs) || c.isNeeded(t, theirs) {
			return false
		}
		d := ddl.Difference{Object: o, Surplus: true, Statements: []string{c.dropIndexSQL(t, theirs)}}
		if theirs.Unique && len(t.key) == 0 { // the sink may find rows by it
			d.Phase = c.settledPhase(t)
		}
		if c.to == sqldb.SQLite && theirs.Definition == "" {
			d.Statements, d.Obstacle = nil, "the source no longer has it, and SQLite cannot drop a constraint; create the table again without it"
		}
		t.add(d)
		return d.Obstacle == ""
	})
}

// dropFormerKeys drops the sink's indexes, so that none stands for one of the source, or keeps a column from being dropped.
func (c *comparison) dropFormerKeys(t *table) {
	for _, theirs := range slices.Clone(t.indexes) {
		isNamesake := func(index sqlcatalog.Index) bool { return index.Name == theirs.Name } // the source may be a copy too
		if !strings.HasPrefix(theirs.Name, sqlcatalog.FormerKeyPrefix) || slices.ContainsFunc(t.objects.Indexes, isNamesake) {
			continue
		}
		if t.indexes = slices.DeleteFunc(t.indexes, isNamesake); c.isNeeded(t, theirs) && !t.hasIndex(theirs.Parts[:1]) {
			t.indexes = append(t.indexes, theirs)
		} else {
			t.add(ddl.Difference{Object: t.object(ddl.Index, theirs.Name), Phase: c.settledPhase(t), Statements: []string{c.dropIndexSQL(t, theirs)}})
		}
	}
}

// isNeeded reports whether MySQL may need an index for a counter or a foreign key.
func (c *comparison) isNeeded(t *table, index sqlcatalog.Index) bool {
	first := index.Parts[0].Column
	return c.to == sqldb.MySQL && !index.Unique && (t.autoIncrement() != nil && t.autoIncrement().name == first ||
		slices.ContainsFunc(t.has.ForeignKeys, func(k sqlcatalog.ForeignKey) bool { return k.Columns[0] == first }))
}

func (c *comparison) dropIndexSQL(t *table, index sqlcatalog.Index) string {
	switch {
	case c.to == sqldb.MySQL:
		return c.alterTable(t, "DROP INDEX "+c.to.Quote(index.Name))
	case index.Constraint:
		return c.alterTable(t, "DROP CONSTRAINT "+c.to.Quote(index.Name))
	}
	return "DROP INDEX IF EXISTS " + c.to.Qualified(sqldb.Name{Schema: t.name.Schema, Table: index.Name})
}

// compareKey gives a copy the key by which the sink finds a row, and drops a primary key that the source no longer has.
func (c *comparison) compareKey(t *table) {
	for _, key := range t.Keys {
		c.note(t.indexObject("key on", key.Columns))
	}
	wanted := t.wantedKey()
	_, had := c.had(t.indexObject("key on", columnsOf(t.key)))
	isSurplus := len(t.key) > 0 && t.KeyOn(columnsOf(t.key)) == nil && (t.created || had)
	isMissing := len(t.key) == 0 && wanted != nil && len(t.uniqueOn(columnsOf(wanted))) == 0
	if t.copy == nil || !isSurplus && !isMissing || slices.ContainsFunc(t.columns, func(col *column) bool { return col.waits }) {
		return
	}
	o, phase := ddl.Object{Kind: "primary key", Name: t.Name.String()}, ddl.Open
	if isSurplus {
		phase = c.settledPhase(t)
	}
	if c.to != sqldb.SQLite {
		t.add(ddl.Difference{Object: o, Phase: phase, Missing: isMissing, Statements: []string{c.alterTable(t, c.keyClauses(t, wanted)...)}})
	} else if !t.rebuildFor(o, phase, true) {
		return
	}
	t.key = wanted
	for _, p := range wanted {
		t.definition(p.Column).notNull = true
	}
}

func (c *comparison) keyClauses(t *table, wanted []sqlcatalog.IndexPart) (clauses []string) {
	for _, index := range t.has.Indexes {
		if index.Primary && c.to == sqldb.MySQL {
			clauses = append(clauses, "DROP PRIMARY KEY")
		} else if index.Primary {
			clauses = append(clauses, "DROP CONSTRAINT "+c.to.Quote(index.Name))
		}
	}
	if d := t.autoIncrement(); d != nil && (wanted == nil || wanted[0].Column != d.name) {
		clauses = append(clauses, "ADD KEY ("+c.to.Quote(d.name)+")")
	}
	if wanted != nil {
		clauses = append(clauses, "ADD PRIMARY KEY ("+c.partsSQL(wanted)+")")
	}
	return clauses
}

// compareIndexes takes the unique ones first, since they also serve as plain ones. All wait until the table has its rows, which the sink
// writes faster without them.
func (c *comparison) compareIndexes(t *table) {
	for _, unique := range []bool{true, false} {
		for _, index := range t.objects.Indexes {
			if parts, ok := t.translateParts(index.Parts); ok && index.Unique == unique && !c.mentionsLeftOut(t, index.Definition) {
				c.compareIndex(t, index, parts)
			}
		}
	}
}

func (c *comparison) compareIndex(t *table, index sqlcatalog.Index, parts []sqlcatalog.IndexPart) {
	switch {
	case index.Method != "":
		c.lackIndex(t, index, "its kind, "+index.Method+", is not translated")
	case hasColumn(parts, ""):
		c.lackIndex(t, index, "it has an expression")
	case slices.ContainsFunc(parts, func(p sqlcatalog.IndexPart) bool { return !c.canIndex(t.definition(p.Column)) }):
		c.lackIndex(t, index, c.to.String()+" cannot index the type of its column")
	case !index.Unique: // a partial one finds nothing that a whole one does not
		if parts, method := c.fitParts(t, parts); !t.hasIndex(parts) {
			c.createIndex(t, index, parts, method)
		}
	case index.Partial:
		c.comparePartialIndex(t, index, parts)
	case len(parts) == 1 && t.byName[index.Parts[0].Column].hashed:
		c.compareHashedIndex(t, index, parts)
		c.compareUniqueness(t, index, parts)
	case hasPrefixes(parts) && c.to != sqldb.MySQL:
		c.comparePrefixIndex(t, index, parts)
		c.compareUniqueness(t, index, parts)
	default:
		if len(t.uniqueOn(columnsOf(parts))) == 0 {
			c.createIndex(t, index, parts, "")
		}
		c.compareUniqueness(t, index, parts)
	}
}

func (c *comparison) canIndex(d *definition) bool {
	return c.to == sqldb.SQLite || !slices.Contains([]string{"json", "point", "geometry"}, c.shapeOf(d.declared).family)
}

// fitParts keeps the values of a plain index within the target's limit, since a longer one would be rejected.
func (c *comparison) fitParts(t *table, parts []sqlcatalog.IndexPart) (_ []sqlcatalog.IndexPart, method string) {
	lengths, total := map[int]int{}, 0 // of the parts that have texts or bytes
	for i, p := range parts {
		if s := c.shapeOf(t.definition(p.Column).declared); s.isString() {
			lengths[i], total = s.size, total+min(s.size, maxKeyChars+1)
		}
	}
	for i, p := range parts {
		switch room := min(maxPrefix, maxKeyChars/max(len(lengths), 1)); {
		case c.to == sqldb.MySQL && c.from != c.to && total > maxKeyChars && lengths[i] > room:
			parts[i].Prefix = room
		case c.to != sqldb.PostgreSQL, p.Prefix == 0, lengths[i] <= maxKeyChars:
		case i > 0:
			return parts[:i], ""
		default:
			return []sqlcatalog.IndexPart{{Column: p.Column}}, " USING hash"
		}
	}
	return parts, ""
}

// indexName returns the name that an index should have. MySQL names one after its first column, which is also a likely name of a table.
func (c *comparison) indexName(t *table, index sqlcatalog.Index) string {
	if c.from != c.to && c.from == sqldb.MySQL && (index.Primary || t.Column(index.Name) != nil) {
		return t.name.Table + "_" + index.Name + "_idx"
	}
	return index.Name
}

func (c *comparison) createIndexSQL(t *table, index sqlcatalog.Index, method, rest string) (name, statement string) {
	name, statement = c.pickName(c.indexScope(t.name), t, c.indexName(t, index)), "CREATE INDEX "
	if index.Unique {
		statement = "CREATE UNIQUE INDEX "
	}
	return name, statement + c.to.Quote(name) + " ON " + c.to.Qualified(t.name) + method + " " + rest
}

func (c *comparison) createIndex(t *table, index sqlcatalog.Index, parts []sqlcatalog.IndexPart, method string) {
	name, statement := c.createIndexSQL(t, index, method, "("+c.partsSQL(parts)+")")
	t.add(ddl.Difference{Object: c.note(t.object(ddl.Index, index.Name)), Phase: ddl.Current, Missing: true, Statements: []string{statement}})
	created := sqlcatalog.Index{Name: name, Unique: index.Unique}
	for _, p := range parts {
		created.Parts = append(created.Parts, sqlcatalog.IndexPart{Column: p.Column})
	}
	t.indexes = append(t.indexes, created)
}

// hasNamedIndex reports whether the copy has an index that stands for one whose definition cannot be compared: one with its name, or one
// of its kind on the same columns.
func (c *comparison) hasNamedIndex(t *table, index sqlcatalog.Index) bool {
	return slices.ContainsFunc(t.has.Indexes, func(theirs sqlcatalog.Index) bool {
		isAlike := index.Method != "" && theirs.Method != "" && !hasColumn(index.Parts, "") &&
			strings.EqualFold(strings.Join(columnsOf(theirs.Parts), ","), strings.Join(columnsOf(index.Parts), ","))
		return isAlike || (theirs.Unique || !index.Unique) && (t.isNamed(theirs.Name, index.Name) || t.isNamed(theirs.Name, c.indexName(t, index)))
	})
}

func (c *comparison) lackIndex(t *table, index sqlcatalog.Index, reason string) {
	if o := c.note(t.object(ddl.Index, index.Name)); !c.hasNamedIndex(t, index) {
		t.lack(o, reason+"; create an index with its name in the target")
	}
}

// createAtCutover creates an index that is found only by its name, so that no later migration can leave it outdated.
func (c *comparison) createAtCutover(t *table, index sqlcatalog.Index, rest string) {
	if o := c.note(t.object(ddl.Index, index.Name)); !c.hasNamedIndex(t, index) {
		name, statement := c.createIndexSQL(t, index, "", rest)
		t.add(ddl.Difference{Object: o, Phase: ddl.Cutover, Missing: true, Statements: []string{statement}, Undo: []string{c.dropIndexSQL(t, sqlcatalog.Index{Name: name})}})
	}
}

func (c *comparison) comparePartialIndex(t *table, index sqlcatalog.Index, parts []sqlcatalog.IndexPart) {
	switch predicate, ok := c.translateCondition(t, index.Predicate, nil); {
	case c.mentionsLeftOut(t, index.Predicate):
	case ok && c.to != sqldb.MySQL:
		c.createAtCutover(t, index, "("+c.partsSQL(parts)+") WHERE "+predicate)
	default:
		c.lackIndex(t, index, "it is unique only where "+index.Predicate)
	}
}

func (c *comparison) comparePrefixIndex(t *table, index sqlcatalog.Index, parts []sqlcatalog.IndexPart) {
	texts := make([]string, len(parts))
	for i, p := range parts {
		texts[i] = c.prefixSQL(p.Column, p.Prefix)
	}
	c.createAtCutover(t, index, "("+strings.Join(texts, ", ")+")")
}

// prefixSQL returns the start of a column, or all of it if the length is 0.
func (c *comparison) prefixSQL(name string, length int) string {
	if length == 0 {
		return c.to.Quote(name)
	}
	return fmt.Sprintf("substr(%s, 1, %d)", c.to.Quote(name), length)
}

// compareUniqueness finds out whether the copy of a unique index takes the same rows for duplicates, and at the same time.
func (c *comparison) compareUniqueness(t *table, index sqlcatalog.Index, parts []sqlcatalog.IndexPart) {
	copies := t.uniqueOn(columnsOf(parts))
	if index.Deferrable && !slices.ContainsFunc(t.has.Indexes, func(theirs sqlcatalog.Index) bool { return theirs.Deferrable }) {
		t.lack(t.object("deferrable key", index.Name), "the target checks it after each row, so a statement that exchanges two values fails there")
	}
	if index.NullsEqual && !slices.ContainsFunc(copies, func(theirs sqlcatalog.Index) bool { return theirs.NullsEqual }) {
		t.lack(t.object("unique null", index.Name), "it has NULLS NOT DISTINCT, but the target lets any number of rows have a null")
	}
	for _, p := range index.Parts {
		col := t.byName[p.Column]
		ours := p.IgnoresCase || col.ignoresCase()
		switch theirs := c.ignoresCase(t, col, copies); {
		case col.Class != sqldb.Text, ours == theirs, c.shapeOf(col.def.declared).family != texts:
			continue
		case ours && c.foldIndex(t, index):
		case ours:
			t.lack(t.object("case-insensitive key", index.Name), fmt.Sprintf("%s ignores case in the source, but in the target 'a' and 'A' are two values; "+
				"to reject such duplicates, create a unique index with lower(%[1]s)", col.def.name))
		case c.to == sqldb.MySQL:
			t.lack(t.object("case-sensitive key", index.Name), fmt.Sprintf("%s has the collation %s in the target, which takes 'a' and 'A' for duplicates; "+
				"give it a binary collation", col.def.name, col.def.collation))
		}
		return
	}
}

func isCaseInsensitive(collation string) bool { return strings.HasSuffix(collation, "_ci") }

func (col *column) ignoresCase() bool {
	return isCaseInsensitive(col.Collation) && col.Type != "enum" && col.Type != "set"
}

// ignoresCase reports whether the copy of a unique column has no two values that differ only in case.
func (c *comparison) ignoresCase(t *table, col *column, copies []sqlcatalog.Index) bool {
	if c.to == sqldb.MySQL {
		return isCaseInsensitive(col.def.collation) || col.def.collation == ""
	}
	isFolded := func(p sqlcatalog.IndexPart) bool { return p.Column == col.def.name && p.IgnoresCase }
	return slices.ContainsFunc(copies, func(theirs sqlcatalog.Index) bool { return slices.ContainsFunc(theirs.Parts, isFolded) }) ||
		slices.ContainsFunc(t.indexes, func(theirs sqlcatalog.Index) bool {
			text, name := squeeze(theirs.Definition), squeeze(col.def.name)
			return theirs.Unique && (strings.Contains(text, "lower"+name) || strings.Contains(text, "upper"+name))
		})
}
