package commit

import (
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/host"
)

// The reader of an output may judge a record by the earlier ones of its partition only if one task has written them all. The topology cannot
// tell: it depends on how the producers have placed the input. So a task checks each record, and commits the result with it. Without
// transactions, a reader could get a record before that commit.

// PlaceCheck keeps the [Place] of a task. Without a call of Resume, it has no outputs.
type PlaceCheck struct {
	Place

	app   *App
	topic string // of the last record
	bit   int64  // of that topic
}

// Resume continues from the last commit of an input, whose topic has some partitions. last may be nil.
func (p *PlaceCheck) Resume(app *App, partitions int32, last *Writer, hasRun bool) {
	if p.app == nil {
		p.app, p.Outputs = app, -1
	}
	p.Outputs &= app.KeptInPlace(last)
	p.Partitions = max(p.Partitions, partitions, 1)
	// Either a reset has erased where the earlier records went, or the source has grown.
	if last == nil && hasRun || last != nil && p.Partitions%max(last.Place.Partitions, 1) != 0 {
		p.Outputs = 0
	}
}

// Check takes note of a record that the task of a partition sends.
func (p *PlaceCheck) Check(o *host.Outgoing, partition int32) {
	if p.Outputs == 0 || p.Partitions == 1 {
		return
	}
	if o.Topic != p.topic {
		p.topic, p.bit = o.Topic, p.app.Bit(o.Topic)
	}
	if p.Outputs&p.bit != 0 && !goesTo(o, graph.KeyClass{Partition: partition, Of: p.Partitions}) {
		p.Outputs &^= p.bit
	}
}

func goesTo(o *host.Outgoing, own graph.KeyClass) bool {
	switch {
	case o.Partition >= 0:
		return own.Has(uint32(o.Partition))
	case o.Choose != nil:
		return false
	case o.PartitionKey != nil:
		return own.Has(graph.Hash(o.PartitionKey))
	default:
		return o.Key != nil && own.Has(graph.Hash(o.Key))
	}
}
