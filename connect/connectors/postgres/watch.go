package postgres

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
)

// lookAtSlot is how often a task looks at what its slot holds back.
const lookAtSlot = 10 * time.Second

// again is how soon a part of a table is read again that came too early.
const again = 50 * time.Millisecond

// due is when a task that hears nothing has something to do.
func (s *source) due() time.Time {
	next := s.saved.time.Add(s.Status())
	if s.Int("heartbeat.interval.ms") > 0 && s.beat.Before(next) {
		next = s.beat
	}
	if len(s.at.asked) > 0 && s.part == nil && !s.at.resting {
		return time.Now().Add(again)
	}
	if poll := time.Now().Add(signalInterval); s.signals.topic.Active() && poll.Before(next) {
		next = poll
	}
	if look := s.looked.Add(lookAtSlot); look.Before(next) {
		next = look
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
			err = fmt.Errorf("heartbeat.action.query: %w", err)
		}
	}
	return true, err
}

// watch tells the worker how much log the slot holds back, and what will happen if that grows.
func (s *source) watch(ctx context.Context) error {
	if time.Since(s.looked) < lookAtSlot {
		return nil
	}
	if s.looked = time.Now(); s.Backlog == nil {
		return nil
	}
	now, err := client.Ask(ctx, func(ctx context.Context) (slot, error) { return s.findSlot(ctx, s.db) })
	if err != nil || !now.there {
		return err
	}
	note := ""
	if limit := s.Int("slot.wal.limit.bytes"); limit > 0 && now.held > limit {
		note, err = client.Ask(ctx, func(ctx context.Context) (string, error) { return s.warning(ctx, now) })
	}
	s.Backlog(now.held, note)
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
	if mode := s.String("snapshot.mode"); mode == config.WhenNeeded || mode == config.Always {
		return text + "reads all rows again.", nil
	}
	return text + "stops and says so; with snapshot.mode=when_needed it would read all rows again.", nil
}

// fill reads the values of a row that the server left out because they did not change. If the
// row is gone, placeholders stand for them.
func (s *source) fill(ctx context.Context, table *relation, old, cells []change.Cell) error {
	t := table.Table
	lacking := table.Lacks(old, cells, true)
	if len(lacking) == 0 || len(t.Unique) == 0 {
		return nil
	}
	var names, conditions []string
	var args [][]byte
	for _, at := range lacking {
		names = append(names, client.Quote(t.Columns[at].Name))
	}
	for at, c := range t.Columns {
		for _, name := range t.Unique {
			if c.Name == name {
				args = append(args, []byte(cells[at].Text))
				conditions = append(conditions, fmt.Sprintf("%s = $%d", client.Quote(name), len(args)))
			}
		}
	}
	statement := "SELECT " + strings.Join(names, ", ") + " FROM " + client.Quote(t.Schema, t.Name) + " WHERE " + strings.Join(conditions, " AND ")
	rows, err := client.Ask(ctx, func(ctx context.Context) ([][][]byte, error) {
		r := s.db.PgConn().ExecParams(ctx, statement, args, nil, nil, nil).Read()
		return r.Rows, r.Err
	})
	if gone := client.Code(err); gone == "42703" || gone == "42P01" { // the column or the table is not there any more
		return nil
	}
	if err != nil {
		return s.Explain(fmt.Errorf("unavailable.value.read: %w", err))
	}
	if len(rows) == 0 { // it is gone, or hidden
		return s.checkVisible(ctx, table.told.RelationID)
	}
	for i, at := range lacking {
		if cells[at] = (change.Cell{Kind: change.Null}); rows[0][i] != nil {
			cells[at] = change.Cell{Kind: change.Text, Text: string(rows[0][i])}
		}
	}
	return nil
}
