-- The roles of a server, and the objects of a database that have an owner, as the Go type rights. Schemas are first, and columns last.
WITH members AS (SELECT classid::bigint, objid FROM pg_depend WHERE deptype IN ('e', 'i') AND objsubid = 0 AND objid >= 16384),
spaces AS (SELECT oid, nspname, nspowner, nspacl, 'SCHEMA ' || quote_ident(nspname) AS what FROM pg_namespace
	WHERE nspname !~ '^pg_' AND nspname <> 'information_schema'),
rels AS (
	SELECT c.*, n.what AS schema, CASE relkind WHEN 'S' THEN 'SEQUENCE ' ELSE 'TABLE ' END || c.oid::regclass AS what
	FROM pg_class c JOIN spaces n ON n.oid = relnamespace WHERE relkind IN ('r', 'p', 'f', 'v', 'm', 'S')),
owned AS MATERIALIZED (
	SELECT 0 AS rank, '2615/' || oid AS address, what, '' AS column, '' AS schema, nspowner AS owner, coalesce(nspacl, acldefault('n', nspowner)) AS acl,
		false AS lends, false AS secured, false AS forced FROM spaces
	UNION ALL SELECT 1 + (relkind = 'S')::int, '1259/' || oid, what, '', schema, relowner,
		coalesce(relacl, acldefault(CASE relkind WHEN 'S' THEN 's' ELSE 'r' END::"char", relowner)),
		relkind IN ('v', 'm') AND NOT EXISTS (SELECT FROM pg_options_to_table(reloptions) WHERE CASE option_name WHEN 'security_invoker' THEN option_value::bool END),
		relrowsecurity, relforcerowsecurity FROM rels
	UNION ALL SELECT 3, '1255/' || p.oid, 'ROUTINE ' || p.oid::regprocedure, '', what, proowner, coalesce(proacl, acldefault('f', proowner)), prosecdef, false, false
	FROM pg_proc p JOIN spaces n ON n.oid = pronamespace WHERE (1255, p.oid) NOT IN (SELECT * FROM members)
	UNION ALL SELECT 4, '1247/' || t.oid, 'TYPE ' || t.oid::regtype, '', what, typowner, coalesce(typacl, acldefault('T', typowner)), false, false, false
	FROM pg_type t JOIN spaces n ON n.oid = typnamespace WHERE typisdefined AND (1247, t.oid) NOT IN (SELECT * FROM members)
	UNION ALL SELECT 5, '1259/' || r.oid || '/' || attnum, what, quote_ident(attname), schema, relowner, attacl, false, false, false
	FROM pg_attribute JOIN rels r ON r.oid = attrelid WHERE attacl IS NOT NULL AND attnum > 0 AND NOT attisdropped),
groups AS (SELECT oid, rolname FROM pg_roles WHERE oid IN (SELECT roleid FROM pg_auth_members) OR rolname = 'pg_database_owner'),
db AS (SELECT oid, datname, datdba, datacl FROM pg_database WHERE datname = current_database()),
version AS (SELECT CASE WHEN current_setting('server_version_num')::int >= 160000 THEN 'SET' ELSE 'MEMBER' END AS may_set),
policies AS (SELECT '1259/' || polrelid AS address, array_agg(DISTINCT rolname) AS roles FROM pg_policy JOIN pg_roles r ON r.oid = ANY (polroles) GROUP BY 1),
defaults AS (
	SELECT defaclrole AS owner, coalesce(n.what, '') AS schema, defaclacl AS acl, CASE defaclobjtype WHEN 'r' THEN 'TABLES' WHEN 'S' THEN 'SEQUENCES'
		WHEN 'f' THEN 'FUNCTIONS' WHEN 'T' THEN 'TYPES' WHEN 'n' THEN 'SCHEMAS' WHEN 'L' THEN 'LARGE OBJECTS' END AS what
	FROM pg_default_acl LEFT JOIN spaces n ON n.oid = defaclnamespace WHERE defaclnamespace = 0 OR n.oid IS NOT NULL)
SELECT json_build_object('user', current_user,
	'database', (SELECT json_build_object('what', 'DATABASE ' || quote_ident(datname), 'owner', pg_get_userbyid(datdba), 'grants', (
			SELECT json_agg(json_build_object('role', CASE grantee WHEN 0 THEN '' ELSE pg_get_userbyid(grantee) END, 'privilege', privilege_type,
				'passes', is_grantable)) FROM aclexplode(nullif(coalesce(datacl, acldefault('d', datdba)), '{}')))) FROM db),
	'roles', (SELECT json_object_agg(rolname, json_build_object('super', rolsuper, 'login', rolcanlogin, 'bypasses', rolsuper OR rolbypassrls,
		'givable', pg_has_role(r.oid, 'USAGE') AND pg_has_role(r.oid, may_set),
		'starts', (SELECT option_value FROM db, pg_db_role_setting, pg_options_to_table(setconfig)
			WHERE setrole = r.oid AND setdatabase IN (0, db.oid) AND option_name = 'role' ORDER BY setdatabase DESC LIMIT 1),
		'groups', CASE WHEN NOT rolsuper THEN ARRAY(SELECT g.rolname FROM groups g WHERE pg_has_role(r.oid, g.oid, 'USAGE')) END,
		'becomes', CASE WHEN NOT rolsuper THEN ARRAY(SELECT g.rolname FROM groups g WHERE pg_has_role(r.oid, g.oid, may_set)) END))
		FROM pg_roles r, version),
	'defaults', (SELECT json_agg(json_build_object('what', what, 'schema', schema, 'owner', pg_get_userbyid(owner), 'grants', (
			SELECT json_agg(json_build_object('role', CASE grantee WHEN 0 THEN '' ELSE pg_get_userbyid(grantee) END, 'privilege', privilege_type,
				'passes', is_grantable)) FROM aclexplode(nullif(acl, '{}')) WHERE grantee <> owner)) ORDER BY owner, schema, what) FROM defaults),
	'objects', (SELECT json_agg(json_build_object('address', address, 'what', what, 'column', o.column, 'schema', schema, 'owner', pg_get_userbyid(owner),
		'lends', lends, 'secured', secured, 'forced', forced, 'policies', CASE WHEN secured THEN p.roles END, 'grants', (
			SELECT json_agg(json_build_object('role', CASE grantee WHEN 0 THEN '' ELSE pg_get_userbyid(grantee) END, 'privilege', privilege_type,
				'passes', is_grantable)) FROM aclexplode(nullif(acl, '{}')))) ORDER BY rank, what) FROM owned o LEFT JOIN policies p USING (address)))
