package postgres

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/internal/signaltopic"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
)

// signals is the signal state that is not part of the position.
type signals struct {
	topic    *signaltopic.Topic
	retryAt  time.Time // no chunk is read before this time
	seen     string    // the MVCC snapshot after the last chunk
	seenLSN  uint64    // and its watermark
	blocking string    // the requested table that is to be read by a blocking snapshot, or ""
}

// handleSignalRow executes a row of the signal table, whose columns are id, type and data.
func (s *source) handleSignalRow(ctx context.Context, t *change.Table, row []change.Cell) error {
	if !debezium.Enabled(s.Config, "source") {
		return nil
	}
	if len(row) < 3 {
		s.Log.Warn("a signal needs the columns id, type and data", slog.String("table", t.String()))
		return nil
	}
	return s.handleSignal(ctx, debezium.Signal{ID: row[0].Text, Type: row[1].Text, Data: row[2].Text})
}

// processSignals executes signals from the topic and advances repairs and incremental snapshots. It runs between transactions.
func (s *source) processSignals(ctx context.Context) error {
	s.reportPassedGaps()
	arrived, moved := s.signals.topic.Drain()
	s.unsaved = s.unsaved || moved
	for _, signal := range arrived {
		if err := s.handleSignal(ctx, signal); err != nil {
			return err
		}
	}
	if err := s.scheduleRepairs(); err != nil || len(s.at.queue.Requests) == 0 {
		return err
	}
	return s.advanceChunks(ctx)
}

// handleSignal executes a signal.
func (s *source) handleSignal(ctx context.Context, signal debezium.Signal) error {
	if err := s.reportGapsBeforeSignal(ctx); err != nil {
		return err
	}
	return s.at.queue.Execute(signal, debezium.SignalTarget{
		Log: s.Log, Overrides: s.Overrides, Position: slog.Uint64("lsn", s.at.commit), MustEnd: s.blockingRequest() != nil,
		DropChunk: func() { s.chunk, s.signals.blocking = nil, "" },
		Tables: func() (names []string, err error) {
			tables, err := client.Detached(ctx, s.catalog.PublishedTables)
			for i := range tables {
				names = append(names, tables[i].String())
			}
			return names, err
		},
	})
}

// missesStreamed reports whether an MVCC snapshot, such as 10:20:10,14, cannot see a transaction that was already
// streamed. A commit reaches the WAL shortly before it becomes visible to other sessions. A chunk read in that interval
// would emit an old row after its change.
func (s *source) missesStreamed(snapshot string) bool {
	return missesAny(snapshot, s.recent[:min(s.transactionsRead, len(s.recent))]...)
}

func missesAny(snapshot string, xids ...uint32) bool {
	parts := strings.Split(snapshot, ":")
	if len(parts) != 3 {
		return false
	}
	end, _ := strconv.ParseUint(parts[1], 10, 64)
	open := map[uint32]bool{}
	for item := range strings.SplitSeq(parts[2], ",") {
		if xid, err := strconv.ParseUint(item, 10, 64); err == nil {
			open[uint32(xid)] = true
		}
	}
	return slices.ContainsFunc(xids, func(xid uint32) bool { return open[xid] || int32(xid-uint32(end)) >= 0 })
}

// signalInterval is how often an idle task checks for signals from the topic, and for gaps that can be repaired.
const signalInterval = 200 * time.Millisecond
