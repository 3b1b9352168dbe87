// Package translate turns a SELECT of PostgreSQL into one of SQLite with the same answer, or refuses it.
//
// Every expression gets a type. SQLite is left to compare, join, group and sort the forms of package value, and calls package function for
// all else. Only what is translated here reaches it: no name and no constant of the user's is part of its text. So equal texts are equal
// expressions, and a part of the tree that no case handles is refused.
package translate

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/sqlc-dev/oliphant/ast"
	"google.golang.org/protobuf/proto"

	"github.com/weirstream/weir/internal/tools/query/function"
	"github.com/weirstream/weir/internal/tools/query/value"
)

// Error is a refusal.
type Error struct {
	Text     string
	Offset   int // of its cause in the statement, or -1
	IsSyntax bool
	// Missing is the name of a column that no table has, and Qualifier what was written before it.
	Missing, Qualifier string
}

// Error returns the text.
func (e *Error) Error() string { return e.Text }

// Table is a table that a statement may read. SQLite knows it by [TableName] and [ColumnName].
type Table struct {
	Columns []Column
	// Own has the columns of a captured table, in their order. Any other is then an extra: * lacks it, and its name counts only where
	// nothing else has that. So a statement for the table's database means the same here.
	Own []int
	Key []int // the columns that determine the others, if they are known

	// [Statement.Translate] sets these.
	Used     []bool // by column
	TakesAll bool   // the statement has * for it, so further columns would change the answer
}

// Column is a column of a [Table].
type Column struct {
	Names       []string // none if it is not offered
	Type        value.Type
	Labels      []string // of an enum, in their order; nil if that is unknown
	IsRecord    bool     // it says where a record is, and not what it has
	IsOnRequest bool     // the result of * lacks it
}

// Plan is a translated statement. In its text, constant i is the parameter ?i+1.
type Plan struct {
	SQL       string
	Columns   []Output
	Constants []value.Value
	Functions []*function.Function // see [FunctionName]
	Tables    []*Table
	// Scans counts the places that read a table. One that is evaluated several times counts so often.
	Scans int
	// IsRandom is set if it calls a random function, which must be evaluated in the query where it is written.
	IsRandom bool
	// HasJoin is set if it joins tables that do not depend on each other, so that one of them needs an index.
	HasJoin bool
}

// Output is a column of the result.
type Output struct {
	Heading  string
	Type     value.Type
	IsStored bool // its values are those of a table's column
}

// TableName returns SQLite's name for one of [Plan.Tables].
func TableName(i int) string { return "t" + strconv.Itoa(i) }

// ColumnName returns SQLite's name for a column of a table, or of a function's rows.
func ColumnName(i int) string { return "c" + strconv.Itoa(i) }

// FunctionName returns SQLite's name for one of [Plan.Functions].
func FunctionName(i int) string { return "f" + strconv.Itoa(i) }

// Tables returns the table with a name, whose parts are as they were written. It returns the same one each time.
type Tables func(name []string) (*Table, error)

type translator struct {
	*Statement
	Plan
	open    Tables
	catalog *function.Catalog

	constants map[value.Value]int
	functions map[string]int
	reads     []string // the tables of each use of a column so far; those of an expression are a part of it
	aliases   int
	depth     int
	spent     int
	draws     int   // the calls of random functions so far
	at        int32 // the location of the innermost part that has one
}

// bailout ends a translation from any depth. It does not leave this package.
type bailout struct{ err error }

// Translate types the statement with the columns that the tables have now.
func (s *Statement) Translate(open Tables, catalog *function.Catalog) (plan *Plan, err error) {
	t := &translator{Statement: s, open: open, catalog: catalog, constants: map[value.Value]int{}, functions: map[string]int{}, at: -1}
	defer func() {
		if r := recover(); r != nil {
			b, ok := r.(bailout)
			if !ok {
				panic(r)
			}
			plan, err = nil, b.err
		}
	}()
	q := t.query(s.tree, nil)
	t.SQL, t.IsRandom = q.sql(), t.draws > 0
	for _, c := range q.columns {
		t.Columns = append(t.Columns, Output{c.heading, c.settled().typ, c.isStored})
	}
	return &t.Plan, nil
}

func (t *translator) errorAt(location int32, format string, args ...any) *Error {
	return &Error{Text: fmt.Sprintf(format, args...), Offset: t.offsetOf(location)}
}

func (t *translator) refuseAt(location int32, format string, args ...any) {
	panic(bailout{t.errorAt(location, format, args...)})
}

func (t *translator) refuse(format string, args ...any) { t.refuseAt(t.at, format, args...) }

// refuseIf refuses a feature, and says what to write instead unless that is "".
func (t *translator) refuseIf(isUsed bool, feature, instead string) {
	if isUsed {
		t.refuse("%s", strings.TrimSuffix(feature+" is not supported; "+instead, "; "))
	}
}

// enter makes a node the place of refusals, until leave is called.
func (t *translator) enter(n *ast.Node) (leave func()) {
	before := t.at
	if located, ok := contentOf(n).(interface{ GetLocation() int32 }); ok && located.GetLocation() >= 0 {
		t.at = located.GetLocation()
	}
	if t.depth++; t.depth > maxDepth {
		t.refuse("the statement is nested too deeply")
	}
	return func() { t.at, t.depth = before, t.depth-1 }
}

// The bounds of a translation, in bytes. A part of a statement may be repeated, as by an alias, a * or grouping sets, so a short one could
// otherwise take any time and memory.
const (
	maxSpent  = 32 << 20
	maxAtOnce = 8 << 20
	partBytes = 256 // for an expression or a column
)

// spend accounts for some bytes of text, or as many steps of a search.
func (t *translator) spend(n int) {
	if t.spent += n; t.spent > maxSpent || n > maxAtOnce {
		t.refuse("the statement is too large once its repeated parts are written out; name them in WITH, or split it")
	}
}

// contentOf returns the message that a node wraps, or nil.
func contentOf(n *ast.Node) proto.Message {
	m := n.ProtoReflect()
	if field := m.WhichOneof(m.Descriptor().Oneofs().Get(0)); field != nil {
		return m.Get(field).Message().Interface()
	}
	return nil
}

func (t *translator) newAlias() string {
	t.aliases++
	return "a" + strconv.Itoa(t.aliases)
}

func (t *translator) constant(typ value.Type, v value.Value) expr {
	key := v
	if v.Class == value.Real { // 0 and -0 are equal
		key.Text = fmt.Sprint(v.Float)
	}
	if _, known := t.constants[key]; !known {
		t.Constants = append(t.Constants, v)
		t.constants[key] = len(t.Constants)
	}
	return expr{sql: "?" + strconv.Itoa(t.constants[key]), typ: typ, constant: &v, at: t.at}
}

func (t *translator) nameOf(f *function.Function) string {
	key := f.Name + "(" + list(f.Params, value.Type.String)
	if _, known := t.functions[key]; !known {
		t.functions[key], t.Functions = len(t.Functions), append(t.Functions, f)
	}
	return FunctionName(t.functions[key])
}

func words(nodes []*ast.Node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.GetString_().GetSval())
	}
	return all
}

// lastWord returns a name without its schema.
func lastWord(nodes []*ast.Node) string { return nodes[len(nodes)-1].GetString_().GetSval() }

func mapped[T, U any](items []T, f func(T) U) []U {
	all := make([]U, len(items))
	for i, item := range items {
		all[i] = f(item)
	}
	return all
}

func list[T any](items []T, f func(T) string) string { return strings.Join(mapped(items, f), ", ") }
