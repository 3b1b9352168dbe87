// Package verify compares a copy with its source while both change.
//
// It reads every row of both sides once, and keeps the keys of those that have no equal on the other side. These suspects are read again and
// again. One is equal as soon as the target shows a version that the source has had since the start. It differs if the source's row stays
// the same until the copy must have had the time to receive it. All others are undecided.
//
// The package compares the text that the servers print, and imports nothing of the connectors.
package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Options configures a verification.
type Options struct {
	Selection sqldb.Selection
	Only      []string // if not nil, the qualified names of the only tables
	Rate      int      // rows per second from each side; 0 for no limit
	// Pending has the tables that are still to be copied, each with the reason. They are undecided.
	Pending map[string]string
	// Quiet says that neither side is written. A search by key can miss rows, as in an index whose collation has changed, and that looks
	// like a deletion. So a table is then equal only if one scan has read as many rows as the servers count, and has matched them all.
	Quiet bool
	// Earlier is a quiet verification since which the target's rows were not written, or nil. Its equal tables stay so while the source has
	// the same rows. The target is then not read, which a policy that it has got meanwhile may forbid.
	Earlier *Report

	// MaxLag is how long a copy may go without a sign of catching up. Then its differences are real, or undecided if Progress says that
	// it is behind.
	MaxLag time.Duration
	// Progress may be nil. A wrong answer can cause a false alarm, but cannot make rows equal.
	Progress func(context.Context) Progress

	Clock env.Clock
	Say   func(format string, args ...any) // reports long work
}

// Progress is what the program that makes a copy knows about it.
type Progress struct {
	Tables  []string  // the qualified names of the tables that it follows
	Until   time.Time // they have all changes from before this time
	Moved   time.Time // when it has last written something, or Until has advanced
	Blocked bool      // it cannot go on without help
}

const (
	sampleInterval = 150 * time.Millisecond
	// changingWindow is how long a row that keeps changing is watched for a version that both sides have shown.
	changingWindow = 5 * time.Second

	maxScans        = 3
	maxSuspects     = 100_000 // of all tables, unless a table has fewer than minSuspects
	minSuspects     = 1000
	maxSuspectBytes = 16 << 20 // of the keys of a table
)

type verifier struct {
	Options
	databases [2]*sqldb.DB
	catalogs  [2]*sqldb.Catalog
	tables    []*table

	lastArrival time.Time // of a suspect in the target, or the end of the last scan
	isSayDue    func() bool
}

// ErrSameDatabase means that two URLs lead to one database.
var ErrSameDatabase = errors.New("the source and the target are the same database")

// Run verifies the selected tables of a source. Tables and columns that only the target has are noted, and are no difference.
func Run(ctx context.Context, from, to *sqldb.DB, o Options) (*Report, error) {
	v := &verifier{Options: o, databases: [2]*sqldb.DB{from, to}, isSayDue: env.Rarely(o.Clock, 5*time.Second)}
	report := &Report{Time: o.Clock.Now()}
	if err := v.readCatalogs(ctx); err != nil {
		return nil, err
	}
	if v.catalogs[source].Identity == v.catalogs[target].Identity {
		return nil, ErrSameDatabase
	}
	only := slices.Sorted(slices.Values(o.Only))
	for _, t := range v.Selection.Of(v.catalogs[source]) {
		if _, listed := slices.BinarySearch(only, t.Name.String()); listed || o.Only == nil {
			v.tables = append(v.tables, &table{name: t.Name})
		}
	}
	if len(v.tables) == 0 && o.Only == nil {
		return nil, fmt.Errorf("%s has no table to compare; check the patterns, and the privileges of the user", from.Endpoint)
	}
	v.addNotes(report)
	for _, t := range v.tables {
		if err := v.compare(ctx, t); err != nil {
			return nil, err
		}
	}
	if err := v.settle(ctx); err != nil {
		return nil, err
	}
	for _, t := range v.tables {
		if t.Result != "" { // otherwise it was dropped meanwhile
			report.Tables = append(report.Tables, &t.TableReport)
		}
	}
	if v.catalogs[source].MayHideTables && !v.Selection.NamesEachTable() {
		report.Reason = "MySQL hides the tables that the source's user may not read; grant it SELECT on the whole database, or name each table with --table"
	}
	report.Conclude()
	return report, nil
}

func (v *verifier) readCatalogs(ctx context.Context) error {
	to, err := v.databases[target].Catalog(ctx)
	if err != nil {
		return err
	}
	for _, t := range to.Tables {
		if v.catalogs[source] == nil { // a table that the source hides would pass for one that only the target has
			v.databases[source].Expect(t.Name.Table)
		}
	}
	from, err := v.databases[source].Catalog(ctx)
	if err == nil {
		v.catalogs[source], v.catalogs[target] = from, to
	}
	return err
}

func (v *verifier) addNotes(r *Report) {
	for _, pattern := range v.Selection.Unmatched(v.catalogs[source]) {
		r.Notes = append(r.Notes, "the pattern "+pattern+" matches nothing")
	}
	copies := map[*sqldb.Table]bool{}
	for _, t := range v.catalogs[source].Tables {
		copies[v.findTarget(t.Name)] = true
	}
	var others []string
	for _, t := range v.catalogs[target].Tables {
		if !copies[t] {
			others = append(others, t.Name.String())
		}
	}
	if len(others) > 0 {
		r.surplus = "only the target has " + strings.Join(others, ", ")
		r.Notes = append(r.Notes, r.surplus)
	}
}

// compare starts the verification of a table, or starts it over.
func (v *verifier) compare(ctx context.Context, t *table) error {
	*t = table{name: t.name, scans: t.scans + 1, pairedAt: v.Clock.Now(), avoidsKeys: t.avoidsKeys}
	from := v.catalogs[source].Find(t.name)
	if from == nil {
		t.done = true
		return nil
	}
	if t.TableReport = v.pair(from); v.obstacle(from) != "" {
		t.giveUp(v.obstacle(from))
		_, t.Pending = v.Pending[t.Table]
		return nil
	} else if t.sides[source] != nil {
		if err := v.findSuspects(ctx, t); err != nil {
			return v.retry(ctx, t, err)
		}
	}
	if t.done = len(t.suspects) == 0 && !t.lacksStructure(); t.done {
		t.Result = Equal
	} else {
		v.lastArrival = v.Clock.Now()
	}
	return nil
}

func (t *table) giveUp(reason string) {
	t.TableReport, t.done, t.suspects = TableReport{Table: t.Table, Target: t.Target, Result: Undecided, Reason: reason}, true, nil
}

// retry compares a table again after an error, as a migration causes. The last attempt does without the keys, which may be the cause.
func (v *verifier) retry(ctx context.Context, t *table, cause error) error {
	if t.scans >= maxScans && ctx.Err() == nil {
		t.giveUp(cause.Error())
		return nil
	}
	if err := v.readCatalogs(ctx); err != nil {
		return err
	}
	t.avoidsKeys = t.scans == maxScans-1
	return v.compare(ctx, t)
}

func (v *verifier) findSuspects(ctx context.Context, t *table) error {
	limit, size := maxSuspects, 0
	for _, other := range v.tables {
		limit = max(limit-len(other.suspects), minSuspects)
	}
	for _, s := range t.sides {
		if err := s.checkStorage(ctx); err != nil {
			return err
		}
		s.unsearchable, s.counts = s.mixed || t.avoidsKeys, v.Quiet
	}
	defer func() { t.Rows = int64(t.sides[source].scanned.rows) }()
	if equal, err := v.isStillEqual(ctx, t); equal || err != nil {
		return err
	}
	byID := map[uint64]*suspect{}
	return v.scan(ctx, t, func(u unmatched) {
		key := decodeKey(u.key)
		id := t.sides[u.side].digest(key)
		if byID[id] == nil && (len(byID) >= limit || size > maxSuspectBytes) {
			t.Unchecked += int64(u.count)
			return
		}
		if byID[id] == nil {
			byID[id] = &suspect{id: id}
			t.suspects = append(t.suspects, byID[id])
		}
		byID[id].keys[u.side], size = key, size+len(u.key)
	})
}

// settle watches the suspects of all tables until each is decided, or waiting makes no sense.
func (v *verifier) settle(ctx context.Context) error {
	for {
		open := slices.DeleteFunc(slices.Clone(v.tables), func(t *table) bool { return t.done })
		if len(open) == 0 {
			return nil
		}
		// The progress must be older than the samples, which then show all that it promises.
		began, progress, rows := v.Clock.Now(), Progress{}, 0
		if v.Progress != nil {
			progress = v.Progress(ctx)
			progress.Tables = slices.Clone(progress.Tables)
			slices.Sort(progress.Tables)
		}
		if slices.ContainsFunc(open, (*table).lacksStructure) {
			if err := v.readCatalogs(ctx); err != nil {
				return err
			}
		}
		for _, t := range open {
			if err := v.watch(ctx, t, progress, began); err != nil {
				return err
			}
			rows += len(t.suspects)
		}
		v.sayRarely("waiting to see whether the differences in %d tables and %d rows are only lag", len(open), rows)
		if slices.ContainsFunc(open, func(t *table) bool { return !t.done }) && !env.Sleep(ctx, v.Clock, sampleInterval) {
			return ctx.Err()
		}
	}
}

// watch takes one sample of a table, and concludes it if it can. progress is from the time now.
func (v *verifier) watch(ctx context.Context, t *table, progress Progress, now time.Time) error {
	if t.lacksStructure() && v.structureChanged(t) {
		t.scans-- // the copy is catching up, which is no failure
		return v.compare(ctx, t)
	}
	if err := v.sample(ctx, t); err != nil {
		if t.scansOnly || ctx.Err() != nil {
			return v.retry(ctx, t, err)
		}
		t.scansOnly = true // a key of one side may be no valid value on the other
		return nil
	}
	if t.samples++; t.samples == 1 {
		t.watchedAt = v.Clock.Now()
	}
	return v.decide(ctx, t, progress, now)
}

func (v *verifier) decide(ctx context.Context, t *table, progress Progress, now time.Time) error {
	until, stalled := v.copiedUntil(t, progress, now)
	structureSettled := !t.lacksStructure() || !until.Before(t.pairedAt)
	unsettled := slices.ContainsFunc(t.suspects, func(x *suspect) bool { return !x.isSettled(until) })
	switch {
	case len(t.suspects) == 0 && t.Unchecked > 0 && t.scans < maxScans: // the copy was far behind
		return v.compare(ctx, t)
	case structureSettled && !unsettled:
		return v.conclude(ctx, t, until, "there were too many differences to check them all for lag")
	case t.samples < minSamples:
		return nil
	case stalled:
		return v.conclude(ctx, t, until, "the copy is behind, and makes no progress")
	case until.Sub(t.watchedAt) > changingWindow:
		return v.conclude(ctx, t, until, "the rows keep changing")
	}
	return nil
}

func (v *verifier) structureChanged(t *table) bool {
	from := v.catalogs[source].Find(t.name)
	if from == nil {
		return true
	}
	now := v.pair(from)
	return now.MissingTable != t.MissingTable || len(now.MissingColumns) < len(t.MissingColumns)
}

// copiedUntil returns the time before which a table's copy has all changes, and whether it is no use to wait for a later one.
func (v *verifier) copiedUntil(t *table, progress Progress, now time.Time) (until time.Time, stalled bool) {
	quiet := now.Sub(v.lastArrival) >= v.MaxLag
	stalled = progress.Blocked || progress.Tables != nil && quiet && now.Sub(progress.Moved) >= v.MaxLag
	_, followed := slices.BinarySearch(progress.Tables, t.Table)
	switch until = now.Add(-v.MaxLag); {
	case followed:
		return progress.Until, stalled
	case !quiet:
		return time.Time{}, stalled
	case progress.Tables != nil && progress.Until.Before(now): // a new table joins some time after the copy has passed its creation
		return progress.Until.Add(-v.MaxLag), stalled
	}
	return until, stalled
}

// conclude writes the report of a table. reason explains what is not settled.
func (v *verifier) conclude(ctx context.Context, t *table, until time.Time, reason string) error {
	if t.sides[source] != nil {
		rows, err := v.describe(ctx, t, t.suspects)
		if err != nil {
			return v.retry(ctx, t, err)
		}
		for _, row := range rows {
			if row.suspect.isSettled(until) {
				t.Different = append(t.Different, row)
			} else {
				t.Undecided = append(t.Undecided, row)
			}
		}
	}
	switch t.done = true; {
	case len(t.Different) > 0 || t.lacksStructure() && !until.Before(t.pairedAt):
		t.Result = Different
	case len(t.Undecided) > 0 || t.Unchecked > 0 || t.lacksStructure():
		t.Result = Undecided
	}
	if t.Result == Undecided || len(t.Undecided) > 0 {
		t.Reason = reason
	}
	if t.Result == "" && v.Quiet {
		return v.retry(ctx, t, errors.New("its rows differ in each scan, but not when they are read again"))
	}
	t.Result = cmp.Or(t.Result, Equal)
	return nil
}

// sayRarely reports progress, at most every few seconds.
func (v *verifier) sayRarely(format string, args ...any) {
	if v.isSayDue() {
		v.Say(format, args...)
	}
}
