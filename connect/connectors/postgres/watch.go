package postgres

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
)

// watchInterval is how often a task checks its slot and its publication.
func (s *settings) watchInterval() time.Duration {
	return min(max(s.Status(), 100*time.Millisecond), 10*time.Second)
}

// again is how soon a part of a table is read again that came too early.
const again = 50 * time.Millisecond

// due is when a task that hears nothing has something to do.
func (s *source) due() time.Time {
	next := s.looked.Add(s.watchInterval())
	if s.tx.open { // all else waits for the commit
		return next
	}
	if s.unsaved || s.lapse != nil {
		return time.Time{}
	}
	if save := s.saved.time.Add(s.Status()); s.at.commit != s.saved.commit && save.Before(next) {
		next = save
	}
	if s.Int("heartbeat.interval.ms") > 0 && s.beat.Before(next) {
		next = s.beat
	}
	if retry := time.Now().Add(again); len(s.at.asked) > 0 && s.part == nil && !s.at.resting && retry.Before(next) {
		next = retry
	}
	if poll := time.Now().Add(signalInterval); s.signals.topic.Active() && poll.Before(next) {
		next = poll
	}
	return next
}

// heartbeat sends a heartbeat if it is time for one.
func (s *source) heartbeat(ctx context.Context) (sent bool, err error) {
	every := s.Duration("heartbeat.interval.ms")
	if every == 0 || time.Now().Before(s.beat) {
		return false, nil
	}
	s.beat = time.Now().Add(every)
	s.out = append(s.out, s.maker.Heartbeat(s.Heartbeats(), time.Now()))
	if query := s.String("heartbeat.action.query"); query != "" {
		_, err = client.Ask(ctx, func(ctx context.Context) (any, error) { return s.db.Exec(ctx, query) })
		if err != nil {
			err = fmt.Errorf("heartbeat.action.query: %w; fix the query or remove it: the slot advances without it", err)
		}
	}
	return true, err
}

// watch checks the slot and the publication when it is time. It tells the worker how much log the slot holds back,
// and what users have to know.
func (s *source) watch(ctx context.Context) error {
	if time.Since(s.looked) < s.watchInterval() || s.String("snapshot.mode") == config.InitialOnly {
		return nil
	}
	_, err := client.Ask(ctx, func(ctx context.Context) (any, error) { return nil, s.inspect(ctx) })
	s.looked = time.Now()
	return err
}

func (s *source) inspect(ctx context.Context) error {
	now, err := s.findSlot(ctx, s.db)
	if err != nil {
		return err
	}
	if err := s.checkUsable(now); err != nil { // no stream holds the slot during a snapshot
		return err
	}
	if err := s.checkRenames(ctx); err != nil {
		return err
	}
	if err := s.checkMembers(ctx); err != nil || s.Backlog == nil {
		return err
	}
	note := ""
	if limit := s.Int("slot.wal.limit.bytes"); limit > 0 && now.held > limit {
		note, err = s.warning(ctx, now)
	}
	s.Backlog(now.held, strings.TrimSpace(s.note+" "+note))
	return err
}

// warning says why a slot holds so much back, and what comes next.
func (s *source) warning(ctx context.Context, now slot) (string, error) {
	var most, oldest string
	var pid int
	if err := s.db.QueryRow(ctx, "SELECT current_setting('max_slot_wal_keep_size')").Scan(&most); err != nil {
		return "", err
	}
	err := s.db.QueryRow(ctx, "SELECT pid, date_trunc('second', xact_start)::text FROM pg_stat_activity WHERE backend_xid IS NOT NULL AND xact_start < now() - interval '1 minute' ORDER BY xact_start LIMIT 1").Scan(&pid, &oldest)
	if err != nil && !client.IsNone(err) {
		return "", err
	}
	text := fmt.Sprintf("slot %s holds back %d MiB of the server's log, more than slot.wal.limit.bytes. ", s.Slot, now.held>>20)
	if pid != 0 {
		text += fmt.Sprintf("Process %d has had a transaction open since %s, which keeps it: SELECT pg_terminate_backend(%d) ends that. ", pid, oldest, pid)
	}
	if most == "-1" {
		return text + "The server keeps all of it until its disk is full; max_slot_wal_keep_size sets a bound.", nil
	}
	text += "At " + most + " the server gives the slot up. Then the connector "
	if s.rereads() {
		return text + "reads all rows again.", nil
	}
	return text + "stops and says so; with snapshot.mode=when_needed it would read all rows again.", nil
}
