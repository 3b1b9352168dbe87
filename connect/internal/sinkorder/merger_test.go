package sinkorder

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// convert reads a value "OP NANOS" as a change event, and any other as text.
func convert(from *kgo.Record, to *plugin.Record) bool {
	*to = plugin.Record{}
	if op, text, _ := strings.Cut(string(from.Value), " "); len(op) == 1 {
		nanos, _ := strconv.ParseInt(text, 10, 64)
		to.Value.Data = map[string]any{"op": op, "ts_ns": nanos, "source": map[string]any{}}
	} else if from.Value != nil {
		to.Value.Data = string(from.Value)
	}
	return true
}

// model is a source that writes two topics with one target, their logs, and a task that reads them.
type model struct {
	*rand.Rand

	logs       map[plugin.Place][]*kgo.Record
	stable     map[plugin.Place]int // the records that a consumer can read
	partitions map[string]int
	keyType    int
	clock      int64 // nanoseconds
	epoch      int16
	source     map[string]string // the rows: their topics by key
	values     map[string]string

	merger           *Merger
	fetched, written map[plugin.Place]int
	target           map[string]string
}

func (m *model) send(topic string, partition int, key, op string) {
	p := plugin.Place{Topic: topic, Partition: int32(partition)}
	r := &kgo.Record{
		Topic: topic, Partition: p.Partition, Offset: int64(len(m.logs[p])), Key: []byte(key), Timestamp: time.Unix(0, m.clock), ProducerID: 7, ProducerEpoch: m.epoch,
		Attrs: kgo.NewRecordAttrs(kgo.RecordAttrsOpts{Transactional: true}),
	}
	if op != "" {
		m.clock += 1 + m.Int64N(300_000) // several records have one timestamp
		r.Value = fmt.Append(nil, op, " ", m.clock)
	}
	m.logs[p] = append(m.logs[p], r)
}

func (m *model) change() {
	id, topic := m.IntN(6), []string{"a", "b"}[m.IntN(2)]
	key, home := strconv.Itoa(id), func(topic string) int { return (id*7 + m.keyType) % m.partitions[topic] }
	switch n := m.IntN(40); n {
	case 0:
		m.partitions[topic]++
	case 1:
		m.keyType++
	case 2: // the source restarts on a worker whose clock is behind
		m.epoch, m.clock = m.epoch+1, m.clock-m.Int64N(int64(5*time.Millisecond))
	case 3:
		m.send(topic, m.IntN(m.partitions[topic]), "", "t")
		clear(m.source)
		clear(m.values)
	default:
		if old, exists := m.source[key]; exists && (n < 12 || old != topic) {
			m.send(old, home(old), key, "d")
			m.send(old, home(old), key, "")
			delete(m.source, key)
			delete(m.values, key)
		}
		if n >= 12 {
			m.send(topic, home(topic), key, "u")
			m.source[key], m.values[key] = topic, fmt.Sprint("u ", m.clock)
		}
	}
}

func (m *model) places() (all []plugin.Place) {
	for _, topic := range []string{"a", "b"} {
		for i := range int32(m.partitions[topic]) {
			all = append(all, plugin.Place{Topic: topic, Partition: i})
		}
	}
	return all
}

func (m *model) assign(p plugin.Place) {
	if _, owned := m.fetched[p]; !owned {
		m.fetched[p] = m.written[p]
		m.merger.Assign(p, int64(m.written[p]), m.partitions[p.Topic], "t")
	}
}

func (m *model) restart() {
	m.merger, m.fetched = New(convert), map[plugin.Place]int{}
	m.merger.Alone = true
	for _, p := range m.places() {
		m.assign(p)
	}
}

// read lets a transaction end in one partition, and the task take a step there.
func (m *model) read(p plugin.Place) {
	switch n := m.IntN(10); {
	case n < 3:
		m.stable[p] = len(m.logs[p])
	case n < 4:
		m.assign(p)
	case n < 7:
		if from, owned := m.fetched[p]; owned {
			m.fetched[p] = min(from+1+m.IntN(8), max(m.stable[p], from))
			m.merger.Add(p, m.logs[p][from:m.fetched[p]])
		}
	case n < 8:
		ends := map[string][]int64{}
		for _, p := range m.places() {
			if slices.Contains(m.merger.ToList(), p.Topic) {
				ends[p.Topic] = append(ends[p.Topic], int64(len(m.logs[p])))
			}
		}
		m.merger.Listed(ends)
	default:
		m.merger.Take(1+m.IntN(10), m.write)
	}
}

func (m *model) write(r *kgo.Record, _ *plugin.Record) {
	m.written[plugin.Place{Topic: r.Topic, Partition: r.Partition}] = int(r.Offset) + 1
	switch {
	case r.Value == nil || r.Value[0] == 'd':
		delete(m.target, string(r.Key))
	case r.Value[0] == 't':
		clear(m.target)
	default:
		m.target[string(r.Key)] = string(r.Value)
	}
}

func (m *model) isCaughtUp() bool {
	return !slices.ContainsFunc(m.places(), func(p plugin.Place) bool { return m.written[p] < len(m.logs[p]) })
}

func TestTargetEqualsSourceInAnyOrderOfEvents(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testkit.Size(300, 20_000)) {
		m := &model{
			Rand: rand.New(rand.NewPCG(seed, 0)), logs: map[plugin.Place][]*kgo.Record{}, stable: map[plugin.Place]int{}, clock: int64(time.Hour),
			partitions: map[string]int{"a": 1, "b": 1 + int(seed%2)}, source: map[string]string{}, values: map[string]string{},
			written: map[plugin.Place]int{}, target: map[string]string{},
		}
		m.restart()
		for range 5 {
			for range m.IntN(60) {
				m.change()
				for range m.IntN(1 + int(seed%8)) {
					m.read(m.places()[m.IntN(len(m.places()))])
				}
				if m.IntN(30) == 0 {
					m.restart()
				}
			}
			for steps := 0; !m.isCaughtUp(); steps++ {
				if m.read(m.places()[m.IntN(len(m.places()))]); steps > 100_000 {
					t.Fatalf("seed %d: the merger is stuck, and waits for %v", seed, m.merger.Waits())
				}
			}
			if !maps.Equal(m.target, m.values) {
				t.Fatalf("seed %d: got %v, want %v", seed, m.target, m.values)
			}
		}
	}
}

func take(m *Merger) (values string) {
	m.Take(100, func(r *kgo.Record, _ *plugin.Record) { values += string(r.Key) })
	return values
}

func place(partition int32) plugin.Place { return plugin.Place{Topic: "a", Partition: partition} }

func TestSinglePartitionsAreNeitherConvertedNorListed(t *testing.T) {
	t.Parallel()
	m := New(nil)
	m.Assign(place(0), 0, 1, "a")
	m.Assign(plugin.Place{Topic: "b"}, 0, 1, "b")
	if m.IsNeeded() {
		t.Error("the merger is needed")
	}
	if m.Add(place(0), []*kgo.Record{{Key: []byte("x")}}); m.ToList() != nil || take(m) != "x" || m.IsNeeded() {
		t.Error("the record has waited")
	}
}

func TestEachWaitNamesItsPartition(t *testing.T) {
	t.Parallel()
	m := New(convert)
	m.Assign(place(0), 0, 2, "a")
	m.Assign(place(1), 5, 2, "a")
	m.Add(place(0), []*kgo.Record{{Key: []byte("x")}})
	for _, end := range []int64{Unlisted, 9} {
		m.Listed(map[string][]int64{m.ToList()[0]: {1, end}})
		want := Wait{place(1), true, 5, end}
		if got := m.Waits(); take(m) != "" || m.CanTake() || !slices.Equal(got, []Wait{want}) {
			t.Fatalf("got %v, want %v", got, want)
		}
		m.Skip(want)
	}
	m.Revoke(place(1))
	if m.Alone = true; take(m) != "" || !slices.Equal(m.Waits(), []Wait{{Place: place(1), End: 9}}) {
		t.Errorf("got %v for a partition that is not assigned", m.Waits())
	}
	if m.Alone = false; take(m) != "x" {
		t.Error("the record waits for another task")
	}
}

func TestPartitionThatIsFarAheadIsPaused(t *testing.T) {
	t.Parallel()
	m, large := New(convert), &kgo.Record{Value: make([]byte, maxBytes)}
	m.Assign(place(0), 0, 2, "a")
	m.Add(place(0), []*kgo.Record{large})
	if pause, _ := m.Throttle(); !slices.Equal(pause, []plugin.Place{place(0)}) {
		t.Errorf("paused %v", pause)
	}
	m.Listed(map[string][]int64{"a": {1, 0}})
	take(m)
	if _, resume := m.Throttle(); !slices.Equal(resume, []plugin.Place{place(0)}) {
		t.Errorf("resumed %v", resume)
	}
}

func TestRecordsWithOneTimestamp(t *testing.T) {
	t.Parallel()
	token := func(last string) string {
		id, _ := json.Marshal(`{"_data": "82` + strings.Repeat("0A", 20) + last + `"}`)
		return `{"_id": ` + string(id) + `}`
	}
	for name, c := range map[string]struct{ first, second, want string }{
		"text goes by partition":         {"text", "text", "01"},
		"events of MongoDB":              {token("2"), token("1"), "10"},
		"the halves of a change of key":  {"c 5", "d 5", "10"},
		"a tombstone follows its delete": {"c 5", "", "10"},
	} {
		m := New(convert)
		for i, value := range []string{c.first, c.second} {
			r := &kgo.Record{Key: fmt.Append(nil, i), ProducerID: -1}
			if value != "" {
				r.Value = []byte(value)
			}
			m.Assign(place(int32(i)), 0, 2, "a")
			m.Add(place(int32(i)), []*kgo.Record{r})
		}
		if m.Listed(map[string][]int64{"a": {1, 1}}); take(m) != c.want {
			t.Errorf("%s: the order is not %s", name, c.want)
		}
	}
}

func TestRecordOfAFastClockIsNotStarved(t *testing.T) {
	m, now := New(convert), time.Unix(1e9, 0)
	ahead, busy := plugin.Place{Topic: "t"}, plugin.Place{Topic: "t", Partition: 1}
	m.Assign(ahead, 0, 2, "")
	m.Assign(busy, 0, 2, "")
	m.Add(ahead, []*kgo.Record{{Topic: "t", Value: []byte("ahead"), Timestamp: now.Add(time.Hour)}})
	var taken []string
	for offset := range int64(5) { // each listing finds another record
		m.Add(busy, []*kgo.Record{{Topic: "t", Partition: 1, Offset: offset, Value: fmt.Append(nil, "at", offset), Timestamp: now}})
		m.Listed(map[string][]int64{"t": {1, offset + 2}})
		m.Take(10, func(r *kgo.Record, _ *plugin.Record) { taken = append(taken, string(r.Value)) })
	}
	if want := []string{"at0", "at1", "ahead", "at2", "at3", "at4"}; !slices.Equal(taken, want) {
		t.Errorf("got %v, want %v", taken, want)
	}
}
