package sqlcatalog

import (
	"context"
	"fmt"
	"strings"
)

// PlainTypeNames is a condition for a query that calls format_type. With quote_all_identifiers, that function would return "text"
// in quotes. The server evaluates the subquery before the first row, and the setting ends with the transaction.
const PlainTypeNames = `(SELECT set_config('quote_all_identifiers', 'off', true)) = 'off'`

// typeChain follows the type of the attribute a through any depth of domains and arrays. kind stops at the first array.
const typeChain = `WITH RECURSIVE chain(id, kind, modifier, arrays, required, depth) AS (
		SELECT a.atttypid, a.atttypid, a.atttypmod, 0, 0, 0
		UNION ALL
		SELECT CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END, CASE WHEN arrays = 0 AND typtype = 'd' THEN typbasetype ELSE kind END,
			greatest(modifier, typtypmod), arrays + (typtype <> 'd')::int,
			CASE WHEN required = 0 AND arrays = 0 AND typnotnull THEN depth + 1 ELSE required END, depth + 1
		FROM chain, LATERAL (SELECT * FROM pg_type WHERE oid = id OFFSET 0) t WHERE typtype = 'd' OR typoutput = 'array_out'::regproc)
	SELECT * FROM chain ORDER BY depth DESC LIMIT 1`

// defaultIsNextval reports whether the default d of a column of the type y is the next number of a sequence: a call of
// nextval (OID 1574) with nothing around it but implicit casts (format 2).
const defaultIsNextval = `y.typcategory = 'N' AND d.adbin::text ~
	'^([{](FUNCEXPR [^{]*:funcformat 2 |COERCETODOMAIN |RELABELTYPE )[^{]*)*[{]FUNCEXPR :funcid 1574 '`

// postgresKeys is a query for the keys of the table c, as JSON. Method 403 is btree. Operators outside the search path are not found,
// so the values of such a type would be compared as text, but sorted as the type.
const postgresKeys = `SELECT json_agg(json_build_object('name', x.relname, 'oid', x.oid::bigint, 'primary', indisprimary, 'identity', indisreplident,
		'columns', part.names, 'sorted', part.sorted) ORDER BY indisprimary DESC, x.relname)
	FROM pg_index JOIN pg_class x ON x.oid = indexrelid, LATERAL (
		SELECT array_agg(attname ORDER BY place), bool_and((collated = attcollation AND (SELECT opcdefault AND pg_opclass_is_visible(o.oid)
			AND opcmethod = 403 FROM pg_opclass o WHERE o.oid = class)) IS TRUE)
		FROM unnest(indkey::int2[], indclass::oid[], indcollation::oid[]) WITH ORDINALITY k(number, class, collated, place)
		LEFT JOIN pg_attribute ON attrelid = indrelid AND attnum = number WHERE place <= indnkeyatts) part(names, sorted)
	WHERE indrelid = c.oid AND indisunique AND indisvalid AND indpred IS NULL`

// postgresColumns has a row for each column, the first with the keys, so that one snapshot covers both. It takes whether to read the
// details, and the scope. Since PostgreSQL 18, NOT NULL can be NOT VALID. MATERIALIZED and OFFSET 0 keep the planner from scanning
// all columns and all types for one table.
//
// Given a table, pg_get_expr locks it. A source with an open statement on that table would then queue up behind an ALTER TABLE that waits
// for that statement, and the server cannot see that deadlock.
const postgresColumns = `WITH c AS MATERIALIZED (
		SELECT c.oid, n.nspname, c.relname, c.relkind = 'r' AND c.relhassubclass AS inherited, (` + postgresKeys + `)::text AS keys,
			(SELECT (indkey::int2[])[0:indnkeyatts - 1] FROM pg_index WHERE indrelid = c.oid AND indisprimary) AS key,
			array(SELECT conkey[1] FROM pg_constraint WHERE conrelid = c.oid AND contype = 'n' AND NOT convalidated) AS unvalidated
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE %[2]s)
	SELECT c.nspname, c.relname, c.inherited, CASE WHEN a.first THEN c.keys END,
		a.attname, a.attnum, format_type(chain.kind, NULL), format_type(chain.id, chain.modifier) || repeat('[]', chain.arrays), chain.modifier,
		NOT a.attnotnull, a.attnum = ANY (c.unvalidated), array_position(c.key, a.attnum),
		a.atthasdef OR a.attidentity <> '' OR y.typdefaultbin IS NOT NULL, a.attidentity <> '' OR ` + defaultIsNextval + `,
		a.attgenerated <> '', a.attidentity = 'a', CASE a.attgenerated WHEN '' THEN pg_get_expr(d.adbin, 0) END, col_description(c.oid, a.attnum),
		a.atttypid, a.atttypmod, chain.required, CASE WHEN chain.arrays > 0 THEN greatest(a.attndims, 1) END,
		(SELECT nspname FROM pg_namespace WHERE oid = base.typnamespace), base.typname, base.typtype = 'c',
		CASE WHEN %[1]t AND a.attgenerated <> '' THEN pg_get_expr(d.adbin, c.oid) END,
		CASE WHEN %[1]t AND base.typtype = 'e' THEN to_json(array(SELECT enumlabel FROM pg_enum WHERE enumtypid = base.oid ORDER BY enumsortorder))::text END,
		CASE WHEN %[1]t AND (a.atthasdef OR a.attidentity <> '') THEN (SELECT json_build_array(nspname, relname)::text
			FROM pg_class s JOIN pg_namespace sn ON sn.oid = relnamespace WHERE relkind = 'S' AND s.oid = ANY (array(
				SELECT refobjid FROM pg_depend WHERE classid = 'pg_attrdef'::regclass AND objid = d.oid AND refclassid = 'pg_class'::regclass UNION ALL
				SELECT objid FROM pg_depend WHERE refclassid = 'pg_class'::regclass AND (refobjid, refobjsubid) = (c.oid, a.attnum) AND deptype = 'i'
			)) LIMIT 1) END,
		CASE WHEN %[1]t THEN pg_get_expr(y.typdefaultbin, 0) END
	FROM c CROSS JOIN LATERAL (SELECT *, attnum = min(attnum) OVER () AS first FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) a
	JOIN pg_type y ON y.oid = a.atttypid
	CROSS JOIN LATERAL (` + typeChain + `) chain JOIN pg_type base ON base.oid = chain.id
	LEFT JOIN pg_attrdef d ON d.adrelid = c.oid AND d.adnum = a.attnum ORDER BY c.oid, a.attnum`

// PostgreSQL is the [Reader] for PostgreSQL. Unless the scope has an OID, it turns quote_all_identifiers off until the transaction ends.
func PostgreSQL(ctx context.Context, q Query, s Scope) ([]Table, error) {
	where, args := "c.relkind IN ('r', 'p') AND NOT c.relispartition AND n.nspname !~ '^pg_|^information_schema$' AND "+PlainTypeNames, []any(nil)
	if s.OID != 0 {
		where, args = "c.oid = $1", []any{s.OID}
	} else if s.Name != "" {
		where, args = `c.relname = $1 AND (n.nspname = $2 OR $2 = '' AND pg_table_is_visible(c.oid))
			AND c.relkind IN ('r', 'p', 'v', 'm', 'f') AND `+PlainTypeNames, []any{s.Name, s.Schema}
	}
	r := result{Query: q, places: map[[2]string]int{}}
	err := r.each(ctx, fmt.Sprintf(postgresColumns, s.Details, where), args, func(t *Table, row []string) error {
		var c Column
		var keys []Key
		var modifier int
		err := scan(row, &t.Inherited, &keys, &c.Name, &c.Number, &c.Kind, &c.Declared, &modifier, &c.Nullable, &c.UnvalidatedNotNull, &c.Key,
			&c.HasDefault, &c.AutoIncrement, &c.Generated, &c.Identity, &c.Default, &c.Comment, &c.TypeOID, &c.Modifier, &c.NotNullDomain,
			&c.Dimensions, &c.Base[0], &c.Base[1], &c.Composite, &c.Expression, &c.Labels, &c.Sequence, &c.DomainDefault)
		switch {
		case c.Kind == "numeric" && modifier > 0:
			c.Precision, c.Scale = (modifier-4)>>16, ((modifier-4)&0x7ff^0x400)-0x400 // the scale has 11 bits and a sign
		case strings.HasPrefix(c.Kind, "timestamp") && modifier < 0:
			c.Digits = 6
		case strings.HasPrefix(c.Kind, "timestamp"):
			c.Digits = modifier
		}
		t.Columns, t.Keys = append(t.Columns, c), append(t.Keys, keys...)
		return err
	})
	return r.tables, err
}
