package database

import (
	"fmt"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

type sqlite struct{}

func (sqlite) Quote(name string) string { return postgres{}.Quote(name) }

func (sqlite) Placeholder(int) string { return "?" }

func (sqlite) MaxParams() int { return 32766 }

func (sqlite) reader() sqlcatalog.Reader { return sqlcatalog.SQLite }

func (sqlite) Annotate(c *Column) { c.IsSQLite = true }

func (sqlite) grant(error, account, string, Table) string { return "" }

func (sqlite) Advise(err error) error {
	if err != nil && strings.Contains(err.Error(), "ON CONFLICT clause does not match") {
		return fmt.Errorf("%w; upsert needs a primary key or a unique index on exactly the columns of pk.fields", err)
	}
	return err
}
