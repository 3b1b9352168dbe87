package cutover

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig/copycmd"
)

// side is a database with the application's session.
type side struct {
	*copycmd.Database
	name    string
	session *sql.Conn
}

// connect opens a session that allows zero dates in MySQL, and enforces foreign keys in SQLite.
func (s *side) connect(t *testing.T) {
	t.Helper()
	settings := "PRAGMA foreign_keys = ON"
	if s.IsMySQL() {
		settings = "SET sql_mode = 'STRICT_ALL_TABLES'"
	} else if s.IsPostgres() {
		settings = "SET timezone = UTC"
	}
	conn, err := s.Conn(t.Context())
	if err == nil {
		t.Cleanup(func() { _ = conn.Close() }) // the test has ended
		_, err = conn.ExecContext(t.Context(), settings)
	}
	if s.session = conn; err != nil {
		t.Fatal(err)
	}
}

// app is an application with its two databases.
type app struct {
	t              *testing.T
	rand           *rand.Rand
	source, target side
	sameKind       bool
	has            map[string]bool // features
	lastID         int
	script         []string
}

func (a *app) textOf(x text) string {
	if a.source.IsPostgres() {
		return x.postgres
	}
	return x.mysql
}

var placeholder = regexp.MustCompile(`\$[a-z]+`)

// expand fills in an unused id, an id that may exist, a small number, one of a few words, or the type of a counter.
func (a *app) expand(statement string) string {
	a.lastID++
	return placeholder.ReplaceAllStringFunc(statement, func(name string) string {
		return map[string]string{
			"$id": fmt.Sprint(-a.lastID), "$some": fmt.Sprint(a.rand.IntN(30)), "$n": fmt.Sprint(a.rand.IntN(6)),
			"$word": pick(a.rand, []string{"ok", "sad", "tea", "salt", "rice"}), "$counter": a.textOf(text{"serial", "int AUTO_INCREMENT"}),
		}[name]
	})
}

// must runs statements in the source.
func (a *app) must(statements string) {
	a.t.Helper()
	for statement := range strings.SplitSeq(a.expand(statements), ";\n") {
		a.script = append(a.script, strings.TrimSpace(statement))
		if _, err := a.source.session.ExecContext(a.t.Context(), statement); err != nil {
			a.t.Fatalf("%s: %v", statement, err)
		}
	}
}

// install creates the schema and the first rows. The last ids are deleted, so a counter cannot be guessed from the rows.
func (a *app) install() {
	a.source.connect(a.t)
	if a.source.IsMySQL() && !a.sameKind { // the others would tell more texts apart
		a.must("ALTER DATABASE COLLATE utf8mb4_bin")
	}
	a.must(base)
	for range 30 {
		a.must("INSERT INTO customers (email) VALUES ('c$id');\nINSERT INTO orders (customer, quantity) VALUES ($some, $n)")
	}
	a.must("DELETE FROM customers WHERE id > 27;\nDELETE FROM orders WHERE id > 25;\nINSERT INTO bulk VALUES (1, 1, repeat('x', 100))")
	for rows := 1; rows < testkit.Size(1<<12, 1<<15); rows *= 2 {
		a.must(fmt.Sprintf("INSERT INTO bulk SELECT id + %d, id %% 97, filler FROM bulk", rows))
	}
	for _, f := range a.possible() {
		if a.rand.IntN(3) > 0 {
			a.toggle(f)
		}
	}
	a.write(30)
}

func (a *app) possible() []feature {
	return slices.DeleteFunc(slices.Clone(features), func(f feature) bool {
		return a.textOf(f.add) == "" || !a.sameKind && !f.portable && f.name != "view"
	})
}

// toggle adds or removes a feature, and returns the name of that step.
func (a *app) toggle(f feature) string {
	if a.has[f.name] = !a.has[f.name]; a.has[f.name] {
		a.must(a.textOf(f.add))
		return "add " + f.name
	}
	a.must(a.textOf(f.remove))
	return "remove " + f.name
}

// statement returns one that the application could send.
func (a *app) statement() string {
	uses := append(slices.Clone(baseUses), "UPDATE customers SET name = NULL WHERE id = $some")
	for _, f := range features {
		if a.has[f.name] {
			uses = append(uses, f.uses...)
		}
	}
	return a.expand(pick(a.rand, uses))
}

// rejection matches the errors for a value or a constraint, by the class of their SQLSTATE. MySQL has a few general ones.
var rejection = regexp.MustCompile(`SQLSTATE 2[23]|Error \d+ \(2[23]|Error (1265|1526|3819) `)

// write sends statements to the source, which may reject a value, but not fail because of the copy.
func (a *app) write(count int) {
	a.t.Helper()
	for range count {
		statement := a.statement()
		a.script = append(a.script, statement)
		if _, err := a.source.session.ExecContext(a.t.Context(), statement); err != nil && !rejection.MatchString(err.Error()) {
			a.t.Fatalf("%s: %v", statement, err)
		}
	}
}

func pick[T any](r *rand.Rand, list []T) T { return list[r.IntN(len(list))] }
