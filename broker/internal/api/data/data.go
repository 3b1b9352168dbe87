// Package data handles the data plane APIs: Produce, Fetch and related requests. Produce and Fetch do their own decoding
// and encoding, so that records are not copied between a connection and a log.
package data

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/wire"
	"github.com/weirstream/weir/internal/env"
)

// Partitions looks up the partitions that this broker serves. For any other it returns a *kerr.Error or a commitlog
// sentinel error. It is safe for concurrent use and does not block.
type Partitions interface {
	Partition(topic string, index int32) (*partition.Partition, error)
}

// Remote is the broker's tiered storage.
type Remote interface {
	// DeleteRecords moves the start of a tiered partition's remote log.
	DeleteRecords(ctx context.Context, p *partition.Partition, offset int64) error
	// Timeouts returns how long a Fetch and a ListOffsets wait for downloads. They are 0 for a broker without a store.
	Timeouts() (fetch, listOffsets time.Duration)
}

// Deps holds the dependencies of the handlers. All fields except the limits are required.
type Deps struct {
	NodeID       int32
	Image        func() *metadata.Image
	Partitions   Partitions
	Transactions Transactions
	// SyncMetadata blocks until this broker has applied all metadata that the cluster committed before the call.
	SyncMetadata func(ctx context.Context) error
	// DeleteOnFollowers makes the followers of the partitions delete the records that were deleted here. It returns one error per
	// partition: nil if the followers have done so, or else why that was still unconfirmed when ctx was done.
	DeleteOnFollowers func(ctx context.Context, led []*partition.Partition) []error
	Remote            Remote
	Authorizer        route.Authorizer
	Quota             route.Quota
	Clock             env.Clock
	Logger            *slog.Logger
	Random            func() int32 // source of fetch session ids; safe for concurrent use
	FetchMaxBytes     int          // fetch.max.bytes; 0 means Kafka's 55 MiB
	FetchSessions     int          // max.incremental.fetch.session.cache.slots; 0 means Kafka's 1000, negative disables sessions
	RackAware         bool         // leaders redirect consumers to a follower in their rack
	RackWithoutEpoch  bool         // they also redirect clients that send no leader epoch, and so do not notice a new one
}

// topicIDVersion is the first version of Produce and Fetch that identifies topics by id (KIP-516).
const topicIDVersion = 13

// maxPartitions bounds the topics and partitions of one Produce or Fetch, because
// each takes many times its bytes in memory.
const maxPartitions = 1 << 17

// checkCount fails the reader if a request has more than maxPartitions topics and partitions.
func checkCount(r *wire.Reader, count int) {
	if count > maxPartitions {
		r.Fail("request has too many partitions")
	}
}

// topicRef is a topic name or id from a request, and the topic that it resolves to.
type topicRef struct {
	name string // "" if the id is unknown
	id   [16]byte
	meta *metadata.Topic // nil if the topic does not exist
	err  error           // applies to all its partitions
}

// readTopic reads a topic name or id, depending on the version. It does not allocate for the name of an existing topic.
func readTopic(r *wire.Reader, version int16, img *metadata.Image) (t topicRef) {
	if version >= topicIDVersion {
		t.id = r.UUID()
		return t
	}
	name := r.String()
	if meta, ok := img.Topic(string(name)); ok {
		t.name = meta.Name
	} else {
		t.name = string(name)
	}
	return t
}

// appendTopic appends a topic name or id, depending on the version.
func appendTopic(dst []byte, t *topicRef, version int16, flexible bool) []byte {
	if version >= topicIDVersion {
		return append(dst, t.id[:]...)
	}
	return wire.AppendString(dst, t.name, flexible)
}

// resolve looks up the topic in the image and authorizes op on it.
func (d *Deps) resolve(img *metadata.Image, s *route.Session, op route.Operation, t *topicRef, version int16) {
	if t.lookup(img, version) && !d.Authorizer.Authorize(s, op, route.Topic, t.name) {
		t.deny()
	}
}

// lookup looks up the topic in the image. It returns false for an unknown id, which has no name to authorize.
func (t *topicRef) lookup(img *metadata.Image, version int16) (named bool) {
	if version >= topicIDVersion {
		meta, ok := img.TopicByID(t.id)
		if !ok {
			t.err = kerr.UnknownTopicID
			return false
		}
		t.meta, t.name = meta, meta.Name
	} else if meta, ok := img.Topic(t.name); ok {
		t.meta = meta
	} else {
		t.err = kerr.UnknownTopicOrPartition
	}
	return true
}

// deny replaces the result of the lookup, so that the response is the same whether or not the topic exists.
func (t *topicRef) deny() { t.meta, t.err = nil, kerr.TopicAuthorizationFailed }

// find returns a partition of a resolved topic.
func (d *Deps) find(t *topicRef, index int32) (*partition.Partition, error) {
	if t.err != nil {
		return nil, t.err
	}
	if index < 0 || int(index) >= len(t.meta.Partitions) {
		return nil, kerr.UnknownTopicOrPartition
	}
	p, err := d.Partitions.Partition(t.name, index)
	if err != nil {
		return nil, err
	}
	if p.TopicID() != t.meta.ID { // the topic was deleted and recreated after the image was taken
		return nil, kerr.NotLeaderForPartition
	}
	return p, nil
}

// leaderHint is the current leader, to which a client is redirected (KIP-951).
type leaderHint struct{ leader, epoch int32 }

// hintFor returns the partition's leader if err means that the client's leader information is stale.
func hintFor(t *topicRef, index int32, err error) (leaderHint, bool) {
	if t.meta == nil || index < 0 || int(index) >= len(t.meta.Partitions) ||
		!errors.Is(err, kerr.NotLeaderForPartition) && !errors.Is(err, kerr.FencedLeaderEpoch) {
		return leaderHint{}, false
	}
	if moved, ok := errors.AsType[*partition.MovedError](err); ok { // may be newer than the request's image
		return leaderHint{moved.Leader, moved.Epoch}, moved.Leader >= 0
	}
	p := t.meta.Partitions[index]
	return leaderHint{p.Leader, p.LeaderEpoch}, p.Leader >= 0
}

// append appends the CurrentLeader field: leader, epoch, no tags.
func (h leaderHint) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(h.leader))
	dst = binary.BigEndian.AppendUint32(dst, uint32(h.epoch))
	return append(dst, 0)
}

// appendNodeEndpoints appends a response's trailing tagged fields: NodeEndpoints (tag 0) with the addresses of the
// hinted leaders, or no fields if there are none.
func appendNodeEndpoints(dst []byte, img *metadata.Image, listener string, hints []leaderHint) []byte {
	var nodes []byte
	count := 0
	for i, h := range hints {
		broker, ok := img.Broker(h.leader)
		if !ok || hinted(hints[:i], h.leader) {
			continue
		}
		at, ok := broker.Endpoint(listener)
		if !ok {
			continue
		}
		count++
		nodes = binary.BigEndian.AppendUint32(nodes, uint32(h.leader))
		nodes = wire.AppendString(nodes, at.Host, true)
		nodes = binary.BigEndian.AppendUint32(nodes, uint32(at.Port))
		nodes = wire.AppendNullString(nodes, broker.Rack, true)
		nodes = append(nodes, 0)
	}
	if count == 0 {
		return append(dst, 0)
	}
	dst = append(dst, 1)
	return wire.AppendTagged(dst, 0, append(wire.AppendArrayLen(nil, count, true), nodes...))
}

func hinted(hints []leaderHint, leader int32) bool {
	for _, h := range hints {
		if h.leader == leader {
			return true
		}
	}
	return false
}

// appendThrottle appends the throttle time.
func appendThrottle(dst []byte, millis int32) []byte {
	return binary.BigEndian.AppendUint32(dst, uint32(millis))
}
