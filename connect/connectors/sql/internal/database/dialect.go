package database

import (
	"context"
)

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

// Dialect is how one kind of database speaks. Names and values of users reach statements
// only through Quote and as parameters.
type Dialect interface {
	// Quote writes a name so that it is nothing but a name.
	Quote(name string) string
	// Holder writes the nth parameter, from 1.
	Holder(n int) string
	// Holders is the most parameters that a statement may have.
	Holders() int

	// Columns describes a table, in the order of its columns; none for one that is not there.
	Columns(ctx context.Context, db Querier, t Table) ([]Column, error)
	// Mark notes what only the kind of database tells about a column.
	Mark(c *Column)

	// grant is the statement that gives a user rights on a table, if err says that they are
	// missing, and "" otherwise.
	grant(err error, a account, rights string, t Table) string
	// Advise adds to an error what can be done about it.
	Advise(err error) error
}
