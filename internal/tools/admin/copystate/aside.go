package copystate

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/tools/admin/statustopic"
)

// Aside is a table whose changes are not followed. It is copied during weir copy finish.
type Aside struct {
	Table  string `json:"table"`
	Bytes  int64  `json:"bytes"` // in the source
	Reason string `json:"reason"`
	Remedy string `json:"remedy,omitempty"` // a statement for the source, after which the table is followed
	// Stopped means that the reason is a value, and not the table's definition. Only weir copy verify --repair tries it again.
	Stopped bool `json:"stopped,omitempty"`
}

// AsidePart returns the part for [Publish] that has the [Aside] of a table. Each has its own, since there may be thousands.
func AsidePart(table string) string { return "aside/" + table }

// ReadAside returns the tables that a copy has set aside, sorted by name. The copy need not have a status yet.
func ReadAside(ctx context.Context, c kafka.Cluster, cl *kgo.Client, name string) ([]Aside, error) {
	parts, err := statustopic.Read[json.RawMessage](ctx, c, cl, Topic)
	return asideOf(parts, name), err
}

func asideOf(parts map[string]json.RawMessage, name string) (tables []Aside) {
	for _, key := range slices.Sorted(maps.Keys(parts)) {
		var a Aside
		if strings.HasPrefix(key, name+"/"+AsidePart("")) && json.Unmarshal(parts[key], &a) == nil {
			tables = append(tables, a)
		}
	}
	return tables
}
