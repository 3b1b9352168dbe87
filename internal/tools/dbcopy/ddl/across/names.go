package across

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// namer has the names that are taken in the target, in lower case, each after the scope in which it must be unique.
type namer map[[2]string]bool

func (n namer) reserve(scope, name string) { n[[2]string{scope, strings.ToLower(name)}] = true }

// indexScope is the table in MySQL. Elsewhere, an index shares its schema's names with the tables and the sequences.
func (c *comparison) indexScope(table sqldb.Name) string {
	if c.to == sqldb.MySQL {
		return "indexes of " + table.Table
	}
	return table.Schema
}

// constraintScope is the whole database in MySQL, and elsewhere the table.
func (c *comparison) constraintScope(table sqldb.Name) string {
	if c.to == sqldb.MySQL {
		return "constraints"
	}
	return "constraints of " + table.String()
}

func (c *comparison) reserveNames(tables []*table) {
	c.names = namer{}
	for _, t := range tables {
		c.names.reserve(t.name.Schema, t.name.Table)
		c.names.reserve(c.indexScope(t.name), t.name.Table+"_pkey")
		c.names.reserve(c.indexScope(t.name), "primary")
	}
	for _, t := range c.Target.Tables {
		c.names.reserve(t.Name.Schema, t.Name.Table)
		has := c.targetObjects.Of(t.Name.Schema, t.Name.Table)
		for _, index := range has.Indexes {
			c.names.reserve(c.indexScope(t.Name), index.Name)
		}
		for _, k := range has.ForeignKeys {
			c.names.reserve(c.constraintScope(t.Name), k.Name)
		}
		for _, check := range has.Checks {
			c.names.reserve(c.constraintScope(t.Name), check.Name)
		}
	}
	for _, s := range c.sourceObjects.Sequences {
		name := c.targetNameOf(s.Name)
		c.names.reserve(name.Schema, name.Table)
	}
	for _, s := range c.targetObjects.Sequences {
		c.names.reserve(s.Name[0], s.Name[1])
	}
	for _, other := range c.targetObjects.Others {
		c.names.reserve(other.Schema, other.Name)
	}
}

// targetNameOf returns the name that a table, view or sequence of the source has in the target.
func (c *comparison) targetNameOf(name [2]string) sqldb.Name {
	return c.Selection.Target(c.from, c.Target, sqldb.Name{Schema: name[0], Table: name[1]})
}

// candidates returns the names that an object of a table may get, the best first. The application's own migrations know it by the first.
func (t *table) candidates(name string) []string {
	long := t.name.Table + "_" + name
	return []string{fitName(name), fitName(long), hashedName(long)}
}

// isNamed reports whether a name of the target is one that an object of the source would have got.
func (t *table) isNamed(theirs, name string) bool {
	return slices.ContainsFunc(t.candidates(name), func(candidate string) bool { return strings.EqualFold(candidate, theirs) })
}

// pickName takes a free name for an object of a table.
func (c *comparison) pickName(scope string, t *table, name string) string {
	candidates := t.candidates(name)
	for i := 0; ; i++ {
		if i == len(candidates) {
			candidates = append(candidates, hashedName(fmt.Sprint(candidates[1], "_", i)))
		}
		if !c.names[[2]string{scope, strings.ToLower(candidates[i])}] {
			c.names.reserve(scope, candidates[i])
			return candidates[i]
		}
	}
}

// maxNameBytes is PostgreSQL's limit, which is the lowest.
const maxNameBytes = 63

func fitName(name string) string {
	if len(name) <= maxNameBytes {
		return name
	}
	return hashedName(name)
}

func hashedName(name string) string {
	sum := sha256.Sum256([]byte(name))
	suffix := fmt.Sprintf("_%x", sum[:4])
	return strings.ToValidUTF8(name[:min(len(name), maxNameBytes-len(suffix))], "") + suffix
}
