package postgres

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"maps"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/registry/registrytest"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// latest compares weir sql on the topic of the table a with the table. The statements have @ for either.
type latest struct {
	*database
	worker   *cdc.Worker
	registry string
}

// captureLatest starts a source, and also returns the settings of its converters.
func captureLatest(db *database, converter string, more config) (latest, config) {
	registry := httptest.NewServer(registrytest.New())
	db.t.Cleanup(registry.Close)
	l, converters := latest{db, cdc.StartWorker(db.t), registry.URL}, config{}
	for _, part := range []string{"key.converter", "value.converter"} {
		converters[part], converters[part+".schemas.enable"], converters[part+".schema.registry.url"] = converter, true, registry.URL
	}
	source := db.source(converters)
	maps.Copy(source, more)
	l.worker.Create("cdc", source)
	return l, converters
}

// ask returns the rows as [latest.want] does, or the error.
func (l latest) ask(statement string) string {
	var stderr bytes.Buffer
	statement = strings.ReplaceAll(statement, "@", `latest."`+l.name+`.public.a"`)
	cmd := exec.CommandContext(l.t.Context(), rig.Binary(), "sql", "-o", "csv", "-b", l.worker.Broker, "--registry", l.registry, asOneText(statement))
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return stderr.String()
	}
	rows, err := csv.NewReader(bytes.NewReader(out)).ReadAll()
	if err != nil {
		l.t.Fatal(err)
	}
	return fmt.Sprint(rows[1:])
}

func (l latest) want(statement string) string {
	var rows [][]string
	for _, text := range l.list(asOneText(strings.ReplaceAll(statement, "@", "a"))) {
		rows = append(rows, []string{text})
	}
	return fmt.Sprint(rows)
}

func asOneText(statement string) string {
	return "select concat('<', x, '>') from (" + statement + `) t(x) order by concat(x) collate "C"`
}

func (l latest) await(statement string) {
	l.t.Helper()
	rig.Wait(l.t, statement, func() bool { return l.ask(statement) == l.want(statement) })
}

func (l latest) compare(statements ...string) {
	l.t.Helper()
	for _, statement := range statements {
		if got, want := l.ask(statement), l.want(statement); got != want {
			l.t.Errorf("%s\n got %s\nwant %s", statement, got, want)
		}
	}
}

func (l latest) refuses(advice string, statements ...string) {
	l.t.Helper()
	for _, statement := range statements {
		if got := l.ask(statement); !strings.Contains(got, advice) {
			l.t.Errorf("%s: %s", statement, got)
		}
	}
}

func TestLatestTypesThatAreSentAsText(t *testing.T) {
	db := open(t)
	db.run(`CREATE EXTENSION citext; CREATE DOMAIN email AS citext; CREATE TYPE pair AS (x int, y int);
		CREATE COLLATION caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
		CREATE TABLE a (id int PRIMARY KEY, mail email, nick text COLLATE caseless, ip inet, net cidr, span int4range, p pair, mails citext[], u uuid, n numeric, ns int[])`,
		`INSERT INTO a VALUES (1, 'A@b', 'Al', '10.0.0.1', '10.0.0.0/8', '[1,10)', '(1,2)', '{A@b}', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', 10, '{1,2}'),
		(2, 'a@b', 'al', '::1', NULL, 'empty', NULL, '{}', NULL, 9.5, '{}'), (3, NULL, NULL, '9.0.0.1/8', NULL, NULL, NULL, NULL, NULL, NULL, NULL)`)
	l, _ := captureLatest(db, "org.apache.kafka.connect.json.JsonConverter", config{"decimal.handling.mode": "string"})
	l.await("select id from @")
	l.compare(
		"select concat_ws('|', id, mail, nick, ip, net, span, p, to_jsonb(mails), u, n, jsonb_array_length(to_jsonb(ns))) from @ group by id",
		"select concat_ws('|', lower(mail::text) = 'a@b', mail is null, ip::text, ip || '', net::text, span::text,"+
			" u = 'A0EEBC999C0B4EF8BB6D6BB9BD380A11', n > 9.75) from @",
		"select count(mail) from @",
	)
	l.refuses("x::text", "select mail = 'a@b' from @", "select mail like 'a%' from @", "select count(distinct nick) from @", "select max(ip) from @",
		"select id from @ order by span", "select net from @ group by net", "select to_jsonb(p) from @", "select span || 'x' from @")
	l.refuses("cannot be compared", "select count(distinct mails) from @", "select id from @ where ns = '{}'")
}

// TestLatestTypesInEveryMode expects PostgreSQL's answer or a refusal for each type, and an answer for the usual ones if they have a schema.
func TestLatestTypesInEveryMode(t *testing.T) {
	usual := []string{
		"bool true", "int2 7", "int4 7", "int8 7", "float4 0.1", "float8 0.1", "text 2026-01-02T10:00+02", "varchar(9) a", "char(3) a", "name a",
		"uuid a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "mood ok", `jsonb {"b":1,"a":[1.50]}`, "jsonb 7", `jsonb "a"`, `json {"b": 1,  "a":2}`, "json null", "jsonb null",
		"date 2026-01-02", "time 10:00:00.5", "timetz 10:00+02", "timestamp 2026-01-02 10:00:00.5", "timestamptz 2026-01-02 10:00:00.5+02", "interval 1 mon 2 days 03:00:00.5",
		"inet 10.0.0.1", "cidr 10.0.0.0/8", "macaddr 08:00:2b:01:02:03", "macaddr8 08:00:2b:01:02:03:04:05", "xml <a/>", "tsvector a b", "int4range [1,3)",
		"tstzrange [2026-01-02,)", "daterange [2026-01-02,)",
	}
	all := append(slices.Clip(usual), "numeric 1.50", "numeric(5,2) 1.5", "bytea ab", "money 1.5", "oid 7", "bit 1", "bit(4) 0101", "varbit 0101", `"char" 1`, "point (1,2)",
		"line {1,2,3}", "lseg [(0,0),(1,1)]", "box (1,1),(0,0)", "path [(0,0),(1,1)]", "polygon ((0,0),(1,1),(1,0))", "circle <(0,0),1>", "int4[] {1,2}",
		"text[] {a}", "date[] {2026-01-02}", "money[] {1}", "hstore a=>1", "tsquery a", "jsonpath $.a", "pg_lsn 0/1", "xid8 7", "tid (1,2)",
		"regclass pg_class", "int4multirange {[1,3)}")
	var columns, values []string
	for i, text := range all {
		typ, literal, _ := strings.Cut(text, " ")
		columns, values = append(columns, fmt.Sprintf("c%d %s", i, typ)), append(values, "'"+literal+"'")
	}
	for name, mode := range map[string]config{
		"default":    nil,
		"schemaless": {"value.converter.schemas.enable": false},
		"strings":    {"decimal.handling.mode": "string", "binary.handling.mode": "hex", "time.precision.mode": "isostring", "interval.handling.mode": "string"},
		"connect":    {"decimal.handling.mode": "double", "time.precision.mode": "connect", "hstore.handling.mode": "map", "include.unknown.datatypes": true},
	} {
		t.Run(name, func(t *testing.T) {
			db := open(t)
			db.run("ALTER DATABASE " + db.name + " SET timezone = 'UTC'") // that of weir sql
			db = connect(t, db.name)
			db.run("CREATE EXTENSION hstore; CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE TABLE a (id int PRIMARY KEY, "+strings.Join(columns, ", ")+")",
				"INSERT INTO a VALUES (1, "+strings.Join(values, ", ")+")")
			l, _ := captureLatest(db, "org.apache.kafka.connect.json.JsonConverter", mode)
			l.await("select id from @")
			for i, text := range all {
				for j, form := range []string{"select c%d::text from @", "select to_jsonb(c%d) from @"} {
					statement := fmt.Sprintf(form, i)
					got, want := l.ask(statement), l.want(statement)
					mayRefuse := j > 0 || i >= len(usual) || name == "schemaless"
					isRefused := strings.Contains(got, "so write ") || strings.Contains(got, "capture the table with a schema")
					if got != want && (!isRefused || !mayRefuse) {
						t.Errorf("%s: %s\n got %s\nwant %s", text, statement, got, want)
					}
				}
			}
		})
	}
}

func TestLatestTypesOfASharedTopic(t *testing.T) {
	db := open(t)
	db.run(`CREATE TABLE a (id int PRIMARY KEY, code char(4)); CREATE TABLE b (id int PRIMARY KEY, code char(4));
		INSERT INTO a VALUES (1, 'ab'); INSERT INTO b VALUES (2, 'ab')`)
	l, _ := captureLatest(db, "org.apache.kafka.connect.json.JsonConverter", config{
		"table.include.list": "public.a,public.b", "transforms": "one", "transforms.one.type": "org.apache.kafka.connect.transforms.RegexRouter",
		"transforms.one.regex": `(.*)\.b`, "transforms.one.replacement": "$1.a",
	})
	rig.Wait(t, "both rows", func() bool { return l.ask("select count(*) from @ where code = 'ab'") == "[[<2>]]" })
	db.run("INSERT INTO b VALUES (1, 'cd')")
	rig.Wait(t, "the refusal", func() bool { return strings.Contains(l.ask("select count(*) from @"), "cannot tell two tables") })
}

// TestLatestTypes has the types whose fields say too little.
func TestLatestTypes(t *testing.T) {
	db := open(t)
	db.run(`CREATE DOMAIN short AS char(3); CREATE TABLE a (id int PRIMARY KEY, code char(4) COLLATE "C", s short COLLATE "C", note text COLLATE "C", at timetz)`,
		`INSERT INTO a VALUES (1, 'ab', 'ab', 'ab ', '10:00+02'), (2, 'abcd', 'x', 'ab ', '10:00:00.5+00'), (3, '', '', 'xy ', '01:00-03:30'),
		(4, NULL, NULL, NULL, NULL), (5, E'ab\t', ' a', 'abc', NULL)`)
	l, _ := captureLatest(db, "org.apache.kafka.connect.json.JsonConverter", nil)
	l.await("select id from @")
	for _, list := range []string{
		"code, s, note, at, at::text, length(code), length(note), octet_length(code), code || '|', upper(code), code::text, code::varchar(3), to_jsonb(code)",
		"code = 'ab', code = 'ab     ', code < 'ab ', code = s, code::text = note, code = rtrim(note), code = 'ab'::text, code in ('ab ', 'x'), code between 'ab ' and 'ab'",
		"code like 'ab', code like 'ab%', code ilike 'AB__', code ~ 'b$', code ~* 'B $', code not like '% ', code similar to 'ab', 'ab' like code, code = any (array[s])," +
			" code = any (array['ab '])",
		"coalesce(code, 'x '), coalesce(code, s), case when id = 1 then code else s end, code collate \"C\" like 'ab'",
		"nullif(code, 'ab'), nullif(code::text, note), greatest(code, s), least(code, s), case code when 'ab ' then 1 end, code is distinct from 'ab', lag(code) over (order by id)",
		"position(' ' in code), replace(code, ' ', '_'), rpad(code, 5, '.'), md5(code), substring(code from '.$'), rank() over (order by code), code || s, code || id",
	} {
		l.compare("select concat_ws('|', id, " + list + ") from @")
	}
	l.compare(
		"select concat_ws('|', min(code), max(code), count(distinct code), string_agg(code, ',' order by code), jsonb_agg(code order by id)) from @",
		"select concat(x.id, y.id) from @ x join @ y on x.code = y.s", "select id from @ where code in (select s from @)",
		"select count(*) from (select code from @ union select s from @) u", "select concat(code, count(*)) from @ group by code",
	)
	l.refuses("timetz cannot be compared", "select id from @ order by at")
	l.refuses("x::text", "select coalesce(code, note) from @", "select nullif(code, note) from @")
	l.refuses("rtrim(x)", "select code = note::varchar from @", "select code = any (array[note]) from @", "select x.id from @ x join @ y on x.code = y.note")
	db.run("ALTER TABLE a ADD more char(3) DEFAULT 'a', ALTER s TYPE text; INSERT INTO a (id, s) VALUES (6, 'a ')")
	l.await("select concat(id, more, more = 'a', s, s = 'a') from @")
}

// TestLatestAfterMigrations expects what a sink's copy has: a constant default and a dropped column show with the table's next record.
func TestLatestAfterMigrations(t *testing.T) {
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY, old text); INSERT INTO a VALUES (1, 'x'), (2, 'y'); CREATE TABLE b (id int PRIMARY KEY)")
	l, sink := captureLatest(db, "io.confluent.connect.avro.AvroConverter", config{"table.include.list": "public.a,public.b"})
	maps.Copy(sink, config{
		"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": db.name + ".public.a", "collection.name.format": "copy",
		"connection.url": "jdbc:postgresql://127.0.0.1:" + db.server.Port + "/" + db.name + "?user=" + db.server.Admin,
		"insert.mode":    "upsert", "primary.key.mode": "record_key", "schema.evolution": "basic",
	})
	l.worker.Create("sink", sink)
	l.await("select old from @")

	db.run("ALTER TABLE a DROP old, ADD n int NOT NULL DEFAULT 5, ADD price numeric(5,2) DEFAULT 1.5, ADD day date DEFAULT '2026-01-02', ADD l text[] DEFAULT '{a}'",
		"INSERT INTO b VALUES (1)")
	l.worker.Reader(db.name + ".public.b").Next(1)
	rig.Wait(t, "the copy", func() bool {
		return len(db.list("SELECT 1 FROM pg_tables WHERE tablename = 'copy'")) > 0 && len(db.list("SELECT id FROM copy")) == 2
	})
	cdc.Equal(t, db.list("SELECT c::text FROM copy c ORDER BY id"), "(1,x)", "(2,y)")
	if got := l.ask("select concat(id, old) from @"); got != "[[<1x>] [<2y>]]" {
		t.Error(got)
	}

	db.run("INSERT INTO a VALUES (3, 6, NULL, NULL, NULL)")
	l.await("select id from @")
	l.compare("select concat_ws('|', id, n, price, day, to_jsonb(l)) from @")
	l.refuses("no such column", "select count(old) from @")
}
