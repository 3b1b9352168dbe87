package source

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

func TestTheNameOfADatabaseAloneChoosesNoTable(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		`.*order.*`: false, `orders.*`: false, `orders\..*`: true, `orders.users`: true, `.*\.users`: true, `.*.users`: true, `.*`: true,
	} {
		if got := newPattern("table.include.list", text).matches(database.Table{Name: "users"}, "orders"); got != want {
			t.Errorf("%s matches orders.users: %t", text, got)
		}
	}
	for text, want := range map[string]bool{`user.*`: false, `user.+`: false, `user.*_log`: false, `user\..*`: true, `user.roles`: true} {
		if got := newPattern("table.whitelist", text).names("user"); got != want {
			t.Errorf("%s names the database user: %t", text, got)
		}
	}
}

func TestAStoredExclusionThatExcludesNothingStopsTheTask(t *testing.T) {
	t.Parallel()
	task := plugin.Task{Config: plugin.NewConfig(nil, map[string]string{"table.blacklist": "*_secret"})}
	if _, err := openSource(t.Context(), task); err == nil || !strings.Contains(err.Error(), "RE2") {
		t.Errorf("got %v, want an error that names the syntax", err)
	}
}
