package postgres

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

// TestStreamErrors checks that transient errors are distinguished from those that need recovery steps.
func TestStreamErrors(t *testing.T) {
	t.Parallel()
	s := &source{settings: configured(t)}
	for code, want := range map[string]string{"42704": "gap", "22021": "gap", "XX000": "advice", "54000": "advice", "57P01": "", "40001": ""} {
		err, got := s.streamError(&pgconn.PgError{Code: code}), ""
		if gap := (*gapError)(nil); errors.As(err, &gap) {
			got = "gap"
		} else if strings.Contains(err.Error(), "pg_drop_replication_slot") {
			got = "advice"
		}
		if got != want {
			t.Errorf("%s: %v, want %q", code, err, want)
		}
	}
	if err := s.streamError(context.Canceled); err != context.Canceled { //nolint:errorlint // Read compares it with ==
		t.Error(err)
	}
}
