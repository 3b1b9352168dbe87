package binlog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/gtid"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/logevent"
	"github.com/weirstream/weir/connect/plugin"
)

// Reader returns the events after a position. It does not reconnect: after an error, close it and open another. It is not
// safe for concurrent use.
type Reader struct {
	batches <-chan []change
	failed  error // why batches was closed
	stop    context.CancelFunc
	stopped chan struct{}

	pending []change
	row     int // the next one of pending[0]
	buffer  logevent.Buffer
	event   Event

	position   Position  // without GTIDs and deliveries
	gtids      *gtid.Set // nil if the position has none
	unfinished deliveries

	txn        *Transaction     // nil between transactions
	seen, skip map[string]int64 // the events of txn by table: so far, and before the Reader was opened
	reported   map[string]bool  // the errors of txn
}

// Open verifies a position like [Verify], and starts reading there. ctx limits only the call.
func Open(ctx context.Context, o Options, from Position) (*Reader, error) {
	verified, c, err := verify(ctx, o, func(*server) Position { return from })
	if err != nil {
		return nil, err
	}
	d := &decoder{checker: c, tables: map[string]*mappedTable{}, warned: map[ddl.Name]bool{}}
	f := &follower{
		decoder: d, assembler: d.newAssembler((*group).add), prepared: map[string]*group{},
		from: verified, out: make(chan []change, maxQueued),
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	detach := context.AfterFunc(ctx, stop)
	err = f.start(running)
	if !detach() && err == nil {
		f.conn.Close()
		err = ctx.Err()
	}
	if err != nil {
		stop()
		return nil, err
	}
	r := &Reader{
		batches: f.out, stop: stop, stopped: make(chan struct{}),
		position: Position{File: verified.File, Pos: verified.Pos, log: verified.log}, gtids: verified.gtids(), unfinished: verified.deliveries(),
		seen: map[string]int64{}, reported: map[string]bool{},
	}
	go func() {
		r.failed = f.run(running)
		close(f.out)
		close(r.stopped)
	}()
	return r, nil
}

// Close ends the Reader's connections. It always returns nil.
func (r *Reader) Close() error {
	r.stop()
	<-r.stopped
	return nil
}

// Waiting reports whether events have arrived that Next has not processed.
func (r *Reader) Waiting() bool { return len(r.pending) > 0 || len(r.batches) > 0 }

// Next returns the next event, which is valid until the following call, or nil when timeout fires. The Reader stays usable
// after ctx is done.
func (r *Reader) Next(ctx context.Context, timeout <-chan time.Time) (*Event, error) {
	for {
		for len(r.pending) > 0 {
			c := &r.pending[0]
			deliver := r.apply(c)
			if r.row++; c.rows.Size() == 0 {
				r.pending, r.row = r.pending[1:], 0
			}
			if deliver {
				return &r.event, nil
			}
		}
		select {
		case r.pending = <-r.batches:
			if r.pending == nil {
				return nil, r.failed
			}
		case <-timeout:
			return nil, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Position returns the position after the last event that Next returned, also inside a transaction.
func (r *Reader) Position() Position {
	p := r.position
	if r.gtids != nil {
		p.GTIDs, p.HasGTIDs = r.gtids.String(), true
	}
	if len(r.seen) > 0 {
		counts := maps.Clone(r.seen)
		for table, n := range r.skip {
			counts[table] = max(counts[table], n)
		}
		r.unfinished[r.txn.String()] = counts
	}
	if len(r.unfinished) > 0 {
		p.delivered = formatJSON(r.unfinished)
	}
	return p
}

// apply makes the next event of c, and reports whether to deliver it.
func (r *Reader) apply(c *change) bool {
	if c.txn != r.txn {
		r.begin(c.txn)
	}
	e := &r.event
	*e = Event{Kind: c.kind, Txn: c.txn, Pos: c.pos, Time: time.Unix(int64(c.timestamp), 0), Query: c.query}
	switch c.kind {
	case Row:
		if c.rows.Size() == 0 {
			return false
		}
		var err error
		if e.Before, e.After, err = c.rows.Next(&r.buffer); err != nil {
			return r.report(&TableError{c.table, err})
		}
		e.Table, e.Op, e.Row = c.rows.Table, c.rows.Op, r.row
	case DDL:
		e.Database, e.Statement = c.ddl.database, c.ddl.statement
	case Unreadable:
		return r.report(c.err)
	case Commit:
		e.Time = c.txn.Time
		r.commit()
		return true
	case Progress:
		r.advance(c.progress, c.pos)
		return true
	}
	r.seen[c.table]++
	return r.skip == nil || r.seen[c.table] > r.skip[c.table]
}

// report makes an Unreadable event, and reports whether it is the first of its kind in the transaction.
func (r *Reader) report(cause error) bool {
	failure := &plugin.TaskError{
		Code: "change_unreadable", Position: r.txn.String(), Repair: plugin.Configure,
		Cause:  fmt.Errorf("cannot read the transaction %s: %w", r.txn, cause),
		Remedy: "to skip this change and repair its table, set event.processing.failure.handling.mode=warn",
	}
	if named, ok := errors.AsType[*TableError](cause); ok {
		failure.Table = named.Table
	}
	r.event = Event{Kind: Unreadable, Txn: r.txn, Pos: r.txn.Pos, Time: r.txn.Time, Err: failure}
	first := !r.reported[cause.Error()]
	r.reported[cause.Error()] = true
	return first
}

func (r *Reader) begin(txn *Transaction) {
	r.txn = txn
	if len(r.unfinished) > 0 {
		r.skip = r.unfinished[txn.String()]
		txn.Resumed = r.skip != nil
	}
	if log := &r.position.log; log.File == txn.File {
		log.Size = max(log.Size, txn.End)
	}
}

func (r *Reader) commit() {
	switch {
	case r.gtids == nil:
	case r.txn.GTID != "":
		r.gtids.Add(r.txn.GTID)
	case r.txn.anonymous: // gtid_mode was turned off
		r.gtids = nil
	}
	if len(r.unfinished) > 0 {
		delete(r.unfinished, r.txn.String())
	}
	r.moveTo(r.txn.File, r.txn.End)
	r.txn, r.skip = nil, nil
	clear(r.seen)
	clear(r.reported)
}

func (r *Reader) advance(to *progress, pos int64) {
	if log := &r.position.log; to.created != 0 && isLaterFile(to.file, log.File) {
		log.File, log.Created, log.Size = to.file, to.created, pos
	}
	if r.gtids == nil {
		r.gtids = to.gtids
	}
	r.moveTo(to.file, pos)
}

// moveTo never moves back, although a server that resumes by GTIDs starts at the beginning of a file.
func (r *Reader) moveTo(file string, pos int64) {
	if r.position.isBefore(file, pos) {
		r.position.File, r.position.Pos = file, pos
	}
}
