package sqldb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

// With row_security off, a policy that would hide a row causes an error. A source is often made read-only to stop its writers, and
// the cutover has yet to drop its publication.
const postgresSettings = `SET client_encoding = UTF8; SET datestyle = 'ISO, YMD'; SET intervalstyle = iso_8601; SET timezone = UTC;
	SET extra_float_digits = 3; SET bytea_output = hex; SET lc_monetary = 'C'; SET row_security = off; SET jit = off; SET standard_conforming_strings = on;
	SET statement_timeout = 0; SET lock_timeout = '60s'; SET default_transaction_read_only = off;
	SELECT set_config('transaction_timeout', '0', false) WHERE current_setting('server_version_num')::int >= 170000;
	` + keepOwnTables

// keepOwnTables adds the schemas of Weir's tables to a session's search path. A cutover gives the target the source's path, which may
// lack them, and must still find its ledger. It changes no path of a URL, which may separate two copies.
const keepOwnTables = `SELECT set_config(name, setting || ', ' || string_agg(DISTINCT relnamespace::regnamespace::text, ', '), false) FROM pg_settings, pg_class c
	WHERE name = 'search_path' AND source <> 'client' AND pg_get_userbyid(relowner) = current_user AND NOT pg_table_is_visible(c.oid)
	AND relname IN ('` + LedgerTable + `', '` + OffsetsTable + `', '` + PositionsTable + `', '` + LoadsTable + `') GROUP BY name, setting`

type postgresSession struct {
	config *pgconn.Config
	conn   *pgconn.PgConn
}

func newPostgresSession(e *Endpoint) (session, error) {
	u := url.URL{Scheme: "postgres", Host: e.Address(), Path: "/" + e.Database, RawQuery: e.Query()}
	if e.User != "" {
		u.User = url.User(e.User)
	}
	config, err := pgconn.ParseConfig(u.String())
	if err != nil {
		return nil, err
	}
	if e.Password != "" {
		config.Password = e.Password
	}
	e.User, e.Password = config.User, config.Password
	config.ConnectTimeout, config.RuntimeParams["application_name"] = e.timeout(), "weir copy"
	config.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error { return conn.Exec(ctx, postgresSettings).Close() }
	return &postgresSession{config: config}, nil
}

func (s *postgresSession) connect(ctx context.Context) (err error) {
	if s.conn == nil || s.conn.IsClosed() {
		s.conn, err = pgconn.ConnectConfig(ctx, s.config)
	}
	return err
}

func (s *postgresSession) each(ctx context.Context, query string, visit func(row [][]byte) error) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	result := s.conn.ExecParams(ctx, query, nil, nil, nil, nil)
	for result.NextRow() {
		if err := visit(result.Values()); err != nil {
			cancel() // or Close would read the remaining rows
			_, _ = result.Close()
			return err
		}
	}
	_, err := result.Close()
	return err
}

// exec runs several statements in one transaction.
func (s *postgresSession) exec(ctx context.Context, statements string) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	return s.conn.Exec(ctx, statements).Close()
}

func (s *postgresSession) close(ctx context.Context) error {
	if s.conn == nil {
		return nil
	}
	return s.conn.Close(ctx)
}

// logging and identities have a statement for each table or partition that is unlogged, or would refuse updates if it were published.
const postgresTables = `SELECT c.oid, n.nspname, c.relname, c.relkind = 'p', part.logging, obj_description(c.oid, 'pg_class'), part.rows, part.identities,
	pg_get_userbyid(c.relowner), NOT has_schema_privilege(n.oid, 'USAGE') OR EXISTS (
		SELECT FROM unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) p WHERE NOT has_table_privilege(c.oid, p)), pg_table_is_visible(c.oid), part.remote
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace, LATERAL (
		WITH RECURSIVE tree(id) AS (SELECT c.oid UNION ALL SELECT inhrelid FROM pg_inherits, tree WHERE inhparent = id AND c.relkind = 'p')
		SELECT sum(greatest(p.reltuples, 0))::bigint AS rows, bool_or(p.relkind = 'f') AS remote,
			string_agg('ALTER TABLE ' || p.oid::regclass || ' SET LOGGED', '; ' ORDER BY p.oid) FILTER (WHERE p.relpersistence = 'u') AS logging,
			string_agg(` + identityRemedy + `, '; ' ORDER BY p.oid) FILTER (WHERE ` + lacksIdentity + `) AS identities
		FROM tree JOIN pg_class p ON p.oid = id WHERE p.relkind <> 'p') part
	WHERE c.relkind IN ('r', 'p') AND NOT c.relispartition AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
	AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')`

const postgresTriggers = `SELECT DISTINCT coalesce(pg_partition_root(tgrelid)::oid, tgrelid), tgname FROM pg_trigger
	WHERE NOT tgisinternal AND tgenabled IN ('A', 'R') ORDER BY 2`

func readPostgres(ctx context.Context, db *DB, c *Catalog) error {
	about, err := db.Rows(ctx, "SELECT current_schema(), concat_ws(' ', pg_postmaster_start_time(), inet_server_port(), current_database()), "+
		"EXISTS (SELECT FROM pg_largeobject_metadata), has_schema_privilege(current_schema(), 'CREATE'), "+
		`(SELECT trim(p) FROM unnest(string_to_array(current_setting('search_path'), ',')) p WHERE trim(p) NOT IN ('"$user"', '""') LIMIT 1)`)
	if err != nil {
		return err
	}
	c.Namespace, c.Identity, c.HasLargeObjects = about[0][0], about[0][1], about[0][2] == "t"
	// The setting lasts until the end of this statement.
	scale, err := db.Value(ctx, "SELECT scale(length(set_config('lc_monetary', reset_val, true))::money::numeric) FROM pg_settings WHERE name = 'lc_monetary'")
	if c.MoneyScale = number(scale); err != nil {
		return err
	}
	const grant = "GRANT USAGE, CREATE ON SCHEMA %[1]s TO %[2]s"
	if c.Namespace == "" { // no schema of the search path exists, or the user may use none
		c.MissingGrants = []string{fmt.Sprintf("CREATE SCHEMA IF NOT EXISTS %[1]s; "+grant, cmp.Or(about[0][4], "public"), PostgreSQL.Quote(db.User))}
	} else if about[0][3] != "t" {
		c.MissingGrants = []string{fmt.Sprintf(grant, PostgreSQL.Quote(c.Namespace), PostgreSQL.Quote(db.User))}
	}
	rows, err := db.Rows(ctx, postgresTables)
	if err != nil {
		return err
	}
	tables := map[string]*Table{}
	for _, row := range rows {
		t := &Table{Name: Name{row[1], row[2]}, Partitioned: row[3] == "t", Comment: row[5], Rows: int64(number(row[6])), isOnPath: row[10] == "t"}
		if t.Owner, t.PartlyRemote = row[8], row[11] == "t"; row[9] == "t" {
			t.MissingGrant = fmt.Sprintf("GRANT USAGE ON SCHEMA %[1]s TO %[2]s; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA %[1]s TO %[2]s",
				PostgreSQL.Quote(t.Name.Schema), PostgreSQL.Quote(db.User))
		}
		if row[4] != "" {
			t.Uncapturable, t.Remedy = "it is unlogged", strings.TrimSuffix(row[4]+"; "+row[7], "; ")
		} else if row[7] != "" {
			t.Uncapturable, t.Remedy = "it has no replica identity", row[7]
		}
		tables[row[0]], c.Tables = t, append(c.Tables, t)
	}
	return errors.Join(c.describe(ctx, db, sqlcatalog.PostgreSQL, postgresColumn), readTriggers(ctx, db, tables, postgresTriggers),
		readPostgresObjects(ctx, db, c))
}

func readPostgresObjects(ctx context.Context, db *DB, c *Catalog) error {
	rows, err := db.Rows(ctx, `SELECT 'type', nspname, typname, '' FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace WHERE t.oid >= 16384
		UNION ALL SELECT 'sequence', nspname, relname,
		(SELECT string_agg(p, ' ') FROM unnest('{SELECT,UPDATE}'::text[]) p WHERE NOT has_sequence_privilege(c.oid, p))
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'S' AND nspname !~ '^pg_'`)
	if err != nil {
		return err
	}
	for _, row := range rows {
		if name := (Name{row[1], row[2]}); row[0] == "type" {
			c.Types[PostgreSQL.Qualified(name)] = true
		} else {
			c.Sequences, c.Lacking[Sequence{Name: name}] = append(c.Sequences, Sequence{Name: name}), strings.Fields(row[3])
		}
	}
	return readSet(ctx, db, c.Schemas, "SELECT nspname FROM pg_namespace")
}

// postgresColumn counts a composite type as not sorted, since the server cannot compare it with a literal.
func postgresColumn(_ *Table, from *sqlcatalog.Column) (c *Column, sorted bool) {
	c = &Column{
		Type: from.Base[1], Declared: strings.TrimRight(from.Declared, "[]"), Dimensions: from.Dimensions, Generated: from.Expression,
		Labels: from.Labels, Sequence: Sequence{Name: Name{from.Sequence[0], from.Sequence[1]}},
	}
	c.Class = classOf(c.Type, map[Class]string{
		Number: "int2 int4 int8 oid numeric", Float32: "float4", Float64: "float8", Bool: "bool", Money: "money", Bits: "bit varbit", Bytes: "bytea",
		Date: "date", Timestamp: "timestamp timestamptz", Time: "time timetz", Interval: "interval", UUID: "uuid",
		JSON: "json jsonb vector halfvec", Hstore: "hstore", Geometry: "point geometry geography",
	})
	modifier := ""
	if at := strings.LastIndexByte(c.Declared, '('); at >= 0 && !strings.HasSuffix(c.Declared, `"`) {
		modifier = c.Declared[at:]
	}
	if c.Class == Number || c.Class == Text || c.Class == Bits {
		_, _ = fmt.Sscanf(modifier, "(%d,%d)", &c.Length, &c.Scale) // either may be missing
	}
	if c.Class == Timestamp || c.Class == Time {
		c.Scale = 6
		_, _ = fmt.Sscanf(modifier, "(%d)", &c.Scale)
	}
	if from.Base[0] != "pg_catalog" { // whether the server qualifies it depends on the search path
		c.TypeName = Name{from.Base[0], c.Type}
		c.Declared = PostgreSQL.Qualified(c.TypeName) + modifier
	}
	if c.Labels != nil {
		c.Type, c.Class = "enum", Text
	}
	return c, !from.Composite
}

// dropUnseen switches event triggers off and on again within one transaction, so no other session finds them off. Writing as a replica
// would not do, since some fire always, and others only then.
const dropUnseen = `DO $$ DECLARE e record; restore text := ''; BEGIN
	FOR e IN SELECT evtname, evtenabled FROM pg_event_trigger WHERE evtenabled <> 'D' AND pg_has_role(evtowner, 'USAGE') LOOP
		EXECUTE format('ALTER EVENT TRIGGER %%I DISABLE', e.evtname);
		restore := restore || format('ALTER EVENT TRIGGER %%I ENABLE %%s;', e.evtname, CASE e.evtenabled WHEN 'A' THEN 'ALWAYS' WHEN 'R' THEN 'REPLICA' END);
	END LOOP;
	DROP TABLE %s; EXECUTE restore; END $$`

// DropOwn returns the statement that drops one of Weir's tables, which the application's event triggers must not see.
func (k Kind) DropOwn(table string) string {
	if k == PostgreSQL {
		return fmt.Sprintf(dropUnseen, table)
	}
	return "DROP TABLE " + table
}
