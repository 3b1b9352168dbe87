package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/connectors/postgres/wal"
	"github.com/weirstream/weir/connect/plugin"
)

// largestBatch bounds the text of the changes in a batch.
const largestBatch = 8 << 20

// follower is what a task knows while it follows the log.
type follower struct {
	relations map[uint32]*relation // by the server's number; nil for those that are not chosen
	rest      []wal.Message        // that were received and not yet read
	tx        transaction
	resume    place // a transaction that was read in part before the task began

	reached bool // the point of the snapshot
	part    *part
	recent  [10_000]uint32 // the last transactions that were read, if there may be signals

	transactionsRead int

	out       []*plugin.Record
	size      int
	cells, or []change.Cell // used again for each row: the new one and the old one
}

// relation is a table of which the stream tells.
type relation struct {
	*change.Shape
	told     *pglogrepl.RelationMessage
	compared []bool // by column, see unchanged
	settled  bool   // new labels of enums need no look any more
}

// transaction is one of the server that is being read.
type transaction struct {
	open      bool
	xid       int64
	time      time.Time
	lsn       uint64 // of the last change, and
	count     int64  // how many changes had it
	origin    string
	originLSN uint64
}

// follow opens the stream where the task is.
func (s *source) follow(ctx context.Context) error {
	stream, err := s.connect(ctx)
	for end := time.Now().Add(handOver); client.Code(err) == inUse && time.Now().Before(end) && ctx.Err() == nil; {
		pause(ctx, handOver/50)
		stream, err = s.connect(ctx)
	}
	if err != nil {
		return s.Explain(fmt.Errorf("follow slot %s: %w", s.Slot, err))
	}
	s.saved.commit, s.saved.time = s.at.commit, time.Now()
	s.stream, s.follower = stream, follower{relations: map[uint32]*relation{}, resume: s.at}
	return nil
}

const (
	inUse    = "55006"
	handOver = 5 * time.Second // the server may take a while to see that an earlier connection has ended
)

func (s *source) connect(ctx context.Context) (*wal.Stream, error) {
	conn, err := s.Replicate(ctx, s.name())
	if err != nil {
		return nil, err
	}
	stream, err := wal.Open(ctx, conn, wal.Options{Slot: s.Slot, Publication: s.Publication, From: s.at.commit, Status: s.Status(), Messages: true})
	if err != nil {
		return nil, errors.Join(err, client.HangUpReplica(ctx, conn))
	}
	return stream, nil
}

func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}

// changes returns the next changes. A batch ends with a transaction of the server, unless that
// is larger than a batch.
func (s *source) changes(ctx context.Context) (plugin.Batch, error) {
	s.out, s.size = nil, 0
	for {
		full, err := s.takeAll(ctx)
		if err != nil {
			return plugin.Batch{}, err
		}
		if full || len(s.out) > 0 && !s.tx.open && !s.stream.Waiting() {
			return s.batch(), nil
		}
		late := time.NewTimer(time.Until(s.due()))
		s.rest, err = s.stream.Next(ctx, late.C)
		late.Stop()
		if err != nil && ctx.Err() != nil && len(s.out) > 0 {
			return s.batch(), nil
		}
		if err != nil {
			return plugin.Batch{}, s.unreadable(err)
		}
		if s.rest == nil && !s.tx.open {
			if told, err := s.idle(ctx); told || err != nil {
				return s.batch(), err
			}
		}
	}
}

// unreadable explains why the stream has ended. Changes from before the publication was made are
// sent by no server, so the slot is of no use then: a connector that may read the rows again
// drops it.
func (s *source) unreadable(err error) error {
	const undefined = "42704"
	if client.Code(err) != undefined {
		return err
	}
	if mode := s.String("snapshot.mode"); mode != config.WhenNeeded && mode != config.Always {
		return fmt.Errorf("%w: it was made, or made anew, after the changes that are next, and the server sends none from before. Either let the connector read all rows again: "+
			"set snapshot.mode=when_needed. Or begin anew: weir connect delete %s --cleanup, and create it again", err, s.Connector)
	}
	if failed := errors.Join(s.pause(), s.drop()); failed != nil {
		return errors.Join(err, failed)
	}
	return fmt.Errorf("%w: changes from before it was made are lost, and the rows are read again", err)
}

// idle does what is due while the server has nothing to say. told means that there is something
// for the worker.
func (s *source) idle(ctx context.Context) (told bool, err error) {
	if err := s.watch(ctx); err != nil {
		return false, err
	}
	if err := s.between(ctx); err != nil {
		return false, err
	}
	beat, err := s.heartbeat(ctx)
	// A new position lets the server forget log that has no changes.
	moved := s.at.commit != s.saved.commit && time.Since(s.saved.time) >= s.Status()
	return beat || moved || s.signals.moved || len(s.out) > 0, err
}

// takeAll reads the messages that were received, until a batch is full.
func (s *source) takeAll(ctx context.Context) (full bool, err error) {
	for len(s.rest) > 0 && !full {
		m := s.rest[0]
		s.rest = s.rest[1:]
		if err := s.take(ctx, m); err != nil {
			return false, err
		}
		if !s.tx.open {
			if err := s.between(ctx); err != nil {
				return false, err
			}
		}
		full = s.reached || len(s.out) >= s.Most || s.size >= largestBatch
	}
	return full, nil
}

// batch gives the worker what was read.
func (s *source) batch() plugin.Batch {
	s.saved.commit, s.saved.time, s.signals.moved = s.at.commit, time.Now(), false
	return plugin.Batch{Records: s.out, Positions: []plugin.Position{{Partition: s.server, Offset: s.signals.topic.AddTo(s.at.offset())}}}
}

// take reads one message of the server.
func (s *source) take(ctx context.Context, m wal.Message) error {
	if m.Data == "" {
		if !s.tx.open {
			s.at.commit = max(s.at.commit, m.LSN)
			s.reached = s.snapshot != nil && s.at.commit >= s.snapshot.point
		}
		return nil
	}
	s.size += len(m.Data)
	if kind := m.Data[0]; kind == 'I' || kind == 'U' || kind == 'D' {
		return s.row(ctx, m)
	}
	parsed, err := pglogrepl.Parse([]byte(m.Data))
	if err != nil {
		return fmt.Errorf("message of the server: %w", err)
	}
	switch x := parsed.(type) {
	case *pglogrepl.BeginMessage:
		s.beginning(m, x)
	case *pglogrepl.CommitMessage:
		s.commit(m, x)
	case *pglogrepl.OriginMessage:
		s.tx.origin, s.tx.originLSN = x.Name, uint64(x.CommitLSN)
	case *pglogrepl.RelationMessage:
		return s.relation(ctx, x)
	case *pglogrepl.TypeMessage:
		delete(s.catalog.Types, x.DataType) // it may have changed
	case *pglogrepl.TruncateMessage:
		return s.truncate(m, x)
	case *pglogrepl.LogicalDecodingMessage:
		return s.message(m, x)
	}
	return nil
}

// beginning begins a transaction, unless it is one behind the point of a snapshot.
func (s *source) beginning(m wal.Message, x *pglogrepl.BeginMessage) {
	if s.snapshot != nil && uint64(x.FinalLSN) >= s.snapshot.point {
		s.reached = true
		return
	}
	s.tx = transaction{open: true, xid: int64(x.Xid), time: x.CommitTime}
	if id := fmt.Sprint(x.Xid); s.Flag("provide.transaction.metadata") && s.at.counts.ID != id {
		s.at.counts = change.Transaction{ID: id}
		s.out = append(s.out, s.maker.Boundary(s.transactions(), &s.at.counts, false, m.LSN, x.CommitTime))
	}
}

func (s *source) commit(m wal.Message, x *pglogrepl.CommitMessage) {
	if s.at.counts.ID != "" {
		s.out = append(s.out, s.maker.Boundary(s.transactions(), &s.at.counts, true, m.LSN, x.CommitTime))
	}
	s.at = place{commit: uint64(x.TransactionEndLSN), micros: x.CommitTime.UnixMicro(), tables: s.at.tables, asked: s.at.asked, resting: s.at.resting}
	if s.Signals != "" || s.signals.topic.Active() {
		s.recent[s.transactionsRead%len(s.recent)] = uint32(s.tx.xid)
		s.transactionsRead++
	}
	s.tx, s.resume = transaction{}, place{}
}

// transactions is the topic with the beginnings and ends of transactions.
func (s *source) transactions() string {
	return s.maker.Name(s.String("topic.prefix"), s.String("topic.transaction"))
}

// relation learns how the rows of a table look from now on.
func (s *source) relation(ctx context.Context, r *pglogrepl.RelationMessage) error {
	if !s.Chosen(r.Namespace, r.RelationName) && r.Namespace+"."+r.RelationName != s.Signals {
		s.relations[r.RelationID] = nil
		return nil
	}
	table, err := client.Ask(ctx, func(ctx context.Context) (*change.Table, error) { return s.catalog.Relation(ctx, r) })
	if err != nil {
		return err
	}
	shape, err := s.maker.Shape(table)
	s.relations[r.RelationID] = &relation{Shape: shape, told: r}
	return err
}

// table returns the table with a number, nil for one that is not chosen.
func (s *source) table(id uint32) (*relation, error) {
	r, told := s.relations[id]
	if !told {
		return nil, fmt.Errorf("the server tells of table %d without its columns", id)
	}
	return r, nil
}

// fresh notes a change, and says whether it was not read before the task began.
func (s *source) fresh(m wal.Message) bool {
	if s.tx.lsn != m.LSN {
		s.tx.lsn, s.tx.count = m.LSN, 0
	}
	s.tx.count++
	r := &s.resume
	if r.xid != 0 && r.xid == s.tx.xid && (m.LSN < r.lsn || m.LSN == r.lsn && s.tx.count <= r.count) {
		return false
	}
	s.at.xid, s.at.lsn, s.at.count = s.tx.xid, s.tx.lsn, s.tx.count
	return true
}

// moment is where a change stands. table is what its transaction counts it under.
func (s *source) moment(table string) *change.Moment {
	at := &change.Moment{
		Time: s.tx.time, Now: time.Now(), Snapshot: "false", Xid: s.tx.xid, LSN: s.tx.lsn, Last: s.at.commit, Origin: s.tx.origin, OriginLSN: s.tx.originLSN,
	}
	if s.at.counts.ID != "" {
		at.Count = func() any { return s.at.counts.Count(table, s.tx.lsn) }
	}
	return at
}

// row reads an insert, an update or a delete.
func (s *source) row(ctx context.Context, m wal.Message) error {
	if !s.fresh(m) {
		return nil
	}
	if len(m.Data) < 6 {
		return fmt.Errorf("message of the server: %w", errShort)
	}
	id := uint32(m.Data[1])<<24 | uint32(m.Data[2])<<16 | uint32(m.Data[3])<<8 | uint32(m.Data[4])
	table, err := s.table(id)
	if err != nil || table == nil {
		return err
	}
	old, cells, err := s.cellsOf(m.Data[5:])
	if err != nil {
		return fmt.Errorf("row of %s: %w", table.Table, err)
	}
	if cells != nil && !table.settled && table.Stale(cells) {
		clear(s.catalog.Types)
		if err := s.relation(ctx, table.told); err != nil {
			return err
		}
		table = s.relations[id]
		table.settled = table.Stale(cells) // the label has gone since
	}
	if cells != nil && s.fills {
		if err := s.fill(ctx, table, old, cells); err != nil {
			return err
		}
	}
	op := byte(change.Update)
	switch m.Data[0] {
	case 'I':
		op = change.Create
	case 'D':
		op = change.Delete
	}
	return s.change(ctx, table, op, old, cells)
}

// change makes the records of a change.
func (s *source) change(ctx context.Context, table *relation, op byte, old, cells []change.Cell) (err error) {
	if name := table.Table.String(); name == s.Signals {
		if op == change.Create {
			if err := s.signalRow(ctx, table.Table, cells); err != nil {
				return err
			}
		}
		if !s.Chosen(table.Table.Schema, table.Table.Name) {
			return nil
		}
	}
	if s.snapshot != nil {
		if op, old, cells, err = s.split(ctx, table.Table, op, old, cells); op == 0 {
			return err
		}
	}
	if s.unchanged(table, old, cells) {
		return nil
	}
	s.touched(table.Table, old, cells)
	s.out = table.Append(s.out, s.moment(table.Table.String()), op, old, cells)
	return nil
}

// cellsOf reads the old row and the new one, nil for one that is not there.
func (s *source) cellsOf(data string) (old, cells []change.Cell, err error) {
	if data[0] != 'N' {
		if s.or, data, err = change.ReadTuple(data[1:], s.or); err != nil {
			return nil, nil, err
		}
		old = s.or
	}
	if data != "" {
		if s.cells, _, err = change.ReadTuple(data[1:], s.cells); err != nil {
			return nil, nil, err
		}
		cells = s.cells
	}
	return old, cells, nil
}

var errShort = errors.New("it ends too early")

// truncate reads that tables were emptied.
func (s *source) truncate(m wal.Message, x *pglogrepl.TruncateMessage) error {
	if !s.fresh(m) {
		return nil
	}
	for _, id := range x.RelationIDs {
		table, err := s.table(id)
		if err != nil {
			return err
		}
		if table == nil || s.snapshot != nil && s.snapshot.ahead(s.at.tables, table.Table.String()) {
			continue
		}
		if s.part != nil && s.part.shape.Table.String() == table.Table.String() {
			s.part.rows.Clear()
		}
		s.out = table.Append(s.out, s.moment(table.Table.String()), change.Truncate, nil, nil)
	}
	return nil
}

// message reads what a program wrote into the log. Outside of transactions, it has a place of
// its own.
func (s *source) message(m wal.Message, x *pglogrepl.LogicalDecodingMessage) error {
	if x.Transactional && !s.fresh(m) {
		return nil
	}
	if s.Prefixes.Has(x.Prefix) {
		at := s.moment("LOGICAL_DECODING_MESSAGE")
		if !x.Transactional {
			at.Time, at.Xid, at.LSN = at.Now, 0, m.LSN
		}
		r, err := s.maker.Message(s.maker.Name(s.String("topic.prefix"), "message"), at, x.Prefix, string(x.Content))
		if err != nil {
			return err
		}
		s.out = append(s.out, r)
	}
	if !x.Transactional {
		s.at.commit = max(s.at.commit, m.LSN+1)
	}
	return nil
}
