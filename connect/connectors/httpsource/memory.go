package httpsource

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/maphash"
	"time"
)

// digest identifies an idempotency key. Among ten million keys, a new one is mistaken for another with a chance of 1 in 10^22.
type digest [12]byte

// entry is a remembered key.
type entry struct {
	key  digest
	body uint32 // a checksum; 0 for a delivery id, whose sender may render the event again
	at   uint32 // the server's time in Unix seconds, rounded up
}

// entryBytes is the size of an entry in memory and in the journal, which has its numbers in big-endian order.
const entryBytes = 20

func digestOf(text []byte) digest {
	sum := sha256.Sum256(text)
	return digest(sum[:len(digest{})])
}

func secondsOf(t time.Time) uint32 { return uint32(t.Add(time.Second - 1).Unix()) }

func (e entry) appendTo(b []byte) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(append(b, e.key[:]...), e.body), e.at)
}

// shards is the number of lists over which the keys are spread. With ten million keys, a search reads 12 KB in a row.
const shards = 1 << 14

// memory holds the committed idempotency keys, in at most 25 bytes each. It is not safe for concurrent use.
//
// A key is in the list that its hash selects. Each list is in the order of arrival, so keys expire at its front. A map would take up to
// twice the memory, and need a second structure for that order.
type memory struct {
	window time.Duration
	seed   maphash.Seed // or a sender could choose keys that share a list
	lists  [shards][]entry
	size   int64
}

func newMemory(window time.Duration) *memory {
	return &memory{window: window, seed: maphash.MakeSeed()}
}

func (m *memory) listOf(key digest) *[]entry { return &m.lists[maphash.Bytes(m.seed, key[:])%shards] }

// horizon returns the time up to which entries have expired.
func (m *memory) horizon(now time.Time) int64 { return now.Add(-m.window).Unix() }

// find returns the entry of a key, unless that has expired.
func (m *memory) find(key digest, now time.Time) (entry, bool) {
	list, horizon := *m.listOf(key), m.horizon(now)
	for i := len(list) - 1; i >= 0; i-- { // most retries come soon
		if e := &list[i]; e.key == key && int64(e.at) > horizon {
			return *e, true
		}
	}
	return entry{}, false
}

// add adds the entries of a journal, except those that have expired. One from the future counts from now, or it would hold up the
// expiry of all behind it.
func (m *memory) add(entries []byte, now time.Time) {
	for horizon, latest := m.horizon(now), secondsOf(now); len(entries) >= entryBytes; entries = entries[entryBytes:] {
		if at := binary.BigEndian.Uint32(entries[16:]); int64(at) > horizon {
			m.put(entry{key: digest(entries), body: binary.BigEndian.Uint32(entries[12:]), at: min(at, latest)})
		}
	}
}

func (m *memory) put(e entry) {
	list := m.listOf(e.key)
	if n := len(*list); n == cap(*list) { // append would double it
		*list = append(make([]entry, 0, n+n/8+4), *list...)
	}
	*list = append(*list, e)
	m.size++
}

// expire forgets the expired keys. Their memory is freed when their list next grows, or is empty.
func (m *memory) expire(now time.Time) {
	horizon := m.horizon(now)
	for i := range m.lists {
		list := &m.lists[i]
		for len(*list) > 0 && int64((*list)[0].at) <= horizon {
			*list = (*list)[1:]
			m.size--
		}
		if len(*list) == 0 {
			*list = nil
		}
	}
}
