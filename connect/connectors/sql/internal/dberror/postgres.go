package dberror

import (
	"errors"
	"regexp"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
)

func isRecordInPostgres(err error) bool {
	e := (*pgconn.PgError)(nil)
	if !errors.As(err, &e) {
		return false
	}
	class := e.Code[:min(2, len(e.Code))]
	switch {
	case slices.Contains([]string{"08", "25", "40", "53", "55", "57", "58"}, class): // system errors, even if a trigger raises them
		return false
	case e.Code == "2200H": // a sequence is exhausted
		return false
	case e.Code == "54000": // a row or an index entry is too large, but also: the server has run out of something
		return !slices.Contains([]string{"GetNewTransactionId", "GetNewMultiXactId", "mdextend", "mdzeroextend"}, e.Routine)
	case e.Code == "54001": // a value is nested too deeply, but also: a trigger calls itself
		return inParameter(e)
	case slices.Contains([]string{"21", "22", "23", "27", "44", "P0"}, class):
		return true
	}
	// A trigger may raise any code, row security uses the code for a missing privilege, and some types report invalid
	// input as a syntax error or an internal error.
	return e.Routine == "exec_stmt_raise" || e.Routine == "ExecWithCheckOptions" || inParameter(e)
}

func isFieldInPostgres(err error) bool {
	e := (*pgconn.PgError)(nil)
	// The name is taken, also by a system column such as xmin, or there are too many columns.
	return errors.As(err, &e) && (e.Code == "42701" || e.Code == "54011")
}

func isDuplicateInPostgres(err error) bool {
	e := (*pgconn.PgError)(nil)
	return errors.As(err, &e) && e.Code == "23505"
}

// inParameter reports whether an error arose while the server parsed a parameter. The context is then
// "unnamed portal parameter $1 = '...'", in the language of the server. PostgreSQL 13 has none, but there a
// syntax error of a statement has a position.
func inParameter(e *pgconn.PgError) bool {
	return e.Code == "42601" && e.Position == 0 && e.Where == "" || regexp.MustCompile(`(?m)^[^"\n]*\$\d+( = '.*')?\z`).MatchString(e.Where)
}
