package dbcopy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"

	"github.com/weirstream/weir/conformance/rig"
)

// otherMySQL returns a server of the test's own.
func otherMySQL(t *testing.T, settings ...string) *rig.Server {
	t.Helper()
	server := rig.BinlogServer(settings...)
	t.Cleanup(func() { _ = server.Stop() })
	return server
}

func TestMySQLFinishNamesWhatTheServerLacks(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, otherMySQL(t))
	other := create(t, mysql)
	other.run("CREATE TABLE rates (n int PRIMARY KEY)")
	source.run("CREATE TABLE t (id int PRIMARY KEY, v text, FULLTEXT (v))", "CREATE EVENT tidy ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM t")
	if blocked := compareMySQL(t, source.URL, target.URL, sqldb.Selection{}).choose(ddl.Cutover).Blocked; blocked != nil {
		t.Fatal(blocked)
	}
	isolation := map[bool]string{false: "tx_isolation", true: "transaction_isolation"}[rig.IsMySQL()]
	target.run("SET GLOBAL sql_mode = 'ANSI', GLOBAL time_zone = '+09:00', GLOBAL auto_increment_increment = 2, GLOBAL explicit_defaults_for_timestamp = OFF",
		"SET GLOBAL "+isolation+" = 'READ-COMMITTED', GLOBAL group_concat_max_len = 10, GLOBAL max_sp_recursion_depth = 9, GLOBAL innodb_ft_enable_stopword = OFF",
		"SET GLOBAL event_scheduler = "+map[bool]string{false: "ON", true: "OFF"}[rig.IsMySQL()])
	source.run("CREATE TABLE priced (n int PRIMARY KEY, CONSTRAINT rated FOREIGN KEY (n) REFERENCES "+other.name()+".rates (n))",
		"CREATE TRIGGER noted AFTER INSERT ON t FOR EACH ROW INSERT INTO "+other.name()+".rates VALUES (NEW.id)")
	c.Run()
	refusal := c.Do("finish")
	says(t, refusal, 1, "setting sql_mode", "setting time_zone", "setting auto_increment_increment", "setting explicit_defaults_for_timestamp",
		"setting transaction_isolation", "setting group_concat_max_len", "setting innodb_ft_enable_stopword", "setting event_scheduler",
		"priced.rated: it uses the database "+other.name(), "noted: it uses the database "+other.name())
	for line := range strings.Lines(refusal.Err) {
		if _, statement, found := strings.Cut(line, "Run there: "); found && !strings.Contains(line, "sql_mode") {
			target.run(statement)
		}
	}
	createNamed(t, target.Server, other.name()).run("CREATE TABLE rates (n int PRIMARY KEY)")
	says(t, c.Do("finish", "--accept", "sql_mode"), 0, "accepted: setting sql_mode")
	target.run("INSERT INTO t (id) VALUES (1)", "INSERT INTO priced VALUES (1)")
}

func TestMySQLNamesThatFoldAreObstacles(t *testing.T) {
	t.Parallel()
	if rig.IsMySQL() {
		t.Skip("it takes the setting only for new files")
	}
	folding, exact := create(t, otherMySQL(t, "--lower-case-table-names=1")), create(t, mysql)
	names := func(source, target database) bool {
		return slices.ContainsFunc(compareMySQL(t, source.URL, target.URL, sqldb.Selection{}).choose(ddl.Cutover).Blocked,
			func(d ddl.Difference) bool { return d.Name == "lower_case_table_names" })
	}
	exact.run("CREATE TABLE Users (id int PRIMARY KEY)", "CREATE TABLE Pages (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES Users (id))",
		"CREATE VIEW Everyone AS SELECT id FROM Users", "CREATE TRIGGER Noted AFTER INSERT ON Users FOR EACH ROW INSERT INTO Pages VALUES (NEW.id)")
	compareMySQL(t, exact.URL, folding.URL, sqldb.Selection{}).complete()
	if !names(folding, exact) {
		t.Error("the target would not find USERS")
	}
	if exact.run("CREATE TABLE USERS (id int PRIMARY KEY)"); !names(exact, folding) {
		t.Error("the target would take two tables for one")
	}
}

func TestMySQLCountersMoveBack(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, mysql)
	tables := map[string]string{"plain": "", "cut": "", "old": "ENGINE=MyISAM", "parted": "PARTITION BY HASH (id) PARTITIONS 2"}
	for name, options := range tables {
		source.run("CREATE TABLE "+name+" (id int AUTO_INCREMENT PRIMARY KEY) "+options, "INSERT INTO "+name+" VALUES (1), (900)")
	}
	source.run("/*M! CREATE SEQUENCE up START 100 NOCACHE */", "/*M! CREATE SEQUENCE down START -100 INCREMENT -1 NOCACHE */")
	for _, d := range []database{source, target} {
		d.run("/*M! CREATE SEQUENCE cached CACHE 3 */", "/*M! DO nextval(cached) */")
	}
	c.Run()
	for name := range tables {
		target.await("SELECT count(*) FROM "+name, "2")
		source.run("DELETE FROM "+name+" WHERE id = 900", "ALTER TABLE "+name+" AUTO_INCREMENT = 7")
	}
	source.run("TRUNCATE cut", "/*M! ALTER SEQUENCE up RESTART WITH 5 */", "/*M! ALTER SEQUENCE down RESTART WITH -5 */", "/*M! DO nextval(cached), nextval(cached) */")
	c.Must("finish")
	for name := range tables {
		source.run("INSERT INTO " + name + " () VALUES ()")
		target.run("INSERT INTO " + name + " () VALUES ()")
		haveAlike(source, target, "SELECT max(id) FROM "+name)
	}
	if !rig.IsMySQL() {
		haveAlike(source, target, "SELECT nextval(up)", "SELECT nextval(down)", "SELECT nextval(cached)")
	}
}

func TestMySQLRemoveRestoresForeignKeys(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, mysql)
	for i, d := range []database{source, target} {
		d.run("CREATE TABLE a (id int PRIMARY KEY)", "CREATE TABLE b (id "+[]string{"bigint", "int"}[i]+" PRIMARY KEY)",
			"CREATE TABLE c (id int PRIMARY KEY, CONSTRAINT changed FOREIGN KEY (id) REFERENCES a (id) "+[]string{"", "ON DELETE CASCADE"}[i]+")",
			"CREATE TABLE d (id "+[]string{"bigint", "int"}[i]+" PRIMARY KEY, CONSTRAINT widened FOREIGN KEY (id) REFERENCES b (id))")
	}
	c.Run()
	target.await(activeObjects, "0")
	c.Must("remove")
	target.has("SELECT concat(constraint_name, ' ', delete_rule = 'CASCADE') FROM information_schema.referential_constraints "+
		"WHERE constraint_schema = database() ORDER BY 1", "changed 1,widened 0")
}

func TestMySQLProgramsOfADumpGetADefiner(t *testing.T) {
	t.Parallel()
	source, target := create(t, mysql), create(t, mysql)
	for i, d := range []database{source, target} {
		definer := []string{"CURRENT_USER", "nobody@nowhere"}[i]
		d.run("CREATE DEFINER = "+definer+" FUNCTION unit() RETURNS int DETERMINISTIC RETURN 1", "CREATE DEFINER = "+definer+" VIEW v AS SELECT 2 AS two")
	}
	compareMySQL(t, source.URL, target.URL, sqldb.Selection{}).complete()
	target.has("SELECT unit() + two FROM v", "3")
}

func TestMySQLColumnsOfANamesakeStay(t *testing.T) {
	t.Parallel()
	source, target := create(t, mysql), create(t, mysql)
	named := strings.NewReplacer("$db", source.name()).Replace
	source.run(named("CREATE TABLE $db (id int PRIMARY KEY, n int, day date)"), named("CREATE VIEW years AS SELECT extract(year FROM $db.day) AS y FROM $db"),
		named("CREATE PROCEDURE bump() INSERT INTO $db VALUES (1, 1, '2020-01-01') ON DUPLICATE KEY UPDATE $db.n = 2"))
	compareMySQL(t, source.URL, target.URL, sqldb.Selection{}).complete()
	target.run("CALL bump()", "CALL bump()")
	target.has(named("SELECT n + y FROM $db, years"), "2022")
}

func TestMySQLNameOfTheDatabaseInAStringIsListed(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, mysql, mysql)
	for _, statement := range []string{
		"CREATE TABLE t (id int PRIMARY KEY)", "CREATE PROCEDURE wipe() BEGIN PREPARE s FROM 'DELETE FROM `$db`.t'; EXECUTE s; END",
		"CREATE PROCEDURE wipe_any(name text) BEGIN SET @s = concat('DELETE FROM ', '$db', '.', name); PREPARE s FROM @s; EXECUTE s; END",
		"CREATE FUNCTION wiping() RETURNS text DETERMINISTIC RETURN 'DELETE FROM $db.t'",
		"CREATE VIEW names AS SELECT table_name FROM information_schema.tables WHERE table_schema = '$db'",
		"CREATE PROCEDURE other() BEGIN PREPARE s FROM 'SELECT 1 AS $db_id, 2 AS my$db'; EXECUTE s; END",
	} {
		source.run(strings.ReplaceAll(statement, "$db", source.name()))
	}
	c.Run()
	const why = ": a string in it has the name of the database"
	says(t, c.Do("finish"), 1, ".wipe"+why, ".wipe_any"+why, ".wiping"+why, ".names"+why)
	target.run("CREATE PROCEDURE wipe() DELETE FROM t")
	says(t, c.Do("finish", "--accept", "wip*", "--accept", "names"), 0)
	target.run("CALL wipe()", "CALL other()")
}

func TestMySQLAssembledNameOfTheDatabaseIsListed(t *testing.T) {
	t.Parallel()
	target := create(t, mysql)
	source := createNamed(t, mysql, target.name()+"_7")
	named := strings.NewReplacer("$db", source.name(), "$stem", target.name()).Replace
	source.run("CREATE TABLE t (id int PRIMARY KEY)", named("CREATE FUNCTION home() RETURNS text DETERMINISTIC RETURN '$db'"),
		named("CREATE FUNCTION greeting() RETURNS text DETERMINISTIC RETURN 'write to $db at help@$db.example'"))
	c := compareMySQL(t, source.URL, target.URL, sqldb.Selection{})
	c.complete() // nothing takes a string for a name
	haveAlike(source, target, "SELECT greeting()")

	source.run("CREATE PROCEDURE run(q text) BEGIN SET @q = q; PREPARE s FROM @q; EXECUTE s; END",
		named("CREATE PROCEDURE wipe_tenant(n int) CALL run(concat('DELETE FROM $stem_', n, '.t'))"),
		named("CREATE EVENT wipe ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO CALL run(concat('DELETE FROM $db.', 't'))"))
	comparison, err := c.Compare(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var listed []string
	for _, d := range comparison.Differences {
		if strings.Contains(d.Obstacle, "a string in it has the name of the database") {
			listed = append(listed, strings.TrimPrefix(d.Name, source.name()+"."))
		}
	}
	if got := strings.Join(slices.Sorted(slices.Values(listed)), " "); got != "greeting home wipe wipe_tenant" {
		t.Errorf("these are listed: %s", got)
	}
}

// The connector reads the rows of a repair with a query, where a document is only text.
func TestMySQLRepairKeepsTheTypesInDocuments(t *testing.T) {
	t.Parallel()
	if !rig.IsMySQL() {
		t.Skip("it needs MYSQLBIN")
	}
	source, target, c := pair(t, mysql, mysql)
	documents := []string{
		"json_object('a', CAST(19.99 AS decimal(8,2)))", "json_object('a', CAST(19.99 AS decimal(10,2)), 'b', date'2026-01-02')",
		"json_object('a', '2026-01-02', 'b', date'2026-01-02')", "CAST(time'-10:00:00' AS json)", "json_object('a', CAST(7 AS decimal))",
		"json_object('a', CAST(7 AS unsigned), 'b', 5000000000)", `'{"a": 4294967295, "b": 4294967296}'`, "json_object('a', CAST(4294967295 AS unsigned), 'b', -1)",
		"json_object('a', json_array(1.5e0, json_object('b', 1.5, 'c', json_array(1.5e0, 1.5)), NULL, 1.5), 'b', timestamp'2026-01-02 03:04:05', 'c', json_object('b', 1.5e0))",
	}
	source.run("CREATE TABLE t (id int PRIMARY KEY, doc json, plain json, at timestamp DEFAULT '2026-01-02')")
	for i, document := range documents {
		source.run(fmt.Sprintf("INSERT INTO t VALUES (%d, %s, '[1.5]', DEFAULT)", i, document))
	}
	source.run("UPDATE t SET doc = json_set(doc, '$.b', at) WHERE id = 0")
	haveTypes := func() {
		t.Helper()
		for path := range strings.FieldsSeq("$ $.a $.b $.a[0] $.a[1].b $.a[1].c[0] $.a[1].c[1] $.a[3] $.c.b") {
			haveAlike(source, target, "SELECT coalesce(json_type(json_extract(doc, '"+path+"')), '') FROM t ORDER BY id")
		}
	}
	c.Run()
	target.await("SELECT count(*) FROM t", "9")
	haveTypes()
	source.run("UPDATE t SET id = id + 100")
	target.await("SELECT min(id) FROM t", "100")
	haveTypes()
	target.run("UPDATE t SET doc = NULL")
	c.Must("verify", "--repair", "--yes")
	haveTypes()
}

// The server prints some definitions otherwise than it keeps them.
func TestMySQLOddDefinitionsBehaveAlike(t *testing.T) {
	t.Parallel()
	for name, definition := range map[string][]string{
		"float":        {"CREATE TABLE t (v float DEFAULT 1.2345678, w float NOT NULL DEFAULT 1.0000001, x float DEFAULT 0.1); INSERT INTO t () VALUES ()", "v * 1e0, w * 1e0, x"},
		"empty float":  {"CREATE TABLE t (v float NOT NULL DEFAULT 1.2345678)", "v * 1e0"},
		"double":       {"CREATE TABLE t (v double DEFAULT 0.12345678901234567)"},
		"binary":       {`CREATE TABLE t (v varbinary(9) DEFAULT x'00ff5c27f09f918b80')`},
		"binary enum":  {`CREATE TABLE t (v enum(x'ff', 'b') CHARACTER SET binary NOT NULL)`},
		"latin1":       {`CREATE TABLE t (v varchar(9) CHARACTER SET latin1 DEFAULT 'é\\''')`},
		"text":         {`CREATE TABLE t (v text DEFAULT ('é👋\\'''))`},
		"expression":   {`CREATE TABLE t (v varchar(20) DEFAULT (concat('é👋', '\\''')))`},
		"generated":    {`CREATE TABLE t (a int, v varchar(20) AS (concat_ws('', a, 'é👋\\''')))`},
		"check":        {`CREATE TABLE t (v varchar(20) COLLATE utf8mb4_bin DEFAULT 'é👋', CHECK (v = 'é👋'))`},
		"latin1 check": {"SET NAMES latin1; CREATE TABLE t (v varchar(20) DEFAULT (concat('\xe9', '')), CHECK (v = '\xe9'))"},
		"view":         {`CREATE TABLE t (a int); CREATE VIEW w AS SELECT 'é👋\\''' AS v, x'ff' AS b FROM t`, "(SELECT concat(hex(v), hex(b)) FROM w)"},
		"cte":          {`CREATE TABLE t (a int); CREATE VIEW w AS WITH RECURSIVE c (n) AS (SELECT 1 UNION SELECT n + 1 FROM c WHERE n < 3) SELECT n, rank() OVER (ORDER BY n), 1 + 1 FROM c, t`, "(SELECT sum(n) FROM w)"},
		"function":     {`CREATE TABLE t (a int); CREATE FUNCTION f() RETURNS enum('é', 'b') DETERMINISTIC RETURN 'é'; CREATE FUNCTION g() RETURNS text DETERMINISTIC RETURN '👋'`, "concat(f(), g())"},
		"trigger":      {`CREATE TABLE t (v text); CREATE TRIGGER x BEFORE INSERT ON t FOR EACH ROW SET NEW.v = 'é👋'`},
		"indexes": {`CREATE TABLE t (v int DEFAULT 1, a text, j json, p point /*!80003 SRID 4326 */, FULLTEXT (a) /*!80000 WITH PARSER ngram */, KEY (v) USING BTREE COMMENT 'x'
			/*!80017 , KEY m ((CAST(j->'$.é' AS char(9) ARRAY))), KEY n ((CAST(j->>'$.a' AS char(9)) COLLATE utf8mb4_bin)) */ /*M! , UNIQUE (a) */) ROW_FORMAT=COMPRESSED KEY_BLOCK_SIZE=8`},
		"partitions": {`CREATE TABLE t (v char(3) NOT NULL DEFAULT 'é', n int) PARTITION BY LIST COLUMNS (v) SUBPARTITION BY HASH (n) SUBPARTITIONS 2 (PARTITION a VALUES IN ('é', 'b'))`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target := create(t, mysql), create(t, mysql)
			source.run(strings.Split(definition[0], "; ")...)
			c := compareMySQL(t, source.URL, target.URL, sqldb.Selection{})
			c.complete()
			contents, err := c.Contents(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, d := range contents {
				target.run(d.Statements...)
			}
			source.run("INSERT INTO t () VALUES ()")
			target.run("INSERT INTO t () VALUES ()")
			haveAlike(source, target, "SELECT DISTINCT hex(concat("+append(definition, "v")[1]+")) FROM t")
		})
	}
}
