package history

import (
	"maps"
	"slices"
)

// Record is a record as a replica serves it. An empty value is a tombstone.
type Record struct {
	Offset     int64
	Key, Value string
	Aborted    bool // according to the replica's aborted transaction index
}

// Replica is the content of a partition as one broker serves it when it is the leader.
type Replica struct {
	Broker                 int32
	Start, LastStable, End int64
	Records                []Record // in offset order
}

// Update is a record that was sent to a compacted topic. An empty value is a tombstone.
type Update struct {
	Key, Value string
	Outcome    Outcome
}

// state returns the last committed value of each key that is not deleted.
func (r Replica) state() map[string]string {
	state := map[string]string{}
	for _, record := range r.Records {
		switch {
		case record.Aborted:
		case record.Value == "":
			delete(state, record.Key)
		default:
			state[record.Key] = record.Value
		}
	}
	return state
}

// CheckState compares a replica of a compacted partition with the updates that were sent to it, in order. Each key must
// have the value of its last acknowledged update, or of a later one whose outcome is unknown. It returns the anomalies.
func (r Replica) CheckState(updates []Update) []string {
	c := &checker{found: map[string]int{}}
	allowed, aborted := map[string][]string{}, map[Update]bool{}
	for _, u := range updates {
		if allowed[u.Key] == nil {
			allowed[u.Key] = []string{""}
		}
		switch u.Outcome {
		case Acked:
			allowed[u.Key] = []string{u.Value}
		case Unknown:
			allowed[u.Key] = append(allowed[u.Key], u.Value)
		case Aborted:
			aborted[u] = true
		}
	}
	state := r.state()
	for _, key := range keysOf(allowed, state) {
		got, want := state[key], allowed[key]
		switch {
		case slices.Contains(want, got):
		case want == nil:
			c.add("phantom", "broker %d has the key %q, which was never sent", r.Broker, key)
		case got != "" && aborted[Update{key, got, Aborted}]:
			c.add("aborted-read", "broker %d has %q for the key %q", r.Broker, got, key)
		case want[0] == "":
			c.add("deleted-key-returns", "broker %d has %q for the key %q", r.Broker, got, key)
		default:
			c.add("lost-write", "broker %d has %q for the key %q, and %q was acknowledged", r.Broker, got, key, want[0])
		}
	}
	return c.anomalies
}

// CompareReplicas returns how the replicas of a partition differ from the first. Each deletes and compacts at its own pace, so
// records are compared from the higher of the two log start offsets, and compacted partitions by their resulting state.
func CompareReplicas(replicas []Replica, compacted bool) []string {
	c := &checker{found: map[string]int{}}
	for i := 1; i < len(replicas); i++ {
		a, b := replicas[0], replicas[i]
		switch {
		case a.End != b.End || a.LastStable != b.LastStable:
			c.add("replicas-differ", "last stable offset and end are %d and %d on broker %d, %d and %d on broker %d",
				a.LastStable, a.End, a.Broker, b.LastStable, b.End, b.Broker)
		case compacted:
			c.compareStates(a, b)
		default:
			c.compareRecords(a, b)
		}
	}
	return c.anomalies
}

func (c *checker) compareStates(a, b Replica) {
	ofA, ofB := a.state(), b.state()
	for _, key := range keysOf(ofA, ofB) {
		if ofA[key] != ofB[key] {
			c.add("replicas-differ", "the key %q has %q on broker %d, %q on broker %d", key, ofA[key], a.Broker, ofB[key], b.Broker)
		}
	}
}

func (c *checker) compareRecords(a, b Replica) {
	start := max(a.Start, b.Start)
	ofA, ofB := a.from(start), b.from(start)
	for i := range min(len(ofA), len(ofB)) {
		if ofA[i] != ofB[i] {
			c.add("replicas-differ", "broker %d has %+v where broker %d has %+v", a.Broker, ofA[i], b.Broker, ofB[i])
			return
		}
	}
	if len(ofA) != len(ofB) {
		c.add("replicas-differ", "from offset %d, broker %d has %d records, broker %d has %d", start, a.Broker, len(ofA), b.Broker, len(ofB))
	}
}

// from returns the records at or after offset.
func (r Replica) from(offset int64) []Record {
	return slices.DeleteFunc(slices.Clone(r.Records), func(record Record) bool { return record.Offset < offset })
}

// keysOf returns the sorted union of the keys of two maps.
func keysOf[A, B any](a map[string]A, b map[string]B) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}
