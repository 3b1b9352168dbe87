package source

import (
	"fmt"

	"github.com/weirstream/weir/connect/plugin"
)

// checkOffset refuses an offset that a source would pass over, and so begin anew, or that is
// before the first row that it would ever read.
func checkOffset(c plugin.Config, p plugin.Position) error {
	table, isTable := p.Partition["table"].(string)
	if !isTable {
		if table, isTable = p.Partition["query"].(string); !isTable {
			return fmt.Errorf(`the partition of an offset has to be {"protocol": "1", "table": "..."} or {"query": "query"}, and is %v`, p.Partition)
		}
	}
	for name, value := range p.Offset {
		n, whole := value.(int64)
		switch {
		case name != "incrementing" && name != "timestamp" && name != "timestamp_nanos":
			return fmt.Errorf("the offset of %s has a field %s; want incrementing, timestamp and timestamp_nanos", table, name)
		case !whole:
			return fmt.Errorf("the offset of %s: %s has to be a whole number, and is %v", table, name, value)
		case name == "timestamp_nanos" && (n < 0 || n >= 1e9):
			return fmt.Errorf("the offset of %s: timestamp_nanos has to be between 0 and 999999999, and is %d", table, n)
		case name == "incrementing" && n < min(c.Int("incrementing.initial"), -1):
			return fmt.Errorf("the offset of %s: incrementing is %d, but a source begins behind %d; incrementing.initial sets where", table, n, c.Int("incrementing.initial"))
		}
	}
	return nil
}
