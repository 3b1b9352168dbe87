package database

import "github.com/weirstream/weir/internal/schema/sqlcatalog"

// Kind is a kind of database.
type Kind int

// The kinds of databases. MariaDB and MySQL are told apart by the server, not by the URL.
const (
	PostgreSQL Kind = iota + 1
	MariaDB
	MySQL
	SQLite
)

// IsMySQL reports whether the database is MySQL or MariaDB.
func (k Kind) IsMySQL() bool { return k == MariaDB || k == MySQL }

// Dialect holds the SQL syntax of one kind of database. User-supplied names and values reach statements only through
// Quote and as parameters.
type Dialect interface {
	// Quote quotes an identifier.
	Quote(name string) string
	// Placeholder returns the placeholder for the nth parameter, starting at 1.
	Placeholder(n int) string
	// MaxParams returns the maximum number of parameters in a statement.
	MaxParams() int

	// reader returns the reader of the catalog.
	reader() sqlcatalog.Reader
	// Annotate sets the database-specific fields of a column.
	Annotate(c *Column)

	// grant returns the statement that grants a user privileges on a table if err reports them missing, and "" otherwise.
	grant(err error, a account, privileges string, t Table) string
	// Advise adds database-specific advice to an error.
	Advise(err error) error
}
