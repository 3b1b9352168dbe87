package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
)

// request is a snapshot of a table that a signal asked for.
type request struct {
	table     string
	key       []string // of the last row that was read, nil for none
	condition string   // of the rows that are wanted
}

// part is a part of a table that was read while changes go on. Its rows wait until the stream has
// come to point: changes that were committed before the part was read have become records by then. A row
// that the stream told of in the meantime is dropped, because its record is newer.
type part struct {
	table *catalog.Published
	shape *change.Shape
	rows  map[string][]change.Cell // by their keys
	order []string
	last  []string // key of the last row
	point uint64
	ended bool // there are no rows behind it
}

// signal carries out a row of the table with signals: an id, a type and data.
func (s *source) signal(ctx context.Context, t *change.Table, row []change.Cell) error {
	if len(row) < 3 {
		s.Log.Warn("a signal needs the columns id, type and data", slog.String("table", t.String()))
		return nil
	}
	kind, c := row[1].Text, debezium.Command{}
	if row[2].Kind == change.Text && strings.TrimSpace(row[2].Text) != "" {
		if err := json.Unmarshal([]byte(row[2].Text), &c); err != nil {
			s.Log.Warn("the data of a signal is no JSON that fits", slog.String("id", row[0].Text), slog.Any("error", err))
			return nil
		}
	}
	s.Log.Info("signal", slog.String("id", row[0].Text), slog.String("type", kind))
	switch kind {
	case "execute-snapshot":
		return s.request(ctx, c)
	case "stop-snapshot":
		s.at.asked = slices.DeleteFunc(slices.Clone(s.at.asked), func(r request) bool { return len(c.Tables) == 0 || debezium.Matches(c.Tables, r.table) })
		s.part = nil
	case "pause-snapshot":
		s.at.resting = true
	case "resume-snapshot":
		s.at.resting = false
	case "log":
		s.Log.Info("a signal says", slog.String("message", c.Message), slog.Any("offset", s.at.offset()))
	default:
		s.Log.Warn("nobody knows this type of signal", slog.String("id", row[0].Text), slog.String("type", kind))
	}
	return nil
}

// request notes the tables that a signal wants to be read.
func (s *source) request(ctx context.Context, c debezium.Command) error {
	tables, err := client.Ask(ctx, func(ctx context.Context) ([]catalog.Published, error) { return s.catalog.PublishedTables(ctx) })
	if err != nil {
		return err
	}
	asked, found := slices.Clone(s.at.asked), false
	for i := range tables {
		name := tables[i].String()
		if !debezium.Matches(c.Tables, name) {
			continue
		}
		r := request{table: name, condition: c.Condition}
		for _, x := range c.Conditions {
			if debezium.Matches([]string{x.Table}, name) {
				r.condition = x.Filter
			}
		}
		asked, found = append(asked, r), true
	}
	if !found {
		s.Log.Warn("a signal asks for tables that the connector does not read", slog.Any("tables", c.Tables))
	}
	s.at.asked = asked
	return nil
}

// parts sends the part that waits, if its time has come, and reads the next one. It is called
// between transactions.
func (s *source) parts(ctx context.Context) (err error) {
	if p := s.part; p != nil {
		if s.at.commit < p.point {
			return nil
		}
		s.send(p)
	}
	if len(s.at.asked) == 0 || s.at.resting || s.snapshot != nil {
		return nil
	}
	s.part, err = client.Ask(ctx, s.nextPart)
	return err
}

// send makes the records of a part.
func (s *source) send(p *part) {
	now := time.Now()
	for _, key := range p.order {
		if row := p.rows[key]; row != nil {
			s.out = p.shape.Append(s.out, &change.Moment{Time: now, Now: now, Snapshot: "incremental", Last: s.at.commit, LSN: s.at.commit}, change.Read, nil, row)
		}
	}
	s.part = nil
	if s.at.asked = slices.Clone(s.at.asked); p.ended {
		s.Log.Info("the table is read, as a signal asked", slog.String("table", p.table.String()))
		s.at.asked = s.at.asked[1:]
		return
	}
	s.at.asked[0].key = p.last
}

// nextPart reads the next part of the table that is wanted first, nil if it has to be tried again.
func (s *source) nextPart(ctx context.Context) (*part, error) {
	want := s.at.asked[0]
	tables, err := s.catalog.PublishedTables(ctx)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(tables, func(p catalog.Published) bool { return p.String() == want.table })
	if at < 0 {
		s.Log.Warn("a table that a signal asked for is gone", slog.String("table", want.table))
		s.at.asked = s.at.asked[1:]
		return nil, nil
	}
	if _, err := s.db.Exec(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"); err != nil {
		return nil, err
	}
	p, err := s.readPart(ctx, &tables[at], want)
	if _, end := s.db.Exec(ctx, "ROLLBACK"); err == nil {
		err = end
	}
	if err != nil || p == nil {
		return nil, err
	}
	return p, s.db.QueryRow(ctx, "SELECT (pg_current_wal_insert_lsn() - '0/0')::bigint").Scan(&p.point)
}

func (s *source) readPart(ctx context.Context, t *catalog.Published, want request) (*part, error) {
	var seen string
	if err := s.db.QueryRow(ctx, "SELECT pg_current_snapshot()::text").Scan(&seen); err != nil {
		return nil, err
	}
	if s.late(seen) {
		return nil, nil
	}
	x, err := s.look(ctx, s.db, t, int(s.Int("incremental.snapshot.chunk.size")))
	if err != nil {
		return nil, err
	}
	if len(x.key) == 0 {
		s.Log.Warn("a signal asks for a table that has no key; nothing could tell which of its rows are newer", slog.String("table", want.table))
		s.at.asked = s.at.asked[1:]
		return nil, nil
	}
	x.after, x.condition = want.key, want.condition
	p := &part{table: t, shape: x.shape, rows: map[string][]change.Cell{}}
	for len(p.order) < x.part && !p.ended {
		row, err := x.next()
		if err != nil {
			return nil, fmt.Errorf("read %s, as a signal asked: %w", want.table, err)
		}
		if row == nil {
			p.ended = true
			break
		}
		p.last = x.keyOf(row)
		name := strings.Join(p.last, "\x00")
		p.rows[name], p.order = row, append(p.order, name)
	}
	return p, x.close()
}

// late says that a snapshot, such as 10:20:10,14, does not see a transaction that the stream has
// told of already: it was committed, and others may still not see it for a moment. A row of
// before would then come behind its change.
func (s *source) late(snapshot string) bool {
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
	return slices.ContainsFunc(s.recent[:min(s.transactionsRead, len(s.recent))], func(xid uint32) bool { return open[xid] || int32(xid-uint32(end)) >= 0 })
}

// touched drops the rows of a part that the stream tells of.
func (s *source) touched(t *change.Table, sides ...[]change.Cell) {
	if s.part == nil || s.part.table.String() != t.String() {
		return
	}
	for _, row := range sides {
		if row == nil {
			continue
		}
		key := make([]string, len(t.Unique))
		for i, name := range t.Unique {
			at := slices.IndexFunc(t.Columns, func(c change.Column) bool { return c.Name == name })
			if at < 0 {
				return
			}
			key[i] = row[at].Text
		}
		delete(s.part.rows, strings.Join(key, "\x00"))
	}
}
