// Package history records where the results of a trial come from, and explains single rows.
//
// Each input record, write to a store and sent record is an event in a journal on disk, which names the events that have caused it.
// Memory has only the last event of each row. A record carries its event through a topic in a header.
package history

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/processor"
)

// Kind is what has happened in an [Event].
type Kind int8

// The kinds. The history ends at the first four.
const (
	Input    Kind = iota // a record was read from a topic of the user's
	InFlight             // or one that production has written to a repartition topic
	Restored             // a row of production's state was read
	Global               // or one of a global table
	Write
	Join // an operator has combined its causes, and stored nothing
	Send
)

// Event is a step in a history.
type Event struct {
	Kind       Kind
	Node       string
	Topic      string // or the store
	Partition  int32
	Offset     int64
	Time       int64
	Start, End int64 // of a window or session
	Key, Value []byte
	Causes     []host.Cause
	Through    []string // the nodes between the first cause and the event
}

// Journal has the events of all tasks. It is safe for concurrent use.
type Journal struct {
	app   string
	graph *graph.Topology
	index *graph.Index
	file  env.File

	mu      sync.Mutex
	buf     []byte
	written int64
	err     error
	tasks   map[processor.TaskID]map[uint64]row // they outlast a task that is opened again
}

// NewJournal returns an empty journal for an app.
func NewJournal(app string, g *graph.Topology, file env.File) *Journal {
	return &Journal{app: app, graph: g, index: g.Index(), file: file, tasks: map[processor.TaskID]map[uint64]row{}}
}

// add appends an event. Its cause is its position plus one, so causes are lower than their effects.
func (j *Journal) add(e *Event) host.Cause {
	j.mu.Lock()
	defer j.mu.Unlock()
	at := len(j.buf)
	b := kbin.AppendVarintString(kbin.AppendVarintString(append(j.buf, 0, 0, 0, 0, byte(e.Kind)), e.Node), e.Topic)
	for _, n := range [...]int64{int64(e.Partition), e.Offset, e.Time, e.Start, e.End, int64(len(e.Causes)), int64(len(e.Through))} {
		b = kbin.AppendVarlong(b, n)
	}
	for _, c := range e.Causes {
		b = kbin.AppendVarlong(b, int64(c))
	}
	for _, node := range e.Through {
		b = kbin.AppendVarintString(b, node)
	}
	j.buf = kbin.AppendVarintBytes(kbin.AppendVarintBytes(b, e.Key), e.Value)
	binary.BigEndian.PutUint32(j.buf[at:], uint32(len(j.buf)-at-4))
	cause := host.Cause(j.written) + host.Cause(at) + 1
	if len(j.buf) >= 1<<20 {
		j.flush()
	}
	return cause
}

func (j *Journal) flush() {
	if _, err := j.file.WriteAt(j.buf, j.written); err != nil {
		j.err = cmp.Or(j.err, fmt.Errorf("write the history: %w; set TMPDIR to a directory with room", err))
	}
	j.written, j.buf = j.written+int64(len(j.buf)), j.buf[:0]
}

// read returns an event, once no task runs.
func (j *Journal) read(c host.Cause) (*Event, error) {
	if len(j.buf) > 0 {
		j.flush()
	}
	if j.err != nil {
		return nil, j.err
	}
	b := make([]byte, 4)
	_, err := j.file.ReadAt(b, int64(c)-1)
	if err == nil {
		b = make([]byte, binary.BigEndian.Uint32(b))
		_, err = j.file.ReadAt(b, int64(c)+3)
	}
	if err != nil {
		return nil, fmt.Errorf("read the history: %w", err)
	}
	in := kbin.Reader{Src: b}
	e := &Event{
		Kind: Kind(in.Int8()), Node: in.VarintString(), Topic: in.VarintString(),
		Partition: int32(in.Varlong()), Offset: in.Varlong(), Time: in.Varlong(), Start: in.Varlong(), End: in.Varlong(),
	}
	causes, through := in.Varlong(), in.Varlong()
	for range causes {
		e.Causes = append(e.Causes, host.Cause(in.Varlong()))
	}
	for range through {
		e.Through = append(e.Through, in.VarintString())
	}
	e.Key, e.Value = in.VarintBytes(), in.VarintBytes()
	return e, nil
}
