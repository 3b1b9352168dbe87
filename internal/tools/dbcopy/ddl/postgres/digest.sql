-- A row of a catalog gets another xmin when it is changed. That of a relation also does when it is truncated or refreshed, so its values
-- are used. Temporary objects are left out.
WITH spaces AS (SELECT oid FROM pg_namespace WHERE nspname ~ '^pg_(temp|toast)'),
rels AS MATERIALIZED (SELECT * FROM pg_class WHERE oid >= 16384 AND relnamespace NOT IN (SELECT * FROM spaces))
SELECT count(*) || ' ' || sum(hashtextextended(item, 0)) FROM (
	SELECT concat_ws(' ', oid, relname, relnamespace, relkind, relpersistence, reloptions, relrowsecurity, relforcerowsecurity, relreplident, relpartbound) FROM rels
	UNION ALL SELECT xmin::text FROM pg_attribute WHERE attnum > 0 AND attrelid IN (SELECT oid FROM rels WHERE relkind NOT IN ('i', 'I'))
	UNION ALL SELECT concat_ws(' ', indexrelid, indisvalid, indisclustered, indisreplident) FROM pg_index WHERE indrelid IN (SELECT oid FROM rels)
	UNION ALL SELECT xmin::text FROM pg_attrdef WHERE adrelid IN (SELECT oid FROM rels)
	UNION ALL SELECT xmin::text FROM pg_trigger WHERE tgrelid IN (SELECT oid FROM rels)
	UNION ALL SELECT xmin::text FROM pg_rewrite WHERE ev_class IN (SELECT oid FROM rels)
	UNION ALL SELECT xmin::text FROM pg_sequence WHERE seqrelid IN (SELECT oid FROM rels)
	UNION ALL SELECT xmin::text FROM pg_inherits WHERE inhrelid IN (SELECT oid FROM rels)
	UNION ALL SELECT concat_ws(' ', objid, refobjid, refobjsubid) FROM pg_depend WHERE classid = 1259 AND objid IN (SELECT oid FROM rels WHERE relkind = 'S')
	UNION ALL SELECT xmin::text FROM pg_constraint WHERE connamespace NOT IN (SELECT * FROM spaces)
	UNION ALL SELECT xmin::text FROM pg_type WHERE oid >= 16384 AND typnamespace NOT IN (SELECT * FROM spaces)
	UNION ALL SELECT xmin::text FROM pg_proc WHERE oid >= 16384 AND pronamespace NOT IN (SELECT * FROM spaces)
	UNION ALL SELECT xmin::text FROM pg_namespace WHERE oid NOT IN (SELECT * FROM spaces)
	UNION ALL SELECT xmin::text FROM pg_description WHERE objoid >= 16384 AND classoid <> 2613
	UNION ALL SELECT xmin::text FROM pg_db_role_setting WHERE setdatabase = (SELECT oid FROM pg_database WHERE datname = current_database())
	UNION ALL SELECT xmin::text FROM pg_enum
	UNION ALL SELECT xmin::text FROM pg_policy
	UNION ALL SELECT xmin::text FROM pg_statistic_ext
	UNION ALL SELECT xmin::text FROM pg_extension
	UNION ALL SELECT xmin::text FROM pg_event_trigger
	UNION ALL SELECT xmin::text FROM pg_collation WHERE oid >= 16384
	UNION ALL SELECT xmin::text FROM pg_operator WHERE oid >= 16384
	UNION ALL SELECT xmin::text FROM pg_opclass WHERE oid >= 16384
	UNION ALL SELECT xmin::text FROM pg_cast WHERE oid >= 16384
	UNION ALL SELECT xmin::text FROM pg_ts_dict WHERE oid >= 16384
	UNION ALL SELECT xmin::text FROM pg_ts_config_map WHERE mapcfg >= 16384
	UNION ALL SELECT xmin::text FROM pg_foreign_server
	UNION ALL SELECT xmin::text FROM pg_foreign_table
	UNION ALL SELECT concat_ws(' ', umid, umoptions) FROM pg_user_mappings
) items(item)
