package source

import (
	"testing"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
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
	for text, want := range map[string]bool{`user.*`: false, `user\..*`: true, `user.roles`: true} {
		if got := newPattern("table.whitelist", text).names("user"); got != want {
			t.Errorf("%s names the database user: %t", text, got)
		}
	}
}
