package httpsource

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

// pageSize is the number of keys in a source offset. A commit rewrites the page that it adds to, so a larger one costs bytes in each
// commit, and a smaller one memory in each worker.
const pageSize = 64

// digest identifies an idempotency key.
type digest [2]uint64

// use is the request that had a key first.
type use struct {
	Body uint64 // a digest; 0 for a delivery id, whose sender may render the event again
	At   int64  // the server's time, in Unix milliseconds
}

// entry is a remembered key. It is stored as its four numbers, in big-endian order.
type entry struct {
	Key digest
	Use use
}

func digestOf(text []byte) digest {
	sum := sha256.Sum256(text)
	return digest{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}
}

// page is the content of one source partition.
type page struct {
	number  int
	entries []entry
}

func partitionOf(number int) map[string]any {
	return map[string]any{sourcestate.Key: "idempotency keys", "page": number}
}

func (p page) position() plugin.Position {
	raw, _ := binary.Append(nil, binary.BigEndian, p.entries) // it fails only for a type without a fixed size
	return plugin.Position{Partition: partitionOf(p.number), Offset: map[string]any{"keys": base64.StdEncoding.EncodeToString(raw)}}
}

// memory holds the committed idempotency keys. It is not safe for concurrent use.
//
// Pages are numbered without gaps, since a task can only look its partitions up. So an expired page is emptied and used again, and never
// deleted. That also bounds the keys of the compacted offsets topic, where tombstones would stay for a day.
type memory struct {
	window time.Duration
	uses   map[digest]use
	pages  [][]entry
	open   []int // the pages with room, in the order in which they are filled
	size   int64 // entries in all pages
}

func loadMemory(window time.Duration, position func(partition map[string]any) map[string]any) (*memory, error) {
	m := &memory{window: window, uses: map[digest]use{}}
	for number := 0; ; number++ {
		offset := position(partitionOf(number))
		if offset == nil {
			return m, nil
		}
		text, isText := offset["keys"].(string)
		raw, err := base64.StdEncoding.DecodeString(text)
		entries := make([]entry, min(len(raw)/binary.Size(entry{}), pageSize))
		if n, _ := binary.Decode(raw, binary.BigEndian, entries); err != nil || !isText || n != len(raw) {
			return nil, fmt.Errorf("page %d of the idempotency keys is damaged; stop the connector and reset its offsets, which forgets all keys", number)
		}
		m.store(page{number, entries})
	}
}

func (m *memory) isExpired(u use, now time.Time) bool {
	return now.UnixMilli()-u.At >= m.window.Milliseconds()
}

// find returns the use of a key, unless that has expired.
func (m *memory) find(key digest, now time.Time) (use, bool) {
	u, ok := m.uses[key]
	return u, ok && !m.isExpired(u, now)
}

// plan returns the pages that change if entries are added. It changes nothing: store does, once they are committed.
func (m *memory) plan(entries []entry) (changed []page) {
	for i := 0; len(entries) > 0; i++ {
		p := page{number: len(m.pages) + i - len(m.open)}
		if i < len(m.open) {
			p = page{m.open[i], m.pages[m.open[i]]}
		}
		n := min(pageSize-len(p.entries), len(entries))
		p.entries, entries = slices.Concat(p.entries, entries[:n]), entries[n:]
		changed = append(changed, p)
	}
	return changed
}

// store takes over the next page of a plan, or of the stored ones.
func (m *memory) store(p page) {
	switch isFull := len(p.entries) == pageSize; {
	case p.number == len(m.pages):
		if m.pages = append(m.pages, nil); !isFull {
			m.open = append(m.open, p.number)
		}
	case isFull:
		m.open = m.open[1:]
	}
	for _, e := range p.entries[len(m.pages[p.number]):] {
		if earlier, ok := m.uses[e.Key]; !ok || earlier.At <= e.Use.At { // a key may be used again after it has expired
			m.uses[e.Key] = e.Use
		}
		m.size++
	}
	m.pages[p.number] = p.entries
}

// expire empties the pages in which all keys have expired, and returns their positions. It need not wait for their commit: after a
// failure, the next task expires them again.
func (m *memory) expire(now time.Time) (emptied []plugin.Position) {
	for number, entries := range m.pages {
		if len(entries) == 0 || slices.ContainsFunc(entries, func(e entry) bool { return !m.isExpired(e.Use, now) }) {
			continue
		}
		for _, e := range entries {
			if m.uses[e.Key] == e.Use {
				delete(m.uses, e.Key)
			}
		}
		if len(entries) == pageSize {
			m.open = append(m.open, number)
		}
		m.pages[number], m.size = nil, m.size-int64(len(entries))
		emptied = append(emptied, page{number: number}.position())
	}
	return emptied
}
