package dberror

import (
	"errors"
	"slices"
	"strings"

	driver "modernc.org/sqlite"
)

// ErrDeferredKey stands for a deferred foreign key that a record has violated, which SQLite only counts until the commit.
var ErrDeferredKey = errors.New("FOREIGN KEY constraint failed")

func isRecordInSQLite(err error) bool {
	e := (*driver.Error)(nil)
	if !errors.As(err, &e) {
		return errors.Is(err, ErrDeferredKey)
	}
	switch e.Code() & 0xff {
	case 18, 19, 20: // too big, constraint or RAISE, mismatch
		return true
	}
	return hasMessage(err, "malformed JSON", "integer overflow") // from a function in a check, an index or a trigger
}

func isFieldInSQLite(err error) bool {
	return hasMessage(err, "duplicate column name", "too many columns")
}

func isDuplicateInSQLite(err error) bool {
	e := (*driver.Error)(nil)
	return errors.As(err, &e) && (e.Code() == 1555 || e.Code() == 2067) // primary key, unique
}

// hasMessage distinguishes errors for which SQLite has only its generic code.
func hasMessage(err error, texts ...string) bool {
	e := (*driver.Error)(nil)
	return errors.As(err, &e) && e.Code() == 1 &&
		slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(e.Error(), text) })
}
