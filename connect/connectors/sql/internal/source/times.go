package source

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/decode"
	"github.com/weirstream/weir/connect/plugin"
)

// chooseTimes finds the timestamp columns, and the expression that orders the rows by them.
func (s *scan) chooseTimes(ctx context.Context, l *layout) error {
	names := s.config.List("timestamp.column.name")
	if mappedNames := mapped(s.config, "timestamp.columns.mapping", s.table, s.db.location); s.query == "" && mappedNames != nil {
		names = mappedNames
	}
	if len(names) == 0 {
		return fmt.Errorf("table %s matches nothing in timestamp.columns.mapping; add it there, or set timestamp.column.name", s.name)
	}
	l.times = nil
	for _, name := range names {
		c, err := s.resolve(l.columns, name, "timestamp.column.name or timestamp.columns.mapping")
		if err != nil {
			return err
		}
		l.times = append(l.times, c)
	}
	if i := slices.IndexFunc(l.times, func(c column) bool { return !c.Nullable }); i >= 0 && !l.times[i].IsSQLite {
		l.times = l.times[:i+1] // the others are never used, but would decide the type of the expression
	}
	if err := s.chooseZones(ctx, l); err != nil {
		return err
	}
	if l.mixed && s.from == "" { // the source has to add a column to the query
		s.from = subquery(s.query)
		return s.chooseTimes(ctx, l)
	}
	return s.checkNulls(l.times...)
}

// chooseZones decides how the times of the columns are compared. If some hold instants and others wall-clock times, the server would
// convert between them in the zone of the session. The expression therefore converts from db.timezone, and the position is its value.
func (s *scan) chooseZones(ctx context.Context, l *layout) error {
	var instants, wallClocks []column
	for _, c := range l.times {
		zoned, known, err := s.db.zoned(ctx, s.db.DB, s.from, c)
		switch l.tick = max(l.tick, c.Tick); {
		case err != nil:
			return err
		case zoned:
			instants = append(instants, c)
		case known:
			wallClocks = append(wallClocks, c)
		}
	}
	first := l.times[0]
	l.timeExpr, l.temporal = s.db.timeExpr(coalesce(l.times)), first.Kind == "date" || database.IsTimestamp(first.Kind)
	if len(instants) > 0 {
		l.clock = time.UTC
	}
	if l.mixed = len(instants) > 0 && len(wallClocks) > 0 && (s.db.Kind == database.PostgreSQL || s.db.Zone != time.UTC); l.mixed {
		return s.convertZones(ctx, l, instants[0], wallClocks[0])
	}
	if database.IsTimestamp(first.Kind) && !first.Zoned {
		l.local = s.db.Zone
	}
	return nil
}

func (s *scan) convertZones(ctx context.Context, l *layout, instant, local column) error {
	format, err := s.db.toInstant(ctx, s.db.DB)
	if err != nil {
		return err
	}
	if format == "" {
		advice := "store both in the same way"
		if s.db.Kind.IsMySQL() {
			advice = "give both the same type, or load the server's time zone tables"
		}
		return fmt.Errorf("column %s of %s has times with a zone and column %s has times in %s, which the database cannot compare, "+
			"so rows would be lost; %s", instant.Name, s.name, local.Name, s.db.Zone, advice)
	}
	converted := slices.Clone(l.times)
	for i, c := range converted {
		if !c.Zoned {
			converted[i].expr = fmt.Sprintf(format, c.expr, "'"+strings.ReplaceAll(s.db.Zone.String(), "'", "''")+"'")
		}
	}
	l.timeExpr, l.temporal = coalesce(converted), true
	return nil
}

// checkZone demands the zone of the wall-clock times that the source compares with its clock. The server's zone is only a guess: the
// application may write UTC.
func (s *scan) checkZone(ctx context.Context) error {
	i := slices.IndexFunc(s.times, func(c column) bool { return !c.Zoned && (c.Kind == "date" || database.IsTimestamp(c.Kind)) })
	if i < 0 || s.config.Has(zoneKey) {
		return nil
	}
	if utc, err := s.db.isUTC(ctx, s.db.DB); err != nil || utc {
		return err
	}
	return keyError{&plugin.TaskError{
		Code: "time_zone_unknown", Table: s.name, Repair: plugin.Configure,
		Cause:  fmt.Errorf("column %s of %s has times without a zone, and the server is not in UTC, so rows could be late or lost", s.times[i].Name, s.name),
		Remedy: "set " + zoneKey + " to the zone in which the rows are written, also in a JDBC sink that copies them",
	}, zoneKey}
}

// earliestClock returns the instant from t on at which the clocks of t's zone show the least. That is t, except in the hour before they
// go back. Rows of that hour thus wait for its repetition, and are sent once, among those that are written then.
func earliestClock(t time.Time) time.Time {
	if _, end := t.ZoneBounds(); !end.IsZero() && wallClock(end).Before(wallClock(t)) {
		return end
	}
	return t
}

// earliestReading returns the earliest instant that a server can take a time for that is written from t on in a zone.
func earliestReading(t time.Time, zone *time.Location) time.Time {
	t = earliestClock(t.In(zone))
	start, _ := t.ZoneBounds()
	_, before := start.Add(-time.Second).In(zone).Zone()
	_, offset := t.Zone()
	if first := t.Add(time.Duration(offset-before) * time.Second); !start.IsZero() && first.Before(start) { // the same time before the change
		return first.UTC()
	}
	return t.UTC()
}

// horizon returns the earliest time that a row which is written from now on can get. For a date that is the start of the day.
func (s *scan) horizon(now time.Time) time.Time {
	t := earliestClock(now.Add(-s.delay - s.tick).In(s.clock))
	if s.mixed {
		t = earliestReading(t, s.db.Zone)
	}
	if !slices.ContainsFunc(s.times, func(c column) bool { return c.Kind == "date" }) {
		return t
	}
	if s.mixed {
		year, month, day := t.In(s.db.Zone).Date()
		return time.Date(year, month, day, 0, 0, 0, 0, s.db.Zone).UTC()
	}
	return wallClock(t).Truncate(24 * time.Hour)
}

// wallClock returns the time in UTC that reads as t does in its zone.
func wallClock(t time.Time) time.Time { return decode.InZone(t, time.UTC) }

func coalesce(columns []column) string {
	if len(columns) == 1 {
		return columns[0].expr
	}
	all := make([]string, len(columns))
	for i, c := range columns {
		all[i] = c.expr
	}
	return "coalesce(" + strings.Join(all, ", ") + ")"
}
