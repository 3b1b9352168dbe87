package database

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

// mariadb is the dialect for MariaDB and MySQL.
type mariadb struct{}

func (mariadb) Quote(name string) string {
	return "`" + strings.ReplaceAll(strings.ReplaceAll(name, "\x00", ""), "`", "``") + "`"
}

func (mariadb) Placeholder(int) string { return "?" }

func (mariadb) MaxParams() int { return 65535 }

func (mariadb) reader() sqlcatalog.Reader { return sqlcatalog.MySQL }

// Annotate marks timestamp columns as instants; the session returns them in UTC.
func (mariadb) Annotate(c *Column) {
	if kind, unsigned := strings.CutPrefix(c.Kind, "unsigned "); unsigned {
		c.Kind, c.Unsigned = kind, true
	}
	c.Zoned = c.Kind == "timestamp"
}

func (m mariadb) grant(err error, a account, privileges string, t Table) string {
	e := (*mysql.MySQLError)(nil)
	if !errors.As(err, &e) || e.Number != 1142 && e.Number != 1143 && e.Number != 1044 {
		return ""
	}
	to := "'" + strings.ReplaceAll(a.user, "'", "''") + "'"
	if known := deniedUser().FindString(e.Message); known != "" {
		to = known
	}
	if t.Schema == "" {
		t.Schema = a.database
	}
	return "GRANT " + privileges + " ON " + Quoted(m, t) + " TO " + to
}

func (mariadb) Advise(err error) error {
	e := (*mysql.MySQLError)(nil)
	if errors.As(err, &e) && e.Number == 1153 {
		return fmt.Errorf("%w; raise max_allowed_packet of the server", err)
	}
	if errors.As(err, &e) && e.Number == 1792 {
		return fmt.Errorf("%w; of several hosts in connection.url only the first is written to, unless it has failOverReadOnly=false", err)
	}
	return err
}

// deniedUser matches the 'user'@'host' account name in a server error.
func deniedUser() *regexp.Regexp { return regexp.MustCompile(`'[^']*'@'[^']*'`) }
