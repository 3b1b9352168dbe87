package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/load"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"

	"github.com/weirstream/weir/conformance/rig"
)

// These tests drive package load, with ranges of a few rows.

// piped is two databases of one server, each with a table t.
type piped struct {
	source, target database
	loader         *load.Loader
}

func newPiped(t *testing.T, server *rig.Server, schema ...string) piped {
	t.Helper()
	p := piped{source: create(t, server), target: create(t, server)}
	var ends [2]*sqldb.DB
	for i, d := range []database{p.source, p.target} {
		d.run(schema...)
		e, err := sqldb.Parse(d.URL)
		if err == nil {
			ends[i], err = sqldb.Open(t.Context(), e, sqldb.Write)
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ends[i].Close(t.Context()) })
	}
	p.loader = &load.Loader{Source: ends[0], Progress: load.Progress{Target: ends[1], Connector: "c"}, RangeBytes: 16 << 10, OnProgress: func(*load.Job) {}}
	if err := p.loader.Progress.Begin(t.Context(), []string{"t"}); err != nil {
		t.Fatal(err)
	}
	return p
}

// job returns the load of t as a new process would find it.
func (p piped) job() *load.Job {
	t := p.source.t
	t.Helper()
	from, err1 := p.loader.Source.Catalog(t.Context())
	to, err2 := p.loader.Progress.Target.Catalog(t.Context())
	plans, err3 := p.loader.Progress.Plans(t.Context())
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	find := func(c *sqldb.Catalog) *sqldb.Table { return c.Find(sqldb.Name{Schema: c.Namespace, Table: "t"}) }
	j := &load.Job{Table: load.Table{From: find(from), To: find(to), Columns: find(from).Columns}, Name: "t", Plan: plans["t"]}
	if !load.Supports(from, to, j.Table) {
		t.Fatal("the table is not supported")
	}
	return j
}

func (p piped) load() *load.Job {
	p.source.t.Helper()
	j := p.job()
	if err := p.loader.Run(p.source.t.Context(), []*load.Job{j}); err != nil {
		p.source.t.Fatal(err)
	}
	return j
}

func (p piped) agree(query string) {
	p.source.t.Helper()
	want, got := strings.Split(p.source.value(query), ","), strings.Split(p.target.value(query), ",")
	for i := range max(len(want), len(got)) {
		if i >= min(len(want), len(got)) || want[i] != got[i] {
			p.source.t.Fatalf("%s: got %.300v, want %.300v", query, got[min(i, len(got)):], want[min(i, len(want)):])
		}
	}
}

func TestLoadKeepsTheValuesOfPostgreSQL(t *testing.T) {
	t.Parallel()
	for declared, values := range map[string]string{
		"numeric": "'19.90', 'NaN', '1e-40'", "timetz": "'09:00+02'", "timestamptz": "'infinity', '294276-12-31', '0001-01-01 BC'", "float8": "'-0', '5e-324', 'NaN'",
		"interval": "'-1 mon 2 days -00:00:00.000001'", "json": `'{"b":  1, "b": 1.50}'`, "money": "'-0.01'", "text": `E'\\.\n\\N\t\r', ''`, "bytea": `'\x005c'`,
		"int[]": "'[0:1]={1,NULL}', '{{1},{2}}'", "box[]": "'{(1,1),(0,0);(2,2),(1,1)}'", "xml": "'a<b/>'", "regclass": "'t'", "mood": "'it''s'",
		"pair": "'(1,)'", "digit": "7", "digit[]": "'{7}'", "tsvector": "'a:1A'", "interval[]": "'{-1 day +1 hour}'", "varbit": "'101'",
	} {
		p := newPiped(t, postgres, "CREATE TYPE mood AS ENUM ('it''s')", "CREATE TYPE pair AS (a int, b text)", "CREATE DOMAIN digit AS int CHECK (VALUE < 10)",
			"CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, twice int GENERATED ALWAYS AS (2 * id) STORED, v "+declared+")")
		p.source.run("INSERT INTO t (v) VALUES (NULL), (" + strings.ReplaceAll(values, "', '", "'), ('") + ")")
		if j := p.load(); !j.IsDone() {
			t.Fatalf("%s: %v", declared, j.Refusal)
		}
		p.agree("SELECT t::text FROM t ORDER BY id")
	}
}

func TestLoadKeepsTheValuesOfMySQL(t *testing.T) {
	t.Parallel()
	columns := [][2]string{
		{"float", "0.1234567e0 | 3.402823e38 | 1e-38"},
		{"double", "0.1e0 + 0.2e0 | 5e-324 | -1.7976931348623157e308"},
		{"decimal(30,10) zerofill", "1.50"},
		{"bigint unsigned", "18446744073709551615"},
		{"date", "'0000-00-00' | '2020-00-07' | '2021-02-31'"},
		{"timestamp(6) NULL", "0 | '2038-01-18 01:00:00.5'"},
		{"time(3)", "'-838:59:59'"},
		{"year", "0 | 2155"},
		{"enum('2', '1', '')", "'1' | '' | 'invalid'"},
		{"set('1', 'a', 'b')", "'1,b' | ''"},
		{"bit(64)", "~0 | 39"},
		{"blob", `X'00275CFFE227' | ''`},
		{"varchar(9) CHARACTER SET cp932", "_cp932 X'ED40' | _cp932 X'955C'"},
		{"text CHARACTER SET utf16", `'😀''\\'`},
		{"char(4) CHARACTER SET latin1", "_latin1 X'81E9'"},
		{"geometry", "ST_GeomFromText('POINT(1 2)', 3857)"},
		{"json", `JSON_OBJECT('a"''', JSON_ARRAY(1.50, 1e300, 2e0, 'é')) | '0.30000000000000004'`},
	}
	if !rig.IsMySQL() {
		columns = append(columns, [2]string{"uuid", "'0f8fad5b-d9cb-469f-a165-70867728950e'"}, [2]string{"inet6", "'1234:5678::9:abc'"})
	}
	definitions, shown := []string{"id int AUTO_INCREMENT PRIMARY KEY", "half int AS (c1 IS NULL) STORED"}, []string{"id", "half", "c0 + 0e0", "c8 + 0"}
	for i, c := range columns {
		definitions, shown = append(definitions, fmt.Sprint("c", i, " ", c[0])), append(shown, fmt.Sprintf("hex(CAST(c%d AS BINARY))", i))
	}
	p := newPiped(t, mysql, "CREATE TABLE t ("+strings.Join(definitions, ", ")+")")
	p.source.run("SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES'", "INSERT INTO t (id) VALUES (0)")
	for i, c := range columns {
		p.source.run(fmt.Sprintf("INSERT INTO t (c%d) VALUES (%s)", i, strings.ReplaceAll(c[1], " | ", "), (")))
	}
	random, doubles := rand.New(rand.NewPCG(1, 2)), make([]string, 500)
	for i := range doubles {
		doubles[i] = "(JSON_OBJECT('x', " + strconv.FormatFloat(random.NormFloat64()*math.Pow10(random.IntN(50)-25), 'e', random.IntN(18)-1, 64) + "))"
	}
	p.source.run("INSERT INTO t (c16) VALUES " + strings.Join(doubles, ", "))
	if j := p.load(); !j.IsDone() {
		t.Fatal(j.Refusal)
	}
	p.agree("SELECT concat_ws(' ', " + strings.Join(shown, ", ") + ") FROM t ORDER BY id")
}

// manyRows fills t, whose key has a text that SQL must quote and a number.
func (p piped) manyRows() {
	rows := make([]string, 3000)
	for i := range rows {
		rows[i] = fmt.Sprintf("('%s', %d, '%060d')", []string{"A''s", "b", "é"}[i/1000], i, i)
	}
	p.source.run("INSERT INTO t VALUES " + strings.Join(rows, ", "))
}

const rangedTable = "CREATE TABLE t (a varchar(9), b int, v varchar(99), PRIMARY KEY (a, b))"

func eachKind(t *testing.T, test func(t *testing.T, server *rig.Server)) {
	t.Helper()
	for _, kind := range []string{"postgres", "mysql"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			test(t, servers[kind])
		})
	}
}

func TestLoadContinuesWithTheRangesThatItLacks(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, server *rig.Server) {
		p := newPiped(t, server, rangedTable)
		p.manyRows()
		p.target.run("INSERT INTO t VALUES ('left', 0, 'by an earlier attempt')")
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		p.loader.OnProgress = func(*load.Job) { kill() }
		if err := p.loader.Run(ctx, []*load.Job{p.job()}); err == nil {
			t.Fatal("the load has ended")
		}
		p.target.run("UPDATE t SET v = 'kept'")
		j, kept := p.job(), p.target.value("SELECT count(*) FROM t WHERE v = 'kept'")
		if len(j.Plan.Bounds) < 10 || j.Rows() == 0 || j.IsDone() {
			t.Fatalf("%d rows of %d ranges", j.Rows(), len(j.Plan.Bounds)+1)
		}
		p.load()
		p.agree("SELECT concat(a, b) FROM t ORDER BY b")
		p.target.has("SELECT count(*) FROM t WHERE v = 'kept'", kept)
	})
}

func TestLoadNamesTheRangeThatAUniqueIndexRefuses(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, server *rig.Server) {
		p := newPiped(t, server, rangedTable)
		p.manyRows()
		p.source.run("UPDATE t SET v = 'twice' WHERE b IN (1, 2999)")
		p.target.run("CREATE UNIQUE INDEX u ON t (v)")
		j := p.load()
		lacking := j.Lacking(p.loader.Source.Kind)
		if j.Refusal == nil || len(lacking) != 1 {
			t.Fatal(j.Refusal, lacking)
		}
		p.target.has("SELECT count(*) FROM t WHERE "+lacking[0], "0")
		p.agree("SELECT b FROM t WHERE NOT (" + lacking[0] + ") ORDER BY b")
	})
}

func TestLoadReadsARandomKeyInFewRanges(t *testing.T) {
	t.Parallel()
	p := newPiped(t, postgres, "CREATE TABLE t (id uuid PRIMARY KEY) PARTITION BY HASH (id)",
		"CREATE TABLE t0 PARTITION OF t FOR VALUES WITH (MODULUS 2, REMAINDER 0)", "CREATE TABLE t1 PARTITION OF t FOR VALUES WITH (MODULUS 2, REMAINDER 1)")
	p.source.run("INSERT INTO t SELECT md5(n::text)::uuid FROM generate_series(1, 10000) n")
	if j := p.load(); len(j.Plan.Bounds) != 3 {
		t.Errorf("%d bounds", len(j.Plan.Bounds))
	}
	p.agree("SELECT id::text FROM t ORDER BY id")
}

func TestWholeTableNeedsNoKeyAndIsAtomic(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, server *rig.Server) {
		p := newPiped(t, server, "CREATE TABLE t (v int)")
		p.source.run("INSERT INTO t VALUES (1), (1), (NULL)")
		p.target.run("INSERT INTO t VALUES (5)", "ALTER TABLE t ADD CHECK (v > 0)")
		whole := func() (int64, error) {
			return load.Whole(t.Context(), p.loader.Source, p.loader.Progress.Target, p.job().Table, "")
		}
		if rows, err := whole(); rows != 3 || err != nil {
			t.Fatal(rows, err)
		}
		p.source.run("INSERT INTO t VALUES (-1)")
		if _, err := whole(); err == nil || !strings.Contains(err.Error(), "write the target") {
			t.Error(err)
		}
		p.target.has("SELECT coalesce(v, 0) FROM t ORDER BY 1", "0,1,1")
	})
}
