package sink

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/codes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/report"
	"github.com/weirstream/weir/connect/plugin"
)

// When the source's primary key changes, the records no longer identify the rows of the copy: an upsert would overwrite or duplicate a
// row, and a deletion could remove several. So the sink stops, unless the table has followed (migrate.go).

// checkKey returns an error if the key of a row does not identify one row of a table.
func (df *definer) checkKey(t *dbtable.Table, r *record) error {
	if r.kind == dbtable.Insert || r.kind == dbtable.Truncate || r.hasFormerKey || t.HidesKeys {
		return nil
	}
	columns := df.catalog.KeyColumns(t, r.key)
	if t.IsUnique(columns) || r.kind != dbtable.Upsert && t.OwnsKey(columns) {
		return nil
	}
	exist := !slices.ContainsFunc(columns, func(name string) bool { return df.catalog.Column(t, name) == nil })
	if exist && !r.captured && df.mode != dbtable.Upsert { // the user may mean to update all rows with a value
		df.report.WarnOnce(t.Table, "", "it has no unique index on "+describeKey(r.key)+" of the records, "+
			"so a record updates or deletes every row that matches")
		return nil
	}
	return needsRebuild(t.Table, fmt.Errorf("table %s has %s, but the records have %s and need a unique index on it",
		t.Table, describeKey(t.PrimaryKey()), describeKey(r.key)))
}

// missingKeyError is the error of a record that lacks its key, or a field of it that pk.fields names.
type missingKeyError struct{ error }

// explainRowError returns the error for a record that is not a row. If it lacks the key that its table has, the source's key may have
// changed. A change event is not at fault then, since all later ones lack it too.
//
// It returns nil if the record is to be skipped, because its table has since got a key and has been sent again.
func (s *sink) explainRowError(ctx context.Context, from *plugin.Record, e *changeevent.Event, cause error) error {
	if !errors.As(cause, new(missingKeyError)) {
		return recordError{cause}
	}
	if replaced, err := s.isReplaced(ctx, from, e); replaced || err != nil {
		return err
	}
	name, err := s.namer.tableOf(ctx, from, e)
	if err != nil {
		return err
	}
	t, err := s.catalog.LookUp(ctx, name)
	if err != nil {
		return err
	}
	switch hasKey := t != nil && len(t.PrimaryKey()) > 0; {
	case !hasKey && e.IsCaptured():
		return recordError{fmt.Errorf("%w; %s, or leave its topic out", cause, keyAdvice)}
	case !hasKey:
		return recordError{cause}
	}
	err = &plugin.TaskError{
		Code: codes.KeyMissing, Table: report.TableName(name), Repair: plugin.Configure,
		Cause:  fmt.Errorf("table %s has %s, but %w", name, describeKey(t.PrimaryKey()), cause),
		Remedy: "if the source's key has changed, " + keyAdvice + ", correct pk.fields, or use pk.mode=none and drop the table",
	}
	if e.IsCaptured() {
		return migrationError{err}
	}
	return recordError{err}
}

const keyAdvice = "give the source table a key (in its database, or with message.key.columns)"

// isReplaced reports whether a copy can do without a change. An archive cannot.
func (s *sink) isReplaced(ctx context.Context, from *plugin.Record, e *changeevent.Event) (bool, error) {
	done := s.resends.Done
	if done == nil || !s.deletes || !e.IsCaptured() && e.Op != changeevent.Tombstone {
		return false, nil
	}
	return done(ctx, from.Origin.Place, from.Origin.Offset)
}

func describeKey(columns []string) string {
	if len(columns) == 0 {
		return "no primary key"
	}
	return "the key (" + strings.Join(columns, ", ") + ")"
}
