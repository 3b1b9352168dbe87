package dbcopy

import (
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"

	"github.com/weirstream/weir/conformance/rig"
)

// The servers differ in their versions if $PGBIN is set.
func TestPostgresVersionsAgreeOnJSON(t *testing.T) {
	t.Parallel()
	for name, servers := range map[string][2]*rig.Server{"from-debian": {oldPostgres, postgres}, "to-debian": {postgres, oldPostgres}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target := create(t, servers[0]), create(t, servers[1])
			source.run("CREATE DOMAIN document AS json CHECK (json_typeof(VALUE) <> 'null')", "CREATE TYPE pair AS (one json, many json[])",
				`CREATE TABLE t (id int PRIMARY KEY, "json" json DEFAULT '{"json": 1}', many json[], d document, p pair, raw text CHECK (raw::json IS NOT NULL),
					kind text GENERATED ALWAYS AS (json_typeof("json") || '"json"' || (raw::json ->> 'json')) STORED)`,
				"CREATE INDEX by_name ON t ((raw::json ->> 'name'))", `CREATE VIEW v AS SELECT "json", raw::json AS parsed FROM t`,
				"CREATE MATERIALIZED VIEW m AS SELECT raw::json FROM t", `COMMENT ON TABLE t IS 'it has "json"'`,
				`CREATE FUNCTION f(a json, OUT b json, OUT c json[]) LANGUAGE sql AS $$SELECT '{"json": 2}'::json, ARRAY[a]$$`,
				"CREATE FUNCTION g(a json, b json) RETURNS json LANGUAGE sql AS 'SELECT b'", "CREATE AGGREGATE latest(json) (sfunc = g, stype = json)",
				"CREATE OPERATOR <<< (function = g, leftarg = json, rightarg = json)", "COMMENT ON FUNCTION g IS 'the second'",
				"CREATE FOREIGN DATA WRAPPER w", "CREATE SERVER s FOREIGN DATA WRAPPER w", "CREATE FOREIGN TABLE remote (body json) SERVER s")
			s := newPGSchemas(t, source, target)
			if obstacles := s.cutOver(); obstacles != "" {
				t.Fatal(obstacles)
			}
			s.restart()
			if due := s.choose(ddl.Cutover).Due; len(due) > 0 {
				t.Errorf("another process would repeat:\n%s", describeAll(due))
			}
			for _, query := range []string{`INSERT INTO t (id, raw) VALUES (1, '{"json": 3}') RETURNING t::text`, "SELECT f(latest(parsed))::text FROM v"} {
				target.has(query, source.value(query))
			}
		})
	}
}
