// Package tablefilter explains the table filters of change capture that match nothing.
package tablefilter

import (
	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// Check returns a cause that has a text if the filters, or an entry of table.include.list, match none of the tables. captures reports
// whether the filters as a whole match one.
func Check(f *debezium.Filters, tables []string, captures bool) stall.Cause {
	c := stall.Cause{
		Kind: stall.MissingSource, Partial: captures, Text: stall.Explain(f.Unmatched(tables), tables, "no table matches %s"),
		Advice: "Each entry of table.include.list must match the whole name of a table, with its schema or database. " +
			"Check the other include and exclude lists and the user's privileges too.",
	}
	if !captures && c.Text == "" {
		c.Text = "no table matches the table filters"
	}
	return c
}
