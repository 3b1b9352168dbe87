package records

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// cursor is a position between records: one offset for each partition. It is written as 0-12_1-40, which needs no escaping in a
// URL. A partition that it lacks was added later, so all its records are after the cursor.
type cursor map[int32]int64

// parseCursor returns nil for an empty text.
func parseCursor(text string) (c cursor, ok bool) {
	if text == "" {
		return nil, true
	}
	c = cursor{}
	for item := range strings.SplitSeq(text, "_") {
		left, right, _ := strings.Cut(item, "-")
		partition, errPartition := strconv.ParseUint(left, 10, 31)
		offset, errOffset := strconv.ParseUint(right, 10, 63)
		if errPartition != nil || errOffset != nil {
			return nil, false
		}
		c[int32(partition)] = int64(offset)
	}
	return c, true
}

// String returns the form that parseCursor reads.
func (c cursor) String() string {
	items := make([]string, 0, len(c))
	for _, partition := range slices.Sorted(maps.Keys(c)) {
		items = append(items, fmt.Sprintf("%d-%d", partition, c[partition]))
	}
	return strings.Join(items, "_")
}
