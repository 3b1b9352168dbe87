// Package dberror says what the error of a database means for a write.
package dberror

import (
	"errors"
	"slices"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
)

// IsRecordError reports whether err is caused by a record, so that a retry would fail too.
func IsRecordError(err error) bool {
	return isRecordInPostgres(err) || isRecordInMySQL(err) || isRecordInSQLite(err)
}

// IsFieldError reports whether a CREATE or ALTER TABLE failed because of a record's fields.
func IsFieldError(err error) bool {
	return isFieldInPostgres(err) || isFieldInMySQL(err) || isFieldInSQLite(err)
}

// IsDuplicate reports whether err is a duplicate key error.
func IsDuplicate(err error) bool {
	return isDuplicateInPostgres(err) || isDuplicateInMySQL(err) || isDuplicateInSQLite(err)
}

// IsRefusal reports whether DDL has failed for lack of a privilege or a default schema, or because a view or a constraint depends on the column.
func IsRefusal(err error) bool {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return slices.Contains([]string{"0A", "2B", "3F", "42"}, e.Code[:min(2, len(e.Code))])
	}
	e, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && (string(e.SQLState[:2]) == "42" || slices.Contains([]uint16{1025, 1046, 1347, 1832, 1833, 3780}, e.Number))
}
