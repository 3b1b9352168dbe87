-- Each query lists objects, with the fields of the Go type object as its columns. The first block precedes each query. Objects are
-- created in the order of the queries, unless a dependency says otherwise. @N{a}{b} stands for a from version N, and for b before.
--
-- An address is the OID of a catalog and of a row in it, and for a column its number. The phases are those of package ddl.
WITH members AS (SELECT classid::bigint, objid FROM pg_depend WHERE deptype IN ('e', 'i') AND objsubid = 0 AND objid >= 16384),
spaces AS (SELECT oid, nspname FROM pg_namespace WHERE nspname !~ '^pg_' AND nspname <> 'information_schema'),
rels AS MATERIALIZED (
	SELECT c.*, nspname, '1259/' || c.oid AS address, nspname || '.' || relname AS name, c.oid::regclass::text AS quoted
	FROM pg_class c JOIN spaces n ON n.oid = relnamespace
	WHERE relkind IN ('r', 'p', 'f', 'v', 'm', 'S') AND (1259, c.oid) NOT IN (SELECT * FROM members)),
cols AS (
	SELECT a.*, relkind, quoted, r.address AS rel, r.address || '/' || attnum AS address, r.name || '.' || attname AS name,
		quote_ident(attname) AS ident, 'ALTER TABLE ONLY ' || quoted || ' ALTER ' || quote_ident(attname) AS head
	FROM pg_attribute a JOIN rels r ON r.oid = attrelid WHERE attnum > 0 AND NOT attisdropped AND relkind IN ('r', 'p', 'v')),
types AS (
	SELECT t.*, '1247/' || t.oid AS address, nspname || '.' || typname AS name, t.oid::regtype::text AS quoted
	FROM pg_type t JOIN spaces n ON n.oid = typnamespace WHERE typisdefined AND (1247, t.oid) NOT IN (SELECT * FROM members)),
indexes AS (
	SELECT i.*, r.quoted, r.address AS rel, r.name || '.' || c.relname AS name, quote_ident(c.relname) AS ident, c.reloptions,
		indexrelid::regclass::text AS relation, k.oid AS conoid, k.contype, inhparent::regclass::text AS parent, inhparent,
		CASE WHEN indisunique AND indpred IS NULL AND indexprs IS NULL THEN ARRAY(
			SELECT attname FROM pg_attribute WHERE attrelid = indrelid AND attnum = ANY (indkey[0:indnkeyatts - 1]) ORDER BY 1) END AS key
	FROM pg_index i JOIN rels r ON r.oid = indrelid JOIN pg_class c ON c.oid = indexrelid LEFT JOIN pg_inherits ON inhrelid = indexrelid
	LEFT JOIN pg_constraint k ON conindid = indexrelid AND contype IN ('p', 'u', 'x') WHERE indisvalid OR c.relkind = 'I'),
counters AS (
	SELECT seqrelid, format_type(seqtypid, NULL) AS type, format('INCREMENT %s MINVALUE %s MAXVALUE %s START %s CACHE %s %sCYCLE',
		seqincrement, seqmin, seqmax, seqstart, seqcache, CASE WHEN NOT seqcycle THEN 'NO ' END) AS options
	FROM pg_sequence),
grants AS (
	SELECT address, concat_ws('; ', CASE WHEN acl IS NOT NULL THEN format('REVOKE ALL ON %s FROM PUBLIC', what) END,
		(SELECT string_agg(format('GRANT %s ON %s TO %s%s', privilege_type, what, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
			CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END), '; ') FROM aclexplode(acl) WHERE grantee <> owner),
		CASE WHEN pg_get_userbyid(owner) <> current_user THEN format('ALTER %s OWNER TO %s', what, owner::regrole) END) AS grants
	FROM (SELECT address, 'TABLE ' || quoted, relacl, relowner FROM rels WHERE relkind IN ('v', 'm', 'f')
		UNION ALL SELECT '1255/' || oid, 'ROUTINE ' || oid::regprocedure, proacl, proowner FROM pg_proc WHERE oid >= 16384) o(address, what, acl, owner))

SELECT '2615/' || oid AS address, 'schema' AS kind, nspname AS name,
	format('CREATE SCHEMA %I', nspname) AS create, format('DROP SCHEMA IF EXISTS %I', nspname) AS drop
FROM spaces WHERE (2615, oid) NOT IN (SELECT * FROM members) ORDER BY nspname

SELECT '3079/' || e.oid AS address, 'extension' AS kind, extname AS name, nspname AS definition, extversion AS version, true AS privileged,
	format('CREATE EXTENSION IF NOT EXISTS %I WITH SCHEMA %I', extname, nspname) AS create,
	format('ALTER EXTENSION %I SET SCHEMA %I', extname, nspname) AS alter, format('DROP EXTENSION IF EXISTS %I', extname) AS drop
FROM pg_extension e JOIN pg_namespace n ON n.oid = extnamespace ORDER BY e.oid

SELECT address, 'type' AS kind, name, quoted, typnamespace::regnamespace AS schema, format('DROP TYPE IF EXISTS %s', quoted) AS drop, typtype = 'b' AS privileged,
	CASE typtype WHEN 'e' THEN 'enum' WHEN 'c' THEN 'composite' WHEN 'd' THEN base
		WHEN 'r' THEN (SELECT concat_ws(' ', 'range', rngsubtype::regtype, rngcollation::regcollation, rngcanonical, rngsubdiff)
			FROM pg_range WHERE rngtypid = t.oid)
		ELSE concat_ws(' ', typinput, typoutput, typlen) END AS definition,
	CASE typtype WHEN 'd' THEN format('CREATE DOMAIN %s AS %s', quoted, base)
		WHEN 'e' THEN format('CREATE TYPE %s AS ENUM (%s)', quoted,
			(SELECT string_agg(quote_literal(enumlabel), ', ' ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = t.oid)) END AS create,
	ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = t.oid ORDER BY enumsortorder) AS labels,
	(SELECT json_agg(json_build_object('ident', quote_ident(attname), 'type', format_type(atttypid, atttypmod)
			|| coalesce(' COLLATE ' || nullif(attcollation, (SELECT typcollation FROM pg_type WHERE oid = atttypid))::regcollation, '')) ORDER BY attnum)
		FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0 AND NOT attisdropped) AS attributes
FROM (SELECT *, format_type(typbasetype, typtypmod)
	|| coalesce(' COLLATE ' || nullif(typcollation, (SELECT b.typcollation FROM pg_type b WHERE b.oid = types.typbasetype))::regcollation, '') AS base
	FROM types) t ORDER BY oid

SELECT '1255/' || p.oid AS address, CASE prokind WHEN 'p' THEN 'procedure' WHEN 'a' THEN 'aggregate' ELSE 'function' END AS kind,
	replace(p.oid::regprocedure::text, '"', '') AS name, format('DROP ROUTINE IF EXISTS %s', p.oid::regprocedure) AS drop,
	CASE prokind WHEN 'a' THEN (SELECT concat_ws(' ', aggkind, aggtransfn, aggfinalfn, aggcombinefn, aggserialfn, aggdeserialfn, aggmtransfn,
			aggminvtransfn, aggmfinalfn, aggfinalextra, aggsortop::regoperator, aggtranstype::regtype, agginitval, aggminitval, proparallel)
		FROM pg_aggregate WHERE aggfnoid = p.oid) ELSE pg_get_functiondef(p.oid) END AS definition,
	CASE WHEN prokind <> 'a' THEN pg_get_functiondef(p.oid) END AS alter,
	ARRAY[concat_ws(' ', prokind, proretset, prorettype::regtype, array_to_string(proallargtypes::regtype[], ','), proargmodes, proargnames)]
		|| array_fill('default'::text, ARRAY[pronargdefaults::int]) AS signature,
	proleakproof OR NOT lanpltrusted AND prokind <> 'a' AS privileged, grants
FROM pg_proc p JOIN spaces n ON n.oid = pronamespace JOIN pg_language l ON l.oid = prolang JOIN grants ON address = '1255/' || p.oid
WHERE (1255, p.oid) NOT IN (SELECT * FROM members) ORDER BY p.oid

-- Owners and privileges come only in the cutover. Without this one, anybody could run such a routine with the rights of the copy's user.
SELECT '1255/' || p.oid AS owner, 'restriction' AS kind, 'of ' || replace(p.oid::regprocedure::text, '"', '') AS name,
	format('REVOKE EXECUTE ON ROUTINE %s FROM PUBLIC', p.oid::regprocedure) AS create,
	format('GRANT EXECUTE ON ROUTINE %s TO PUBLIC', p.oid::regprocedure) AS drop
FROM pg_proc p JOIN spaces n ON n.oid = pronamespace
WHERE prosecdef AND NOT has_function_privilege('public', p.oid, 'EXECUTE') AND (1255, p.oid) NOT IN (SELECT * FROM members) ORDER BY p.oid

SELECT class || '/' || id AS address, kind, replace(replace(identity, '"pg_catalog"."json"', 'json'), '"', '') AS name, definition, true AS privileged,
	format('DROP %s IF EXISTS %s', upper(kind), identity) AS drop
FROM (SELECT *, replace((pg_identify_object(class, id, 0)).type, '-', ' ') AS kind, (pg_identify_object(class, id, 0)).identity FROM (
	SELECT tableoid, oid, concat_ws(' ', collprovider, collisdeterministic,
		coalesce(to_jsonb(c) ->> 'colllocale', to_jsonb(c) ->> 'colliculocale', collcollate)) FROM pg_collation c WHERE oid >= 16384
	UNION ALL SELECT tableoid, oid, concat_ws(' ', conproc, condefault) FROM pg_conversion
	UNION ALL SELECT tableoid, oid, lanplcallfoid::regproc::text FROM pg_language
	UNION ALL SELECT tableoid, oid, amhandler::text FROM pg_am
	UNION ALL SELECT tableoid, oid, concat_ws(' ', oprcode, oprrest, oprjoin) FROM pg_operator WHERE oprcode::oid <> 0
	UNION ALL SELECT tableoid, oid, '' FROM pg_opfamily
	UNION ALL SELECT tableoid, oid, concat_ws(' ', opcintype::regtype, opcdefault) FROM pg_opclass
	UNION ALL SELECT tableoid, oid, concat_ws(' ', castfunc::regprocedure, castcontext, castmethod) FROM pg_cast
	UNION ALL SELECT tableoid, oid, concat_ws(' ', trffromsql, trftosql) FROM pg_transform
	UNION ALL SELECT tableoid, oid, prsstart::text FROM pg_ts_parser
	UNION ALL SELECT tableoid, oid, tmpllexize::text FROM pg_ts_template
	UNION ALL SELECT tableoid, oid, dictinitoption FROM pg_ts_dict
	UNION ALL SELECT tableoid, oid, (SELECT string_agg(maptokentype || ' ' || mapdict::regdictionary, ' ' ORDER BY maptokentype, mapseqno)
		FROM pg_ts_config_map WHERE mapcfg = c.oid) FROM pg_ts_config c WHERE oid >= 16384
	UNION ALL SELECT tableoid, oid, concat_ws(' ', fdwhandler::regproc, ARRAY(SELECT unnest(fdwoptions) ORDER BY 1)) FROM pg_foreign_data_wrapper
	UNION ALL SELECT tableoid, oid, ARRAY(SELECT unnest(srvoptions) ORDER BY 1)::text FROM pg_foreign_server
	) o(class, id, definition) WHERE id >= 16384 AND (class::bigint, id) NOT IN (SELECT * FROM members)) o
WHERE identity !~ '^"?pg_(temp|catalog)' ORDER BY id

-- The server shows no options, rather than an error, to a user who may not read them.
SELECT '1418/' || umid AS address, 'user mapping' AS kind, m.srvname || '.' || usename AS name, true AS secret,
	CASE WHEN shown THEN ARRAY(SELECT unnest(umoptions) ORDER BY 1)::text END AS definition,
	CASE WHEN NOT shown THEN 'the source''s user may not read its options; create it in the target yourself, and accept it' END AS obstacle,
	CASE WHEN umuser <> 0 THEN ARRAY[usename] END AS roles, 'DROP USER MAPPING IF EXISTS ' || what AS drop,
	format('CREATE USER MAPPING %s%s', what,
		(SELECT ' OPTIONS (' || string_agg(format('%I %L', option_name, option_value), ', ') || ')' FROM pg_options_to_table(umoptions))) AS create
FROM pg_user_mappings m JOIN pg_foreign_server s ON s.oid = srvid
CROSS JOIN format('FOR %s SERVER %I', CASE umuser WHEN 0 THEN 'PUBLIC' ELSE quote_ident(usename) END, m.srvname) what
CROSS JOIN LATERAL (SELECT umoptions IS NOT NULL OR current_setting('is_superuser')::bool OR CASE umuser WHEN 0 THEN pg_has_role(srvowner, 'USAGE')
	ELSE usename = current_user AND has_server_privilege(srvid, 'USAGE') END) o(shown)

SELECT address, 'sequence' AS kind, name, quoted AS relation, type || ' ' || options AS definition,
	format('ALTER SEQUENCE %s AS %s %s RESTART', quoted, type, options) AS alter, format('DROP SEQUENCE IF EXISTS %s', quoted) AS drop
FROM rels JOIN counters ON seqrelid = oid ORDER BY oid

SELECT address, 'table' AS kind, name, quoted, quoted AS relation, quoted AS from, json_build_object('schema', nspname, 'table', relname) AS table,
	' PARTITION BY ' || pg_get_partkeydef(r.oid) AS definition, array_remove(ARRAY[pg_get_expr(partexprs, r.oid)], NULL) AS expressions,
	format('DROP TABLE IF EXISTS %s', quoted) AS drop, 3 AS dropphase, pg_get_expr(relpartbound, r.oid) AS bound,
	NOT has_table_privilege(r.oid, 'SELECT') OR NOT has_schema_privilege(relnamespace, 'USAGE') AS unreadable
FROM rels r LEFT JOIN pg_partitioned_table ON partrelid = r.oid WHERE relkind IN ('r', 'p') ORDER BY r.oid

-- The base is the type without its domain.
SELECT address, rel AS owner, 'column' AS kind, name, ident, quoted AS from, true AS inline, attinhcount > 0 AS inherited, attislocal AS local,
	format_type(atttypid, atttypmod) || coalesce(' COLLATE ' || nullif(attcollation, t.typcollation)::regcollation, '') AS type,
	coalesce(b.typname, t.typname) AS base, greatest(atttypmod, t.typtypmod) AS modifier,
	CASE WHEN attgenerated <> '' THEN format(' GENERATED ALWAYS AS (%s) %s', pg_get_expr(adbin, adrelid),
		CASE attgenerated WHEN 's' THEN 'STORED' ELSE 'VIRTUAL' END) END AS definition,
	CASE WHEN attgenerated <> '' THEN ARRAY[pg_get_expr(adbin, adrelid)] END AS expressions,
	CASE WHEN atthasmissing THEN quote_literal(array_to_string(attmissingval, '')) END AS oldrows
FROM cols JOIN pg_type t ON t.oid = atttypid LEFT JOIN pg_type b ON b.oid = t.typbasetype
LEFT JOIN pg_attrdef ON attgenerated <> '' AND adrelid = attrelid AND adnum = attnum WHERE relkind <> 'v' ORDER BY attrelid, attnum

SELECT address, 'foreign table' AS kind, name, quoted AS relation, format('DROP FOREIGN TABLE IF EXISTS %s', quoted) AS drop, grants,
	concat_ws(' ', srvname, ARRAY(SELECT unnest(ftoptions) ORDER BY 1), array_to_string(ARRAY(
		SELECT concat_ws(' ', attname, format_type(atttypid, atttypmod), attnotnull, ARRAY(SELECT unnest(attfdwoptions) ORDER BY 1))
		FROM pg_attribute WHERE attrelid = r.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum), ', ')) AS definition
FROM rels r JOIN pg_foreign_table ON ftrelid = r.oid JOIN pg_foreign_server s ON s.oid = ftserver JOIN grants USING (address) ORDER BY r.oid

-- A default waits for Current, because rows that are older than their column must not get a later default.
SELECT '2604/' || d.oid AS address, address AS owner, 'default' AS kind, name, true AS inline, true AS implied, 2 AS phase, 2 AS dropphase,
	pg_get_expr(adbin, adrelid) AS definition, ARRAY[pg_get_expr(adbin, adrelid)] AS expressions,
	format('%s SET DEFAULT %s', head, pg_get_expr(adbin, adrelid)) AS create, true AS overwrites, head || ' DROP DEFAULT' AS drop
FROM cols JOIN pg_attrdef d ON adrelid = attrelid AND adnum = attnum WHERE attgenerated = '' ORDER BY attrelid, attnum

SELECT address AS owner, 'not null' AS kind, name, true AS implied, CASE WHEN NOT convalidated THEN 'NOT VALID' END AS definition,
	convalidated IS NOT FALSE AS inline, CASE WHEN NOT convalidated THEN 3 ELSE 2 END AS phase, NOT convalidated AS disturbs,
	CASE WHEN conislocal THEN quote_ident(conname) END AS ident, quoted AS from, format('ALTER TABLE %s ALTER %s DROP NOT NULL', quoted, ident) AS drop,
	CASE WHEN NOT convalidated THEN format('ALTER TABLE %s ADD CONSTRAINT %I NOT NULL %s NOT VALID', quoted, conname, ident)
		ELSE format('ALTER TABLE %s ALTER %s SET NOT NULL', quoted, ident) END AS create
FROM cols LEFT JOIN pg_constraint ON contype = 'n' AND conrelid = attrelid AND conkey[1] = attnum WHERE attnotnull ORDER BY attrelid, attnum

-- The sink cannot update a column that is generated always.
SELECT '1259/' || objid AS address, address AS owner, 'identity' AS kind, name, true AS implied, objid::regclass::text AS relation,
	CASE attidentity WHEN 'a' THEN 3 ELSE 2 END AS phase, definition, format('ALTER TABLE %s ALTER %s ADD %s', quoted, ident, definition) AS create,
	format('ALTER TABLE %s ALTER %s DROP IDENTITY IF EXISTS', quoted, ident) AS drop
FROM (SELECT cols.*, objid, format('GENERATED %s AS IDENTITY (SEQUENCE NAME %s %s)', CASE attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END,
		objid::regclass, options) AS definition
	FROM cols JOIN pg_depend ON classid = 1259 AND refclassid = 1259 AND refobjid = attrelid AND refobjsubid = attnum AND deptype = 'i'
	JOIN counters ON seqrelid = objid WHERE attidentity <> '') i ORDER BY objid

SELECT s.address AS owner, ARRAY[c.address] AS needs, 'sequence owner' AS kind, s.name, true AS implied, c.name AS definition, true AS overwrites,
	format('ALTER SEQUENCE %s OWNED BY %s.%s', s.quoted, c.quoted, ident) AS create, format('ALTER SEQUENCE IF EXISTS %s OWNED BY NONE', s.quoted) AS drop
FROM rels s JOIN pg_depend ON classid = 1259 AND objid = s.oid AND refclassid = 1259 AND deptype = 'a'
JOIN cols c ON attrelid = refobjid AND attnum = refobjsubid WHERE s.relkind = 'S' ORDER BY s.oid

-- The server keeps options of its own for a column, such as pg_attver, which differ in each database.
SELECT address AS owner, o.kind, name, true AS inline, setting AS definition,
	format('%s SET %s', head, setting) AS create, format('%s %s', head, reset) AS drop
FROM cols JOIN pg_type t ON t.oid = atttypid CROSS JOIN LATERAL (VALUES
	('column storage', 'STORAGE ' || ('{"p": "PLAIN", "e": "EXTERNAL", "m": "MAIN", "x": "EXTENDED"}'::jsonb ->> nullif(attstorage, typstorage)::text),
		'SET STORAGE ' || ('{"p": "PLAIN", "e": "EXTERNAL", "m": "MAIN", "x": "EXTENDED"}'::jsonb ->> typstorage::text)),
	('column compression', @14{CASE attcompression WHEN 'p' THEN 'COMPRESSION pglz' WHEN 'l' THEN 'COMPRESSION lz4' END}{NULL}, 'SET COMPRESSION DEFAULT'),
	('column statistics', 'STATISTICS ' || nullif(attstattarget, -1), 'SET STATISTICS -1'),
	('column options', (SELECT '(' || string_agg(item, ', ') || ')' FROM unnest(attoptions) item WHERE item !~ '^pg_'),
		'RESET (n_distinct, n_distinct_inherited)')) o(kind, setting, reset)
WHERE (attstorage <> typstorage OR attstattarget >= 0 OR attoptions IS NOT NULL OR @14{attcompression <> ''}{false}) AND setting IS NOT NULL

SELECT address AS owner, o.kind, name, true AS inline, true AS implied, phase, setting AS definition, true AS overwrites,
	CASE WHEN kind = 'domain default' THEN ARRAY[pg_get_expr(typdefaultbin, 0)] END AS expressions,
	format('ALTER DOMAIN %s SET %s', quoted, setting) AS create, format('ALTER DOMAIN %s DROP %s', quoted, reset) AS drop
FROM types CROSS JOIN LATERAL (VALUES ('domain default', 0, 'DEFAULT ' || pg_get_expr(typdefaultbin, 0), 'DEFAULT'),
	('domain not null', 2, CASE WHEN typnotnull THEN 'NOT NULL' END, 'NOT NULL')) o(kind, phase, setting, reset)
WHERE typtype = 'd' AND setting IS NOT NULL

SELECT k.tableoid || '/' || k.oid AS address, o.address AS owner, 'check' AS kind, o.name || '.' || conname AS name, source AS from,
	pg_get_constraintdef(k.oid) AS definition, ARRAY[pg_get_expr(conbin, conrelid)] AS expressions, convalidated AS inline,
	CASE WHEN convalidated THEN 2 ELSE 3 END AS phase, NOT convalidated AS disturbs,
	format('ALTER %s ADD CONSTRAINT %I %s', what, conname, pg_get_constraintdef(k.oid)) AS create,
	format('ALTER %s DROP CONSTRAINT IF EXISTS %I', what, conname) AS drop
FROM pg_constraint k JOIN (SELECT oid, address, name, 'TABLE ' || quoted, quoted FROM rels WHERE relkind IN ('r', 'p')
	UNION ALL SELECT oid, address, name, 'DOMAIN ' || quoted, format('(SELECT NULL::%s AS value) d', format_type(typbasetype, typtypmod)) FROM types
	) o(id, address, name, what, source) ON o.address = CASE conrelid WHEN 0 THEN '1247/' || contypid ELSE '1259/' || conrelid END
WHERE contype = 'c' AND conislocal ORDER BY k.oid

SELECT c.address AS owner, ARRAY[p.address] AS needs, 'partition' AS kind, c.name,
	p.quoted || ' ' || pg_get_expr(c.relpartbound, c.oid) AS definition,
	format('ALTER TABLE %s ATTACH PARTITION %s %s', p.quoted, c.quoted, pg_get_expr(c.relpartbound, c.oid)) AS create,
	format('ALTER TABLE %s DETACH PARTITION %s', p.quoted, c.quoted) AS drop
FROM pg_inherits JOIN rels c ON c.oid = inhrelid JOIN rels p ON p.oid = inhparent WHERE c.relispartition ORDER BY c.oid

SELECT c.address AS owner, ARRAY[p.address] AS needs, 'inheritance' AS kind, c.name || ' from ' || p.name AS name, true AS inline, 2 AS phase,
	format('ALTER TABLE %s INHERIT %s', c.quoted, p.quoted) AS create, format('ALTER TABLE %s NO INHERIT %s', c.quoted, p.quoted) AS drop
FROM pg_inherits JOIN rels c ON c.oid = inhrelid JOIN rels p ON p.oid = inhparent WHERE NOT c.relispartition ORDER BY c.oid, inhseqno

-- An index of a partition is dropped with that of its parent.
SELECT '2606/' || conoid AS address, rel AS owner, name, ident, relation, key, parent, quoted AS from, 2 AS phase,
	CASE contype WHEN 'p' THEN 'primary key' WHEN 'u' THEN 'unique constraint' ELSE 'exclusion constraint' END AS kind,
	pg_get_constraintdef(conoid) AS definition, array_remove(ARRAY[pg_get_expr(indpred, indrelid)], NULL) AS expressions,
	format('ALTER TABLE ONLY %s ADD CONSTRAINT %s %s', quoted, ident, pg_get_constraintdef(conoid)) AS create,
	CASE WHEN parent IS NULL THEN format('ALTER TABLE IF EXISTS %s DROP CONSTRAINT IF EXISTS %s', quoted, ident) END AS drop
FROM indexes WHERE conoid IS NOT NULL ORDER BY indexrelid

SELECT address, CASE relkind WHEN 'v' THEN 'view' ELSE 'materialized view' END AS kind, name, quoted AS relation, signature, grants,
	concat_ws(' ', options, array_to_string(signature, ', '), 'EXISTS (' || query || ')') AS definition, ARRAY['EXISTS (' || query || ')'] AS expressions,
	CASE relkind WHEN 'v' THEN format('CREATE OR REPLACE VIEW %s%s AS %s', quoted, ' WITH (' || options || ')', query) END AS alter,
	format('DROP %sVIEW IF EXISTS %s', CASE relkind WHEN 'm' THEN 'MATERIALIZED ' END, quoted) AS drop, relkind = 'm' AND relispopulated AS populated
FROM (SELECT address, name, quoted, oid, relkind, relispopulated, rtrim(pg_get_viewdef(oid), ';') AS query,
		(SELECT string_agg(format('%I=%L', option_name, option_value), ', ' ORDER BY option_name = 'check_option') FROM pg_options_to_table(reloptions)) AS options,
		ARRAY(SELECT concat_ws(' ', attname, format_type(atttypid, atttypmod), attcollation::regcollation)
			FROM pg_attribute WHERE attrelid = r.oid AND attnum > 0 ORDER BY attnum) AS signature
	FROM rels r WHERE relkind IN ('v', 'm')) v JOIN grants USING (address) ORDER BY oid

SELECT '1259/' || indexrelid AS address, rel AS owner, 'index' AS kind, name, ident, relation, key, parent, quoted AS from,
	CASE WHEN indisunique THEN 2 ELSE 1 END AS phase, pg_get_indexdef(indexrelid) AS create,
	replace(pg_get_indexdef(indexrelid), 'INDEX ' || ident || ' ON ', 'INDEX ON ') AS definition,
	array_remove(pg_get_expr(indpred, indrelid) || ARRAY(SELECT pg_get_indexdef(indexrelid, n, false) FROM generate_series(1, indnkeyatts) n
		WHERE indkey[n - 1] = 0), NULL) AS expressions,
	CASE WHEN parent IS NULL THEN 'DROP INDEX IF EXISTS ' || relation END AS drop
FROM indexes WHERE conoid IS NULL ORDER BY indexrelid

SELECT '1259/' || indexrelid AS owner, o.kind, name, setting AS create, setting AS definition, reset AS drop,
	CASE WHEN kind = 'index partition' THEN ARRAY['1259/' || inhparent] END AS needs
FROM indexes CROSS JOIN LATERAL (VALUES
	('index partition', 'ALTER INDEX ' || parent || ' ATTACH PARTITION ' || relation, NULL),
	('index options', CASE WHEN contype IN ('p', 'u') THEN 'ALTER INDEX ' || relation || ' SET (' || array_to_string(reloptions, ', ') || ')' END,
		format('ALTER INDEX IF EXISTS %s RESET (fillfactor, deduplicate_items)', relation)),
	('clustering', CASE WHEN indisclustered THEN format('ALTER TABLE %s CLUSTER ON %s', quoted, ident) END,
		format('ALTER TABLE %s SET WITHOUT CLUSTER', quoted))) o(kind, setting, reset)
WHERE setting IS NOT NULL ORDER BY indexrelid

SELECT address AS owner, o.kind, name, inline, phase, setting AS definition, format('ALTER TABLE ONLY %s %s', quoted, setting) AS create,
	format('ALTER TABLE ONLY %s %s', quoted, reset) AS drop, CASE WHEN kind = 'replica identity' THEN identity END AS needs
FROM (SELECT r.*, (SELECT ARRAY['1259/' || indexrelid] FROM pg_index WHERE indrelid = r.oid AND indisreplident) AS identity,
	reloptions || ARRAY(SELECT 'toast.' || unnest(t.reloptions) FROM pg_class t WHERE t.oid = r.reltoastrelid) AS options FROM rels r) r
CROSS JOIN LATERAL (VALUES
	('table options', true, 0, 'SET (' || (SELECT string_agg(format('%s=%L', option_name, option_value), ', ') FROM pg_options_to_table(options)) || ')',
		'RESET (' || (SELECT string_agg(option_name, ', ') FROM pg_options_to_table(options)) || ')'),
	('unlogged', true, 0, CASE relpersistence WHEN 'u' THEN 'SET UNLOGGED' END, 'SET LOGGED'),
	('replica identity', relreplident <> 'i', 0, 'REPLICA IDENTITY ' || CASE relreplident WHEN 'f' THEN 'FULL' WHEN 'n' THEN 'NOTHING'
		WHEN 'i' THEN 'USING INDEX ' || (SELECT quote_ident(c.relname) FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indrelid = r.oid AND indisreplident) END,
		'REPLICA IDENTITY DEFAULT'),
	('forced row security', true, 3, CASE WHEN relforcerowsecurity THEN 'FORCE ROW LEVEL SECURITY' END, 'NO FORCE ROW LEVEL SECURITY'),
	('row security', false, 3, CASE WHEN relrowsecurity THEN 'ENABLE ROW LEVEL SECURITY' END, 'DISABLE ROW LEVEL SECURITY')) o(kind, inline, phase, setting, reset)
WHERE relkind IN ('r', 'p') AND setting IS NOT NULL ORDER BY oid

SELECT s.tableoid || '/' || s.oid AS address, r.address AS owner, 'statistics' AS kind, n.nspname || '.' || stxname AS name,
	concat_ws(' ', pg_get_statisticsobjdef(s.oid), nullif(stxstattarget, -1)) AS definition, format('DROP STATISTICS IF EXISTS %I.%I', n.nspname, stxname) AS drop
FROM pg_statistic_ext s JOIN rels r ON r.oid = stxrelid JOIN spaces n ON n.oid = stxnamespace ORDER BY s.oid

SELECT p.tableoid || '/' || p.oid AS address, address AS owner, 'policy' AS kind, name || '.' || polname AS name, quoted AS from, roles,
	concat_ws(' ', polcmd, polpermissive, roles, 'USING ' || pg_get_expr(polqual, polrelid), 'CHECK ' || pg_get_expr(polwithcheck, polrelid)) AS definition,
	array_remove(ARRAY[pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid)], NULL) AS expressions,
	format('DROP POLICY IF EXISTS %I ON %s', polname, quoted) AS drop
FROM (SELECT tableoid, *, ARRAY(SELECT rolname FROM pg_roles WHERE oid = ANY (polroles) ORDER BY 1) AS roles FROM pg_policy) p
JOIN rels r ON r.oid = polrelid ORDER BY p.oid

SELECT k.tableoid || '/' || k.oid AS address, address AS owner, 'foreign key' AS kind, name || '.' || conname AS name, 3 AS phase, true AS acts,
	pg_get_constraintdef(k.oid) AS definition, format('ALTER TABLE %s ADD CONSTRAINT %I %s', quoted, conname, pg_get_constraintdef(k.oid)) AS create,
	format('ALTER TABLE IF EXISTS %s DROP CONSTRAINT IF EXISTS %I', quoted, conname) AS drop
FROM pg_constraint k JOIN rels r ON r.oid = conrelid WHERE contype = 'f' AND conparentid = 0 ORDER BY k.oid

SELECT class || '/' || id AS address, address AS owner, kind, name || '.' || o.own AS name, 3 AS phase, relkind <> 'v' AS acts,
	statement || state AS definition, statement || state AS create, format('DROP %s IF EXISTS %I ON %s', upper(kind), o.own, quoted) AS drop,
	array_remove(ARRAY[substring(statement FROM ' FOR EACH \w+ WHEN \((.*)\) EXECUTE FUNCTION ')], NULL) AS expressions,
	format('%1$s AS old, %1$s AS new', quoted) AS from
FROM (SELECT tableoid, oid, 'trigger', tgrelid, tgname, pg_get_triggerdef(oid), tgenabled FROM pg_trigger WHERE NOT tgisinternal AND tgparentid = 0
	UNION ALL SELECT tableoid, oid, 'rule', ev_class, rulename, rtrim(pg_get_ruledef(oid), ';'), ev_enabled FROM pg_rewrite WHERE rulename <> '_RETURN'
	) o(class, id, kind, rel, own, statement, enabled) JOIN rels r ON r.oid = rel
CROSS JOIN LATERAL coalesce(format('; ALTER TABLE %s ', quoted) || ('{"D": "DISABLE", "A": "ENABLE ALWAYS", "R": "ENABLE REPLICA"}'::jsonb ->> enabled::text)
	|| format(' %s %I', upper(kind), o.own), '') state ORDER BY id

-- The trigger of a partition comes from that of its parent, but can be switched by itself.
SELECT '2620/' || t.oid AS address, address AS owner, 'trigger state' AS kind, name || '.' || t.tgname AS name, 3 AS phase, true AS implied,
	ARRAY(SELECT '2620/' || oid FROM pg_trigger WHERE tgname = t.tgname AND tgrelid IN (SELECT pg_partition_ancestors(p.tgrelid))) AS needs,
	t.tgenabled AS definition, format('ALTER TABLE %s %s TRIGGER %I', quoted, states ->> t.tgenabled::text, t.tgname) AS create,
	format('ALTER TABLE %s %s TRIGGER %I', quoted, states ->> p.tgenabled::text, t.tgname) AS drop
FROM pg_trigger t JOIN pg_trigger p ON p.oid = t.tgparentid JOIN rels r ON r.oid = t.tgrelid
CROSS JOIN CAST('{"O": "ENABLE", "D": "DISABLE", "A": "ENABLE ALWAYS", "R": "ENABLE REPLICA"}' AS jsonb) states
WHERE t.tgenabled <> p.tgenabled AND t.tgconstrrelid = 0 ORDER BY t.oid

-- A constraint acts through triggers, which DISABLE TRIGGER ALL switches too. Their names have OIDs, so they are found by their functions,
-- among the constraints that stem from the one that the user has declared.
SELECT r.address AS owner, ARRAY['2606/' || k.oid] AS needs, 'constraint state' AS kind, 3 AS phase, 3 AS dropphase, true AS implied, true AS overwrites,
	format('%s.%s of %s (%s)', r.name, conname, declared.name, proname) AS name, tgenabled AS definition,
	'DO ' || quote_literal(format(switch, '{"D": "DISABLE", "A": "ENABLE ALWAYS", "R": "ENABLE REPLICA"}'::jsonb ->> tgenabled::text, r.quoted, declared.quoted, conname, proname)) AS create,
	'DO ' || quote_literal(format(switch, 'ENABLE', r.quoted, declared.quoted, conname, proname)) AS drop
FROM (WITH RECURSIVE up AS (
		SELECT DISTINCT tgrelid, tgfoid, tgenabled, tgconstraint AS id FROM pg_trigger WHERE tgisinternal AND tgenabled <> 'O'
		UNION SELECT tgrelid, tgfoid, tgenabled, conparentid FROM up JOIN pg_constraint ON oid = id) SELECT * FROM up) t
JOIN pg_constraint k ON k.oid = id AND conparentid = 0 AND contype <> 't' JOIN rels r ON r.oid = tgrelid JOIN rels declared ON declared.oid = conrelid
JOIN pg_proc p ON p.oid = tgfoid CROSS JOIN CAST($$DECLARE t record; BEGIN FOR t IN WITH RECURSIVE down AS (
		SELECT oid FROM pg_constraint WHERE conrelid = to_regclass(%3$L) AND conname = %4$L UNION SELECT k.oid FROM pg_constraint k JOIN down ON conparentid = down.oid)
	SELECT tgname FROM pg_trigger JOIN down ON down.oid = tgconstraint JOIN pg_proc p ON p.oid = tgfoid WHERE tgrelid = to_regclass(%2$L) AND proname = %5$L
	LOOP EXECUTE format('ALTER TABLE ONLY %%s %1$s TRIGGER %%I', %2$L, t.tgname); END LOOP; END$$ AS text) switch ORDER BY k.oid, r.oid, proname

SELECT tableoid || '/' || oid AS address, 'event trigger' AS kind, evtname AS name, 3 AS phase, true AS privileged,
	concat_ws(' ', evtevent, evtfoid::regproc, evtenabled, evttags) AS definition, format('DROP EVENT TRIGGER IF EXISTS %I', evtname) AS drop,
	format('CREATE EVENT TRIGGER %1$I ON %s%s EXECUTE FUNCTION %s(); ALTER EVENT TRIGGER %1$I %5$s', evtname, evtevent,
		(SELECT ' WHEN TAG IN (' || string_agg(quote_literal(tag), ', ') || ')' FROM unnest(evttags) tag), evtfoid::regproc,
		'{"O": "ENABLE", "D": "DISABLE", "A": "ENABLE ALWAYS", "R": "ENABLE REPLICA"}'::jsonb ->> evtenabled::text) AS create
FROM pg_event_trigger WHERE (tableoid::bigint, oid) NOT IN (SELECT * FROM members) ORDER BY oid

SELECT concat_ws('/', classoid, objoid, nullif(objsubid, 0)) AS owner, 'comment' AS kind, 'on ' || type || ' ' || replace(replace(identity, '"pg_catalog"."json"', 'json'), '"', '') AS name,
	true AS overwrites, description AS definition, format('COMMENT ON %s IS %L', what, description) AS create, format('COMMENT ON %s IS NULL', what) AS drop
FROM (SELECT *, CASE WHEN objsubid > 0 THEN 'COLUMN ' || identity
		WHEN type = 'domain constraint' THEN (SELECT format('CONSTRAINT %I ON DOMAIN %s', conname, contypid::regtype) FROM pg_constraint WHERE oid = objoid)
		WHEN type = 'table constraint' THEN 'CONSTRAINT ' || identity WHEN type = 'statistics object' THEN 'STATISTICS ' || identity
		WHEN classoid = 1255 THEN 'ROUTINE ' || identity ELSE upper(replace(type, '-', ' ')) || ' ' || identity END AS what
	FROM (SELECT * FROM pg_description WHERE (objoid >= 16384 OR classoid = 2615) AND classoid NOT IN (2613, 3079)) d
	CROSS JOIN pg_identify_object(classoid, objoid, objsubid)) c ORDER BY objoid, objsubid
