package postgres

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"maps"
	"net/http/httptest"
	"os/exec"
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
