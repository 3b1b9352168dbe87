package dbcopy

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// tracker finds out up to which time the target has all changes, without writing to the source.
//
// A probe notes a time, and then the end of the source's log and of the signal topic. Once the source connector has passed both and
// runs no snapshot, the topics have everything from before that time, and the probe notes their ends. Once the sink has passed those,
// and has swept by the marks of the source's repairs, so has the target, unless a table is still loading.
type tracker struct {
	started time.Time
	probes  []probe       // the oldest first
	probed  time.Time     // of the latest
	cost    time.Duration // of the last look at the connectors, which grows with the number of topics

	tables    []string
	loading   map[string]bool // the tables whose topics the sink does not read yet
	sentUntil time.Time       // the topics have all changes from before this time
	until     time.Time       // the target has
	moved     time.Time       // when the sink last wrote something, or until advanced

	// The latest observations.
	offset        *sourceOffset
	signals       int64
	marks         int64 // the end of their topic
	ends, written offsets
	source, sink  connectorStatus
}

type probe struct {
	time     time.Time
	position logPosition
	signals  int64
	marks    int64
	ends     offsets // nil until the source has passed the probe
}

// maxProbes bounds the memory of a copy that is behind. Beyond it, every other probe is dropped.
const maxProbes = 256

// pause returns how long to wait between two looks at the connectors, so that most of the time is left to them.
func (c *Copy) pause(least time.Duration) time.Duration {
	if c.tracker == nil {
		return least
	}
	return max(least, min(4*c.tracker.cost, 5*time.Second))
}

// track takes a new probe, and looks at the connectors.
func (c *Copy) track(ctx context.Context) (*tracker, error) {
	if c.tracker == nil {
		c.tracker = &tracker{started: c.Clock.Now(), moved: c.Clock.Now()}
	}
	t, now := c.tracker, c.Clock.Now()
	defer func() { t.cost = c.Clock.Now().Sub(now) }()
	var config plan.Config
	if err := c.call(ctx, http.MethodGet, c.Name.Source(), "/config", nil, &config); err != nil {
		return t, err
	}
	if tables := plan.Tables(config); !slices.Equal(tables, t.tables) { // the probes say nothing about a new table
		t.tables, t.probes, t.sentUntil, t.until, t.started = tables, nil, time.Time{}, time.Time{}, t.lagStart()
	}
	if t.loading = nil; c.isOfOneKind() {
		var sink plan.Config
		if err := c.call(ctx, http.MethodGet, c.Name.Sink(), "/config", nil, &sink); err != nil {
			return t, err
		}
		t.loading = setOf(c.Name.Unread(sink, t.tables))
	}
	signals, err := c.ends(ctx, c.Name.SignalTopic())
	if err != nil {
		return t, err
	}
	t.signals = signals.sum()
	// A probe needs the source database. If that is down, the connectors' statuses are still read.
	position, unflushed, unreachable := c.logEnd(ctx)
	if unreachable == nil {
		t.add(probe{time: now.Add(-unflushed), position: position, signals: t.signals})
	}
	if err := c.observe(ctx, t); err != nil {
		return t, err
	}
	return t, unreachable
}

func (c *Copy) observe(ctx context.Context, t *tracker) error {
	var err error
	if t.source, err = c.status(ctx, c.Name.Source()); err != nil {
		return err
	}
	if t.sink, err = c.status(ctx, c.Name.Sink()); err != nil {
		return err
	}
	offset, err := c.sourceOffset(ctx)
	if err != nil {
		return err
	}
	ends, err := c.ends(ctx, c.topicsOf(t.tables)...)
	if err != nil {
		return err
	}
	if t.marks, err = c.marksEnd(ctx); err != nil {
		return err
	}
	written, err := c.written(ctx)
	if err != nil {
		return err
	}
	t.advance(c.Source.Kind, offset, ends, written, c.Clock.Now())
	return nil
}

func (t *tracker) add(p probe) {
	if p.time.Before(t.probed) { // it is still true of all that an earlier probe covers
		p.time = t.probed
	}
	t.probed = p.time
	if t.probes = append(t.probes, p); len(t.probes) > maxProbes {
		for i := range maxProbes/2 + 1 {
			t.probes[i] = t.probes[2*i]
		}
		t.probes = t.probes[:maxProbes/2+1]
	}
}

// advance takes the source's offset, and the topics' ends that were read after it.
func (t *tracker) advance(kind sqldb.Kind, offset *sourceOffset, ends, written offsets, now time.Time) {
	if written.sum() != t.written.sum() {
		t.moved = now
	}
	t.offset, t.ends, t.written = offset, ends, written
	// After a failover, the positions of earlier probes may be of another log. A later probe speaks for them.
	for i := len(t.probes) - 1; i >= 0 && t.probes[i].ends == nil && !t.inSnapshot(); i-- {
		if p := &t.probes[i]; offset.Signals >= p.signals && !offset.position(kind).before(p.position) {
			p.ends, p.marks, t.sentUntil = ends, t.marks, p.time
			break
		}
	}
	for i, p := range slices.Backward(t.probes) {
		if p.ends != nil && len(t.loading) == 0 && written.reaches(p.ends) && t.sink.hasSwept(p.marks) {
			t.probes, t.until, t.moved = t.probes[i+1:], p.time, now
			break
		}
	}
}

// inSnapshot reports whether the source has yet to send the existing rows of some table.
func (t *tracker) inSnapshot() bool {
	return t.offset == nil || t.offset.SnapshotCompleted != nil || len(t.pending()) > 0
}

// pending returns the tables that the source is about to read for a signal, or to repair by itself.
func (t *tracker) pending() (tables []string) {
	for _, r := range t.offset.Requests {
		tables = append(tables, r.Table)
	}
	for _, g := range t.offset.Gaps {
		if !t.hasGap(g.Table) {
			tables = append(tables, g.Table)
		}
	}
	return append(tables, t.offset.Cascading...)
}

// isSending reports whether the source has yet to send existing rows of a table. Its first snapshot goes by their names.
func (t *tracker) isSending(table string) bool {
	o := t.offset
	return o == nil || t.loading[table] || o.Signals < t.signals || o.SnapshotCompleted != nil && table >= o.SnapshotTable || slices.Contains(t.pending(), table)
}

// lagStart returns the time of the oldest change that the target may lack.
func (t *tracker) lagStart() time.Time {
	if t.until.IsZero() {
		return t.started
	}
	return t.until
}

func (t *tracker) lagRecords() (n int64) {
	for topic, end := range t.ends {
		n += max(end-t.written[topic], 0)
	}
	return n
}
