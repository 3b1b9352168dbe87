package sqlcatalog

import (
	"context"
	"fmt"
)

const (
	// postgresTables begins a query with the tables c, as the [Reader] lists them.
	postgresTables = `WITH RECURSIVE c AS (SELECT c.oid, nspname, relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE relkind IN ('r', 'p') AND NOT relispartition AND nspname !~ '^pg_|^information_schema$') `

	postgresIndexes = postgresTables + `SELECT c.nspname, c.relname, x.relname, indisunique, indisprimary,
		CASE WHEN indisexclusion THEN 'exclusion' WHEN amname NOT IN ('btree', 'hash', 'brin') THEN amname::text END, indpred IS NOT NULL,
		pg_get_expr(indpred, indrelid), pg_get_expr(indexprs, indrelid), k.oid IS NOT NULL, NOT indimmediate, to_jsonb(i) ->> 'indnullsnotdistinct',
		(SELECT json_agg(json_build_object('column', attname, 'descending', flags & 1 = 1, 'ignoresCase',
				(SELECT NOT collisdeterministic FROM pg_collation WHERE oid = collated) OR (SELECT typname = 'citext' FROM pg_type WHERE oid = atttypid)
			) ORDER BY place)
			FROM unnest(indkey::int2[], indoption::int2[], indcollation::oid[]) WITH ORDINALITY p(number, flags, collated, place)
			LEFT JOIN pg_attribute ON attrelid = indrelid AND attnum = number WHERE place <= indnkeyatts)::text
		FROM c JOIN pg_index i ON indrelid = c.oid JOIN pg_class x ON x.oid = indexrelid JOIN pg_am m ON m.oid = x.relam
		LEFT JOIN pg_constraint k ON conindid = indexrelid AND conrelid = indrelid AND contype IN ('p', 'u', 'x') WHERE indisvalid ORDER BY x.relname`

	postgresForeignKeys = postgresTables + `SELECT c.nspname, c.relname, conname, n.nspname, p.relname, confupdtype::text, confdeltype::text, condeferrable,
		condeferred, confmatchtype = 'f' AND cardinality(conkey) > 1 OR to_jsonb(k) ->> 'confdelsetcols' IS NOT NULL, part.*
		FROM c JOIN pg_constraint k ON conrelid = c.oid JOIN pg_class p ON p.oid = confrelid JOIN pg_namespace n ON n.oid = p.relnamespace, LATERAL (
			SELECT json_agg((SELECT attname FROM pg_attribute WHERE attrelid = conrelid AND attnum = own) ORDER BY place)::text,
				json_agg((SELECT attname FROM pg_attribute WHERE attrelid = confrelid AND attnum = other) ORDER BY place)::text
			FROM unnest(conkey, confkey) WITH ORDINALITY u(own, other, place)) part(own, other)
		WHERE contype = 'f' AND conparentid = 0 ORDER BY conname`

	postgresChecks = postgresTables + `, domains(id, base) AS (SELECT oid, oid FROM pg_type WHERE typtype = 'd'
			UNION ALL SELECT id, typbasetype FROM domains JOIN pg_type ON oid = base AND typtype = 'd')
		SELECT nspname, relname, conname, pg_get_expr(conbin, conrelid), '', NOT convalidated FROM c JOIN pg_constraint ON conrelid = c.oid AND contype = 'c'
		UNION ALL SELECT nspname, relname, conname, pg_get_expr(conbin, 0), attname, NOT convalidated
		FROM c JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped JOIN domains ON id = atttypid
		JOIN pg_constraint ON contypid = base AND contype = 'c' ORDER BY 3, 5`

	// What only a partition has is listed with the root of its table.
	postgresTableOthers = postgresTables + `SELECT nspname, relname, kind, name FROM c JOIN (
		SELECT tgrelid, 'trigger', tgname::text FROM pg_trigger t WHERE NOT tgisinternal AND tgenabled IN ('O', 'A')
			AND coalesce(to_jsonb(t) ->> 'tgparentid', '0') = '0'
		UNION ALL SELECT ev_class, 'rule', rulename FROM pg_rewrite
		UNION ALL SELECT polrelid, 'policy', polname FROM pg_policy
		UNION ALL SELECT inhparent, 'child table', relname FROM pg_inherits JOIN pg_class ON oid = inhrelid WHERE NOT relispartition
		UNION ALL SELECT conrelid, 'partition constraint', conname FROM pg_constraint JOIN pg_class p ON p.oid = conrelid
			WHERE relispartition AND conislocal AND conparentid = 0 AND contype IN ('c', 'f', 'x')
		UNION ALL SELECT indrelid, 'partition constraint', x.relname FROM pg_index JOIN pg_class p ON p.oid = indrelid JOIN pg_class x ON x.oid = indexrelid
			WHERE p.relispartition AND NOT x.relispartition AND indisunique AND indisvalid
		) o(owner, kind, name) ON c.oid = coalesce(pg_partition_root(owner), owner) ORDER BY kind, name`

	postgresSequences = `SELECT n.nspname, s.relname, seqstart, seqmin, seqmax, seqincrement, seqcycle, tn.nspname, t.relname
		FROM pg_sequence JOIN pg_class s ON s.oid = seqrelid JOIN pg_namespace n ON n.oid = s.relnamespace
		LEFT JOIN pg_depend ON classid = 'pg_class'::regclass AND objid = s.oid AND refclassid = 'pg_class'::regclass AND deptype IN ('a', 'i')
		LEFT JOIN pg_class t ON t.oid = refobjid LEFT JOIN pg_namespace tn ON tn.oid = t.relnamespace
		WHERE n.nspname !~ '^pg_' AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = s.oid AND deptype = 'e') ORDER BY 1, 2`

	// The parts of extensions and of types are left out, and so are the functions that only a trigger can call.
	postgresOthers = `SELECT DISTINCT kind, nspname, name, uses FROM (
			SELECT tableoid, oid, relnamespace, CASE relkind WHEN 'v' THEN 'view' WHEN 'm' THEN 'materialized view' ELSE 'foreign table' END, relname,
				(SELECT json_agg(json_build_array(nspname, u.relname))::text FROM pg_class u JOIN pg_namespace n ON n.oid = u.relnamespace
				WHERE u.oid <> c.oid AND u.relkind <> 'S' AND u.oid = ANY (array(SELECT refobjid FROM pg_rewrite r JOIN pg_depend ON classid = r.tableoid
					AND objid = r.oid AND refclassid = 'pg_class'::regclass WHERE ev_class = c.oid)))
			FROM pg_class c WHERE relkind IN ('v', 'm', 'f') AND oid >= 16384 AND NOT relispartition
			UNION ALL SELECT tableoid, oid, pronamespace, CASE prokind WHEN 'p' THEN 'procedure' ELSE 'function' END, proname, NULL
			FROM pg_proc WHERE oid >= 16384 AND prorettype NOT IN ('trigger'::regtype, 'event_trigger'::regtype)
		) o(class, id, space, kind, name, uses) JOIN pg_namespace n ON n.oid = space
		WHERE nspname !~ '^pg_|^information_schema$' AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = class AND objid = id AND deptype IN ('e', 'i'))
		UNION ALL SELECT 'large objects', '', current_database(), NULL WHERE EXISTS (SELECT FROM pg_largeobject_metadata) ORDER BY 1, 2, 3`

	// postgresExtensionTables has the tables in which extensions keep their users' rows, each with a query for one of those.
	postgresExtensionTables = `SELECT nspname, relname, format('SELECT 1 FROM %I.%I %s LIMIT 1', nspname, relname, condition), has_table_privilege(c.oid, 'SELECT')
		AND has_schema_privilege(n.oid, 'USAGE') AND NOT row_security_active(c.oid) FROM pg_extension, unnest(extconfig, extcondition) t(id, condition)
		JOIN pg_class c ON c.oid = id JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind IN ('r', 'p') ORDER BY 1, 2`
)

// PostgreSQLObjects reads the objects of a database. It may wait for locks on tables.
func PostgreSQLObjects(ctx context.Context, q Query) (*Objects, error) {
	o := &Objects{Tables: map[[2]string]*TableObjects{}}
	err := o.read(ctx, q, objectQuery{"indexes", postgresIndexes, addPostgresIndex}, objectQuery{"foreign keys", postgresForeignKeys, addPostgresForeignKey},
		objectQuery{"checks", postgresChecks, addCheck}, objectQuery{"triggers", postgresTableOthers, addOther})
	if err != nil {
		return nil, err
	}
	rows, err := q(ctx, postgresSequences)
	for i := 0; i < len(rows) && err == nil; i++ {
		var s Sequence
		err = scan(rows[i], &s.Name[0], &s.Name[1], &s.Start, &s.Min, &s.Max, &s.Increment, &s.Cycles, &s.Owner[0], &s.Owner[1])
		o.Sequences = append(o.Sequences, s)
	}
	if err != nil {
		return nil, fmt.Errorf("read the sequences: %w", err)
	}
	rows, err = q(ctx, postgresOthers)
	for i := 0; i < len(rows) && err == nil; i++ {
		var other Other
		err = scan(rows[i], &other.Kind, &other.Schema, &other.Name, &other.Uses)
		o.Others = append(o.Others, other)
	}
	if err != nil {
		return nil, fmt.Errorf("read the views and routines: %w", err)
	}
	return o, o.readExtensionRows(ctx, q)
}

// readExtensionRows lists the tables of extensions that have a user's rows, or that cannot be read.
func (o *Objects) readExtensionRows(ctx context.Context, q Query) error {
	tables, err := q(ctx, postgresExtensionTables)
	for i := 0; i < len(tables) && err == nil; i++ {
		var rows [][]string
		isReadable := tables[i][3] == "t" || tables[i][3] == "true"
		if isReadable {
			rows, err = q(ctx, tables[i][2])
		}
		if !isReadable || len(rows) > 0 {
			o.Others = append(o.Others, Other{Kind: "extension table", Schema: tables[i][0], Name: tables[i][1]})
		}
	}
	if err != nil {
		return fmt.Errorf("read the tables of extensions: %w", err)
	}
	return nil
}

func addPostgresIndex(t *TableObjects, row []string) error {
	var i Index
	err := scan(row, &i.Name, &i.Unique, &i.Primary, &i.Method, &i.Partial, &i.Predicate, &i.Definition, &i.Constraint, &i.Deferrable, &i.NullsEqual, &i.Parts)
	t.Indexes = append(t.Indexes, i)
	return err
}

func addPostgresForeignKey(t *TableObjects, row []string) error {
	var k ForeignKey
	err := scan(row, &k.Name, &k.Parent[0], &k.Parent[1], &k.OnUpdate, &k.OnDelete, &k.Deferrable, &k.Deferred, &k.Unusual, &k.Columns, &k.ParentColumns)
	actions := map[string]string{"a": "NO ACTION", "r": "RESTRICT", "c": "CASCADE", "n": "SET NULL", "d": "SET DEFAULT"}
	k.OnUpdate, k.OnDelete = actions[k.OnUpdate], actions[k.OnDelete]
	t.ForeignKeys = append(t.ForeignKeys, k)
	return err
}
