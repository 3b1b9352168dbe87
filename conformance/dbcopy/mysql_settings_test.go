package dbcopy

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"

	"github.com/weirstream/weir/conformance/rig"
)

func TestMySQLSettingsThatChangeResults(t *testing.T) {
	t.Parallel()
	source, target := create(t, otherMySQL(t, "--innodb-rollback-on-timeout", "--innodb-ft-max-token-size=20", "--ft-max-word-len=20", "--ft-stopword-file=")), create(t, mysql)
	source.run("CREATE TABLE t (id int PRIMARY KEY, v text, FULLTEXT (v))", "CREATE TABLE old (id int PRIMARY KEY, v text, FULLTEXT (v)) ENGINE=MyISAM",
		"CREATE TABLE words (value varchar(30) PRIMARY KEY) CHARSET latin1")
	changed := map[string]string{
		"completion_type": "CHAIN", "unique_checks": "OFF", "max_sort_length": "9000", "max_allowed_packet": "1073741824", "init_connect": `'SET @a = ''\\\\'''`,
		"default_storage_engine": "MyISAM", "default_tmp_storage_engine": "MEMORY", "updatable_views_with_limit": "'NO'",
		"ft_boolean_syntax": `'- +><()~*:""&|'`, "innodb_ft_server_stopword_table": "'" + source.name() + "/words'",
	}
	want := []string{"innodb_rollback_on_timeout", "innodb_ft_max_token_size", "ft_max_word_len", "ft_stopword_file", "cte_max_recursion_depth"}
	if rig.IsMySQL() {
		source.run("SET GLOBAL cte_max_recursion_depth = 5000")
		maps.Copy(changed, map[string]string{"windowing_use_high_precision": "OFF", "default_collation_for_utf8mb4": "utf8mb4_general_ci"})
	} else {
		source.run("SET GLOBAL max_recursive_iterations = 5000")
		maps.Copy(changed, map[string]string{"default_regex_flags": "DOTALL", "old_mode": "ZERO_DATE_TIME_CAST", "sql_if_exists": "ON", "old_passwords": "ON"})
	}
	for name, value := range changed {
		source.run("SET GLOBAL " + name + " = " + value)
		want = append(want, name)
	}
	var got []string
	for _, d := range compareMySQL(t, source.URL, target.URL, sqldb.Selection{}).choose(ddl.Cutover).Blocked {
		got = append(got, d.Name)
		if _, statement, found := strings.Cut(d.Obstacle, "Run there: "); found && changed[d.Name] != "" { // it gives any server the source's value
			before := source.value("SELECT @@global." + d.Name)
			source.run(statement)
			source.has("SELECT @@global."+d.Name, before)
		}
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("got %v, want %v", got, slices.Sorted(slices.Values(want)))
	}
}
