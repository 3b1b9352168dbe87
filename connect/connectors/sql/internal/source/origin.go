package source

import (
	"context"
	"fmt"
	"strings"

	"github.com/weirstream/weir/connect/connectors/sql/internal/decode"
	"github.com/weirstream/weir/connect/plugin"
)

// origin names the objects beneath a table, a view or a query because of which rows can appear behind the position although the
// fence has passed. Each field is the first such object, or "".
type origin struct {
	remote       string // a table whose rows are written on another server
	materialized string // a materialized view
	sequence     string // a sequence whose numbers are not used in ascending order
}

// checkOrder raises a condition for all that can put a new row behind the position.
func (s *scan) checkOrder(ctx context.Context) (err error) {
	if s.mode != bulk { // which only clears that of an earlier mode
		if s.origin, err = s.db.origin(ctx, s); err != nil {
			return err
		}
	}
	var texts, remedies []string
	add := func(holds bool, remedy, format string, arg string) {
		if holds {
			texts, remedies = append(texts, fmt.Sprintf(format, s.name, arg)), append(remedies, remedy)
		}
	}
	add(s.origin.materialized != "", "Read the view's tables, or use mode=bulk.",
		"%s has rows of the materialized view %s, and those that a refresh adds before the offset are not sent.", s.origin.materialized)
	add(s.origin.sequence != "" && s.mode == incrementing, "Run ALTER SEQUENCE with CACHE 1 NO CYCLE and a positive INCREMENT, or use a mode with a timestamp.",
		"%s takes numbers from sequence %s, which has a CACHE, cycles or counts down, so a row may get a number before the offset, and is then not sent.",
		s.origin.sequence)
	add(s.mode != bulk && s.query != "" && limitsRows(s.db.tokens(s.query)), "To send all rows, move the limit to query.suffix.",
		"A subquery of the %s has a %s, and the rows that it leaves out are not sent once the offset has passed them.", "LIMIT")
	add(s.numericTime() != "", "Use mode=incrementing, or a query that converts it with FROM_UNIXTIME.",
		"Column %[2]s of %[1]s holds numbers, which the server does not compare as times since 1970, so such rows are not sent.", s.numericTime())
	s.status.Update(len(texts) > 0, plugin.TaskCondition{Code: mayMissRows, Table: s.name, Text: strings.Join(texts, " "), Remedy: strings.Join(remedies, " ")})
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
