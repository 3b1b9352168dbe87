package source

import (
	"context"
	"log/slog"
	"time"
)

const (
	// longPass is how many rows a pass has that takes so long that people want to know how far
	// it is: the first load of a table, or what gathered while the source was away.
	longPass = 10_000
	// countTime bounds the counting of its rows.
	countTime = 30 * time.Second
)

// progress is how far a pass is.
type progress struct {
	tell        func(what string, done, total int64)
	count       string // asks for the number of its rows
	args        []any
	done, total int64 // total is 0 if it is not known
}

// passed counts rows that were read. Those of a pass are counted in the database only when it
// turns out to be long.
func (s *scan) passed(ctx context.Context, rows int) {
	p := &s.progress
	before := p.done
	p.done += int64(rows)
	switch {
	case p.done < longPass:
		return
	case before < longPass && s.pass != nil:
		limited, cancel := context.WithTimeout(ctx, countTime)
		defer cancel()
		if err := s.db.QueryRowContext(limited, p.count, p.args...).Scan(&p.total); err != nil {
			s.notes.log.Warn("the rows of a table cannot be counted, so its progress has no total",
				slog.String("table", s.what), slog.Any("error", s.mask(err)))
			p.total = 0
		}
	}
	if s.pass == nil { // it has come to its end
		p.tell(s.what, p.done, p.done)
		s.progress = progress{tell: p.tell}
		return
	}
	if p.total > 0 { // rows may have come since they were counted
		p.total = max(p.total, p.done+1)
	}
	p.tell(s.what, p.done, p.total)
}
