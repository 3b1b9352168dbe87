package source

import (
	"context"

	"github.com/weirstream/weir/connect/connectors/sql/internal/decode"
)

// origin names the objects beneath a table, a view or a query because of which rows can appear behind the position although the
// fence has passed. Each field is the first such object, or "".
type origin struct {
	remote       string // a table whose rows are written on another server
	materialized string // a materialized view
	sequence     string // a sequence whose numbers are not used in ascending order
}

// checkOrder raises conditions for all that can put a new row behind the position.
func (s *scan) checkOrder(ctx context.Context) (err error) {
	if s.mode != bulk { // which only clears those of an earlier mode
		if s.origin, err = s.db.origin(ctx, s); err != nil {
			return err
		}
	}
	s.update(remoteRows, s.origin.remote != "" && s.fenced && s.delay == 0, "%s has rows that are written on another server (table %s), "+
		"whose open transactions the source cannot see, so rows that commit late may be lost.", s.name, s.origin.remote)
	s.update(materializedRows, s.origin.materialized != "", "%s has rows of the materialized view %s, and those that a refresh adds before "+
		"the offset are not sent.", s.name, s.origin.materialized)
	s.update(sequenceOrder, s.origin.sequence != "" && s.mode == incrementing, "%s takes numbers from sequence %s, which has a CACHE, cycles "+
		"or counts down, so a row may get a number before the offset, and is then not sent.", s.name, s.origin.sequence)
	s.update(subqueryLimit, s.mode != bulk && s.query != "" && limitsRows(s.db.tokens(s.query)), "A subquery of the %s has a LIMIT, and the rows "+
		"that it leaves out are not sent once the offset has passed them.", s.name)
	numeric := s.numericTime()
	s.update(numericTimes, numeric != "", "Column %s of %s holds numbers, which the server does not compare as times since 1970, so such rows are "+
		"not sent.", numeric, s.name)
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
