package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
)

// watchInterval is how often a task checks its slot and its publication.
func (s *settings) watchInterval() time.Duration {
	return min(max(s.StatusInterval(), 100*time.Millisecond), 10*time.Second)
}

// chunkBackoff is the delay before retrying a chunk whose MVCC snapshot missed a streamed transaction.
const chunkBackoff = 50 * time.Millisecond

// nextDeadline returns when an idle task next has work to do.
func (s *source) nextDeadline() time.Time {
	next := s.lastCheck.Add(s.watchInterval())
	if s.tx.open { // everything else waits for the commit
		return next
	}
	if s.unsaved || s.wantsSnapshot() || s.chunkReady() {
		return time.Time{}
	}
	if save := s.saved.time.Add(s.StatusInterval()); s.at.commit != s.saved.commit && save.Before(next) {
		next = save
	}
	if s.Int("heartbeat.interval.ms") > 0 && s.nextHeartbeat.Before(next) {
		next = s.nextHeartbeat
	}
	if retry := time.Now().Add(chunkBackoff); s.at.queue.Running() && s.chunk == nil && retry.Before(next) {
		next = retry
	}
	if poll := time.Now().Add(signalInterval); s.signals.topic.Active() && poll.Before(next) {
		next = poll
	}
	return next
}

// heartbeat sends a heartbeat if it is time for one.
func (s *source) heartbeat(ctx context.Context) (sent bool, err error) {
	interval := s.Duration("heartbeat.interval.ms")
	if interval == 0 || time.Now().Before(s.nextHeartbeat) {
		return false, nil
	}
	s.nextHeartbeat = time.Now().Add(interval)
	s.out = append(s.out, s.maker.Heartbeat(s.HeartbeatTopic(), time.Now()))
	if query := s.String("heartbeat.action.query"); query != "" {
		_, err = client.Detached(ctx, func(ctx context.Context) (any, error) { return s.db.Exec(ctx, query) })
		if err != nil {
			err = fmt.Errorf("heartbeat.action.query: %w; fix the query or remove it: the slot advances without it", err)
		}
	}
	return true, err
}

// watch periodically checks the slot and the publication. It reports the retained WAL and any warnings to the worker.
func (s *source) watch(ctx context.Context) error {
	if time.Since(s.lastCheck) < s.watchInterval() || s.String("snapshot.mode") == config.InitialOnly {
		return nil
	}
	_, err := client.Detached(ctx, func(ctx context.Context) (any, error) { return nil, s.inspect(ctx) })
	s.lastCheck = time.Now()
	return err
}

func (s *source) inspect(ctx context.Context) error {
	state, err := s.findSlot(ctx, s.db)
	if err != nil {
		return err
	}
	if err := s.checkUsable(state); err != nil { // no stream holds the slot during a snapshot
		return err
	}
	if err := s.checkRenames(ctx); err != nil {
		return err
	}
	if err := s.checkTables(ctx); err != nil {
		return err
	}
	s.retention = retention{bytes: state.retained}
	if limit := s.Int("slot.wal.limit.bytes"); limit > 0 && state.retained > limit {
		s.retention.note, err = s.retentionWarning(ctx, state)
	}
	if !s.tx.open {
		s.reportPassedGaps()
	}
	s.report()
	return err
}

// retention is the WAL that the slot retained at the last check, with a warning if that is too much.
type retention struct {
	bytes int64
	note  string
}

// report updates the task's status.
func (s *source) report() {
	if s.Backlog != nil {
		notes := []string{s.at.queue.Note(), strings.TrimSpace(s.note), s.naming.Note, s.retention.note}
		notes = slices.DeleteFunc(notes, func(n string) bool { return n == "" })
		s.Backlog(s.retention.bytes, strings.Join(notes, " "))
	}
}

// wantsSnapshot reports whether a snapshot starts once the records read so far have been returned.
func (s *source) wantsSnapshot() bool { return s.pendingGap != nil || s.signals.blocking != "" }

// retentionWarning explains why a slot retains so much WAL, and what will happen next.
func (s *source) retentionWarning(ctx context.Context, state slot) (string, error) {
	var maxSize, oldest string
	var pid int
	if err := s.db.QueryRow(ctx, "SELECT current_setting('max_slot_wal_keep_size')").Scan(&maxSize); err != nil {
		return "", err
	}
	err := s.db.QueryRow(ctx, "SELECT pid, date_trunc('second', xact_start)::text FROM pg_stat_activity "+
		"WHERE backend_xid IS NOT NULL AND xact_start < now() - interval '1 minute' ORDER BY xact_start LIMIT 1").Scan(&pid, &oldest)
	if err != nil && !client.IsNoRows(err) {
		return "", err
	}
	text := fmt.Sprintf("slot %s retains %d MiB of WAL, more than slot.wal.limit.bytes. ", s.Slot, state.retained>>20)
	if pid != 0 {
		text += fmt.Sprintf("Process %d has had a transaction open since %s, which prevents its removal; to end it, run: "+
			"SELECT pg_terminate_backend(%d). ", pid, oldest, pid)
	}
	if maxSize == "-1" {
		return text + "The server retains WAL until its disk is full; max_slot_wal_keep_size sets a limit.", nil
	}
	text += "At " + maxSize + " the server invalidates the slot. Then the connector "
	if s.resnapshots() {
		return text + "takes a new snapshot.", nil
	}
	return text + "fails; with snapshot.mode=when_needed it would take a new snapshot.", nil
}
