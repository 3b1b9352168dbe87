package source

import (
	"context"
	"log/slog"
	"time"
)

const (
	// longPass is the number of rows from which a pass reports progress, typically during the initial load of a table or
	// while catching up after downtime.
	longPass = 10_000
	// countTimeout limits the query that counts the rows of a pass.
	countTimeout = 30 * time.Second
)

// progress tracks how many rows of a pass have been read.
type progress struct {
	report      func(name string, done, total int64)
	count       string // query for the total number of rows
	args        []any
	done, total int64 // total is 0 if it is not known
}

// reportProgress adds to the number of rows read. The total is queried only once the pass turns out to be long.
func (s *scan) reportProgress(ctx context.Context, rows int) {
	p := &s.progress
	before := p.done
	p.done += int64(rows)
	switch {
	case p.done < longPass:
		return
	case before < longPass && s.pass != nil:
		limited, cancel := context.WithTimeout(ctx, countTimeout)
		defer cancel()
		if err := s.db.QueryRowContext(limited, p.count, p.args...).Scan(&p.total); err != nil {
			s.log.Warn("the rows of a table cannot be counted, so its progress has no total",
				slog.String("table", s.name), slog.Any("error", s.mask(err)))
			p.total = 0
		}
	}
	if s.pass == nil { // the pass has finished
		p.report(s.name, p.done, p.done)
		s.progress = progress{report: p.report}
		return
	}
	if p.total > 0 { // rows may have been added since they were counted
		p.total = max(p.total, p.done+1)
	}
	p.report(s.name, p.done, p.total)
}
