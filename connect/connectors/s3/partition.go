package s3

import (
	"slices"
	"time"

	"github.com/weirstream/weir/connect/connectors/s3/internal/format"
	"github.com/weirstream/weir/connect/plugin"
)

const (
	// maxOpenGroups bounds the objects that a partition has open, and with them the duration of a flush.
	maxOpenGroups = 1000
	// groupBytes is about the memory of an empty group, and spanBytes that of a span.
	groupBytes, spanBytes = 512, 16
)

// partitionID names a partition of one incarnation of a topic.
type partitionID struct {
	plugin.Place
	log string
}

// groupKey is equal for records that can share an object.
type groupKey struct {
	prefix  string // the object's name, up to the offset
	views   int    // how many of the views are written: a tombstone lacks the last one
	layouts [maxViews]*format.Layout
}

// group holds the records of one object, and of the objects with their keys and headers.
type group struct {
	groupKey
	first, last int64     // offsets as the user knows them, which differ from those that were read for replayed dead letters
	offsets     offsetSet // as they were read
	records     int
	renamed     bool // the records were read from another topic than the one in the name
	data        [maxViews][]byte
}

func (g *group) size() int64 {
	n := groupBytes + len(g.prefix) + spanBytes*cap(g.offsets.spans)
	for _, data := range g.data {
		n += cap(data)
	}
	return int64(n)
}

// partition buffers the records of a Kafka partition. All open groups are sealed together, so the sealed groups hold exactly
// the buffered records below some offset, which can be committed once they are written.
type partition struct {
	partitionID
	ledger    *ledger
	retention retention

	start     int64 // the first offset that this task received
	next      int64 // the offset after the last accepted record
	committed int64 // the result of the previous flush, which the worker has committed since
	deleted   bool  // the topic has been re-created

	sealed []*group

	open     map[groupKey]*group
	records  int       // in the open groups
	bytes    int64     // of the open groups
	first    int64     // the lowest offset in the open groups
	base     time.Time // the time of the first of their records that has one
	deadline time.Time // when the open groups are due; zero for never
}

// add copies an encoded record into its group.
func (p *partition) add(r *plugin.Record, e *entry, encoded []byte) {
	g := p.open[e.key]
	if g == nil {
		g = &group{groupKey: e.key, first: r.Offset, renamed: r.Topic != r.Origin.Topic}
		p.open[e.key] = g
	} else {
		p.bytes -= g.size()
	}
	for i := range g.views {
		data := encoded[e.bounds[i]:e.bounds[i+1]]
		if n := len(g.data[i]); n+len(data) > cap(g.data[i]) {
			g.data[i] = slices.Grow(g.data[i], len(data)+min(n, 4<<20)) // append alone would copy each byte five times
		}
		g.data[i] = append(g.data[i], data...)
	}
	g.offsets.add(r.Origin.Offset, r.Origin.Offset+1)
	g.last = r.Offset
	g.records++
	p.records++
	p.bytes += g.size()
}

func (p *partition) seal() {
	for _, g := range p.open {
		p.sealed = append(p.sealed, g)
	}
	p.open, p.records, p.bytes, p.deadline = map[groupKey]*group{}, 0, 0, time.Time{}
}

func (p *partition) isDue(now time.Time) bool { return !p.deadline.IsZero() && !now.Before(p.deadline) }

// sealedOffset returns the offset below which no record is in an open group.
func (p *partition) sealedOffset() int64 {
	if p.records > 0 {
		return p.first
	}
	return p.next
}
