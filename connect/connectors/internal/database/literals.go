package database

import (
	"errors"
	"fmt"
	"strings"
)

// TextLiteral quotes text so that no setting of the session changes its meaning. MySQL takes the default of a long type only as an
// expression.
func TextLiteral(db Kind, columnKind, text string) (string, error) {
	isLong := strings.HasSuffix(columnKind, "text") || columnKind == "json"
	switch {
	case db.IsMySQL() && (isLong || strings.Trim(text, "0123456789+-.: ") != ""):
		return fmt.Sprintf("(CONVERT(X'%x' USING utf8mb4))", text), nil
	case strings.ContainsRune(text, 0):
		return "", errors.New("it has a zero byte")
	case db == PostgreSQL:
		return "E'" + strings.NewReplacer(`\`, `\\`, "'", "''").Replace(text) + "'", nil
	}
	return "'" + strings.ReplaceAll(text, "'", "''") + "'", nil
}

// BytesLiteral returns bytes as SQL.
func BytesLiteral(db Kind, value []byte) string {
	switch {
	case db == PostgreSQL:
		return fmt.Sprintf("decode('%x', 'hex')", value)
	case db.IsMySQL():
		return fmt.Sprintf("(X'%x')", value)
	}
	return fmt.Sprintf("X'%x'", value)
}
