package appreport

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/weirstream/weir/internal/kafka/topicname"
)

const topologySuffix = "/topology"

// maxObjects limits the JSON objects in a value. Without it, "{}," would decode to a hundred times its size.
const maxObjects = 20_000

// Record is a record of the topic.
type Record struct{ Key, Value []byte }

func (r *Report) key() string { return r.App + "/" + r.Instance }

// FiguresRecord returns the record with everything but the topology. If that is too large, it loses the ends of its lists.
func (r *Report) FiguresRecord() (Record, error) {
	figures := *r
	figures.Topology = nil
	for {
		value, err := json.Marshal(&figures)
		if err != nil || fits(value) {
			return Record{[]byte(r.key()), value}, err
		}
		switch tasks, operators, drops := len(figures.Tasks), len(figures.Operators), len(figures.Drops); {
		case tasks+operators+drops == 0:
			return Record{}, fmt.Errorf("a report of %d bytes is too large", len(value))
		case 4*tasks >= max(operators, drops): // a task takes more space
			figures.Tasks = figures.Tasks[:tasks/2]
		case operators >= drops:
			figures.Operators = figures.Operators[:operators/2]
		default:
			figures.Drops = figures.Drops[:drops/2]
		}
		figures.Truncated = true
	}
}

// TopologyRecord returns the record with the topology. If that is too large, it loses its processors, and then its last
// sub-topologies.
func (r *Report) TopologyRecord() (Record, error) {
	t := *r.Topology
	header := Report{App: r.App, Instance: r.Instance, State: r.State, TimeMs: r.TimeMs, TopologyID: r.TopologyID, Topology: &t}
	for {
		value, err := json.Marshal(&header)
		switch {
		case err != nil || fits(value):
			return Record{[]byte(r.key() + topologySuffix), value}, err
		case !header.Truncated:
			t.Subtopologies, header.Truncated = withoutProcessors(t.Subtopologies), true
		case len(t.Subtopologies)+len(t.GlobalStores) == 0:
			return Record{}, fmt.Errorf("a report of %d bytes is too large", len(value))
		default:
			t.Subtopologies, t.GlobalStores = t.Subtopologies[:len(t.Subtopologies)/2], t.GlobalStores[:len(t.GlobalStores)/2]
		}
	}
}

func withoutProcessors(subs []Subtopology) []Subtopology {
	short := make([]Subtopology, len(subs))
	for i, s := range subs {
		short[i] = Subtopology{ID: s.ID, Stores: s.Stores}
		for _, n := range s.Nodes {
			if n.Type != Processor {
				n.Successors = nil
				short[i].Nodes = append(short[i].Nodes, n)
			}
		}
	}
	return short
}

// objects returns an upper bound for the number of structs that a value decodes to. In a list, null is one too.
func objects(value []byte) int {
	return bytes.Count(value, []byte("{")) + bytes.Count(value, []byte("null"))
}

func fits(value []byte) bool { return len(value) <= MaxBytes && objects(value) <= maxObjects }

// decode parses a record that is not a tombstone. Whoever may write the topic may write anything.
func decode(key string, value []byte) (*Report, error) {
	if !fits(value) {
		return nil, errors.New("the value is too large")
	}
	r := new(Report)
	if err := json.Unmarshal(value, r); err != nil {
		return nil, err
	}
	want := r.key()
	if r.Topology != nil {
		want += topologySuffix
	}
	if key != want {
		return nil, errors.New("the key does not match the value")
	}
	return r, errors.Join(topicname.Check(r.App), topicname.Check(r.Instance))
}
