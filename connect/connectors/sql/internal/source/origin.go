package source

import (
	"context"
	"fmt"

	"github.com/weirstream/weir/connect/connectors/internal/notes"
	"github.com/weirstream/weir/connect/connectors/sql/internal/decode"
)

// origin names the objects beneath a table, a view or a query because of which rows can appear behind the position although the
// fence has passed. Each field is the first such object, or "".
type origin struct {
	remote       string // a table whose rows are written on another server
	materialized string // a materialized view
	sequence     string // a sequence whose numbers are not used in ascending order
}

// checkOrder adds status notes for all that can put a new row behind the position.
func (s *scan) checkOrder(ctx context.Context) (err error) {
	if s.mode == bulk {
		return nil
	}
	if s.origin, err = s.db.origin(ctx, s); err != nil {
		return err
	}
	note := func(kind string, applies bool, format string, args ...any) {
		text := ""
		if applies {
			text = fmt.Sprintf(format, args...)
		}
		s.notes.Set(notes.Key{Table: s.name, Kind: kind}, text)
	}
	note("remote", s.origin.remote != "" && s.fenced && s.delay == 0, "%s has rows that are written on another server (table %s), "+
		"whose open transactions the source cannot see, so rows that commit late may be lost; set timestamp.delay.interval.ms to the "+
		"longest transaction plus the replication lag, or read from that server", s.name, s.origin.remote)
	note("materialized", s.origin.materialized != "", "%s has rows of the materialized view %s, and those that a refresh adds before "+
		"the offset are not sent; read the view's tables, or use mode=bulk", s.name, s.origin.materialized)
	note("sequence", s.origin.sequence != "" && s.mode == incrementing, "%s takes numbers from sequence %s, which has a CACHE, cycles "+
		"or counts down, so a row may get a number before the offset, and is then not sent; run ALTER SEQUENCE with CACHE 1 NO CYCLE "+
		"and a positive INCREMENT, or use a mode with a timestamp", s.name, s.origin.sequence)
	note("limit", s.query != "" && limitsRows(s.db.tokens(s.query)), "a subquery of the %s has a LIMIT, and the rows that it leaves "+
		"out are not sent once the offset has passed them; move the limit to query.suffix", s.name)
	numeric := s.numericTime()
	note("order", numeric != "", "column %s of %s holds numbers, which the server does not compare as times since 1970, so such rows are "+
		"not sent; use mode=incrementing, or a query that converts it with FROM_UNIXTIME", numeric, s.name)
	return nil
}

// numericTime returns the name of a timestamp column in MySQL that has a type for integers, or "".
func (s *scan) numericTime() string {
	for _, c := range s.times {
		if s.db.Kind.IsMySQL() && decode.IsInteger(c.Column) && c.Kind != "year" {
			return c.Name
		}
	}
	return ""
}
