package tiered

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/conformance/rig"
)

// The special timestamps of ListOffsets.
const (
	latest          = -1
	earliest        = -2
	maxTimestamp    = -3
	earliestLocal   = -4
	latestTiered    = -5
	earliestPending = -6
)

// The isolation levels.
const (
	uncommitted int8 = iota
	committed
)

// observe notes everything that a client can find out about the partition.
func (p *partition) observe(step string) {
	p.t.Helper()
	step = p.step(step) + ": "
	p.noteOffsets(step)
	p.note(step+"ListOffsets by time", p.offsetsByTime())
	p.note(step+"OffsetForLeaderEpoch", p.epochEnds())
	start, end := p.listOffset(earliest, uncommitted).Offset, p.listOffset(latest, uncommitted).Offset
	p.note(step+"Fetch read_uncommitted", p.fetchEach(max(start-1, 0), end+1, uncommitted))
	p.note(step+"Fetch read_committed", p.fetchEach(max(start-1, 0), end+1, committed))
}

func (p *partition) noteOffsets(step string) {
	p.t.Helper()
	for which := int64(latest); which >= earliestPending; which-- {
		r := p.listOffset(which, uncommitted)
		text := fmt.Sprint(r.Offset, " epoch ", p.epochName(r.LeaderEpoch))
		if r.Timestamp != -1 {
			text += fmt.Sprint(" at ", (r.Timestamp-p.start.UnixMilli())/1000, "s")
		}
		p.note(fmt.Sprint(step, "ListOffsets ", which), text)
	}
}

// epochName names an epoch by its order, because Kafka and Weir do not bump it equally often during a reassignment.
func (p *partition) epochName(epoch int32) string {
	if i := slices.Index(p.epochs, epoch); i >= 0 {
		return string(rune('A' + i))
	}
	if epoch < 0 {
		return "none"
	}
	return "unwritten"
}

func (p *partition) metadata(ctx context.Context, via kmsg.Requestor) (none kmsg.MetadataResponseTopicPartition, _ error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &p.topic}}
	response, err := request.RequestWith(ctx, via)
	if err != nil {
		return none, err
	}
	for _, found := range response.Topics[0].Partitions {
		if found.Partition == p.number {
			return found, kerr.ErrorForCode(found.ErrorCode)
		}
	}
	return none, errors.New("the partition is unknown")
}

func (p *partition) describe() (found kmsg.MetadataResponseTopicPartition) {
	p.t.Helper()
	rig.Eventually(p.t, "describe "+p.topic, func(ctx context.Context) (err error) {
		found, err = p.metadata(ctx, p.client)
		return err
	})
	return found
}

// listOffset retries errors: a new leader of Kafka fails until it has loaded the list of remote segments.
func (p *partition) listOffset(timestamp int64, isolation int8) (found kmsg.ListOffsetsResponseTopicPartition) {
	p.t.Helper()
	rig.Eventually(p.t, fmt.Sprint("ListOffsets ", timestamp), func(ctx context.Context) error {
		wanted := kmsg.NewListOffsetsRequestTopicPartition()
		wanted.Partition, wanted.Timestamp = p.number, timestamp
		request := kmsg.NewPtrListOffsetsRequest()
		request.IsolationLevel, request.TimeoutMillis = isolation, 10_000
		request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: p.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{wanted}}}
		response, err := request.RequestWith(ctx, p.client)
		if err != nil {
			return err
		}
		found = response.Topics[0].Partitions[0]
		return kerr.ErrorForCode(found.ErrorCode)
	})
	return found
}

// offsetsByTime looks up the timestamp of each record that was written.
func (p *partition) offsetsByTime() string {
	p.t.Helper()
	var found []string
	for _, offset := range slices.Sorted(maps.Keys(p.written)) {
		r := p.listOffset(p.written[offset].Timestamp.UnixMilli(), uncommitted)
		if record := p.written[r.Offset]; record != nil && record.Timestamp.UnixMilli() != r.Timestamp {
			p.t.Errorf("ListOffsets returns offset %d with the timestamp %d, want %d", r.Offset, r.Timestamp, record.Timestamp.UnixMilli())
		}
		if r.Offset < 0 {
			found = append(found, "-")
		} else {
			found = append(found, fmt.Sprint(r.Offset, p.epochName(r.LeaderEpoch)))
		}
	}
	return "[" + strings.Join(found, " ") + "]"
}

func (p *partition) epochEnds() (ends []string) {
	p.t.Helper()
	for _, epoch := range p.epochs {
		wanted := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		wanted.Partition, wanted.LeaderEpoch = p.number, epoch
		request := kmsg.NewPtrOffsetForLeaderEpochRequest()
		request.ReplicaID = -1
		request.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: p.topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{wanted}}}
		response, err := request.RequestWith(p.t.Context(), p.client)
		p.check(err)
		r := response.Topics[0].Partitions[0]
		p.check(kerr.ErrorForCode(r.ErrorCode))
		ends = append(ends, fmt.Sprint(p.epochName(r.LeaderEpoch), ":", r.EndOffset))
	}
	return ends
}

// fetchOnce asks a broker for one batch.
func (p *partition) fetchOnce(ctx context.Context, broker int32, offset int64, isolation int8) (*kmsg.FetchResponseTopicPartition, error) {
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = p.number, offset, 1
	request := kmsg.NewPtrFetchRequest()
	request.MaxBytes, request.SessionEpoch, request.IsolationLevel = 1<<20, -1, isolation
	current, err := p.metadata(ctx, p.client)
	if err != nil {
		return nil, err
	}
	if current.Leader != broker { // a follower of Weir serves only consumers that have a rack
		request.Rack, wanted.CurrentLeaderEpoch = "any", current.LeaderEpoch
	}
	request.Topics = []kmsg.FetchRequestTopic{{Topic: p.topic, TopicID: p.id, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	response, err := request.RequestWith(ctx, p.client.Broker(int(broker)))
	if err != nil || len(response.Topics) == 0 {
		return nil, errors.Join(err, errors.New("the fetch has failed"))
	}
	return &response.Topics[0].Partitions[0], nil
}

// fetch repeats a fetch while its download is not finished. Kafka then returns nothing, and Weir REPLICA_NOT_AVAILABLE.
func (p *partition) fetch(broker int32, offset int64, isolation int8) (r *kmsg.FetchResponseTopicPartition) {
	p.t.Helper()
	rig.Eventually(p.t, fmt.Sprint("fetch ", p.topic, " at ", offset), func(ctx context.Context) (err error) {
		if r, err = p.fetchOnce(ctx, broker, offset, isolation); err != nil {
			return err
		}
		if r.ErrorCode == kerr.ReplicaNotAvailable.Code {
			return kerr.ReplicaNotAvailable
		}
		end := r.HighWatermark
		if isolation == committed {
			end = r.LastStableOffset
		}
		if r.ErrorCode == 0 && len(r.RecordBatches) == 0 && (offset < end || end < 0) {
			return errors.New("the response has no records")
		}
		return nil
	})
	return r
}

// fetchEach fetches from the leader at each offset of a range, and describes the responses.
func (p *partition) fetchEach(first, last int64, isolation int8) string {
	p.t.Helper()
	return p.fetchEachFrom(p.describe().Leader, first, last, isolation)
}

func (p *partition) fetchEachFrom(broker int32, first, last int64, isolation int8) string {
	p.t.Helper()
	var parts []string
	var bounds, previous string
	for offset := first; offset <= last; offset++ {
		r := p.fetch(broker, offset, isolation)
		if r.ErrorCode != 0 {
			parts = append(parts, fmt.Sprint(offset, ":", outcome(r.ErrorCode)))
			continue
		}
		if bounds = fmt.Sprintf("(start %d, stable %d, end %d)", r.LogStartOffset, r.LastStableOffset, r.HighWatermark); bounds != previous {
			parts, previous = append(parts, bounds), bounds
		}
		parts = append(parts, fmt.Sprint(offset, ":", p.describeBatch(r, offset, isolation)))
	}
	return strings.Join(parts, " ")
}

// describeBatch returns the epoch of the fetched record, or why a consumer gets none. The record must be the one that was written.
func (p *partition) describeBatch(r *kmsg.FetchResponseTopicPartition, offset int64, isolation int8) string {
	p.t.Helper()
	options := kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: kgo.ReadUncommitted(), Topic: p.topic, Partition: p.number}
	if isolation == committed {
		options.IsolationLevel = kgo.ReadCommitted()
	}
	fetched, next := kgo.ProcessFetchPartition(options, r, kgo.DefaultDecompressor(), nil)
	p.check(fetched.Err)
	switch {
	case next == offset:
		return "nothing"
	case len(fetched.Records) > 0 && fetched.Records[0].Offset == offset:
		p.checkRecord(fetched.Records[0])
		return p.epochName(fetched.Records[0].LeaderEpoch)
	case p.written[offset] == nil:
		return "marker"
	}
	return "skipped"
}

func (p *partition) checkRecord(got *kgo.Record) {
	p.t.Helper()
	if want := p.written[got.Offset]; want == nil || !bytes.Equal(got.Value, want.Value) || !got.Timestamp.Equal(want.Timestamp) {
		p.t.Errorf("offset %d of %s-%d has the wrong record: %.40s", got.Offset, p.topic, p.number, got.Value)
	}
}

// consume reads partitions of one topic with an ordinary consumer, and expects every record that was written, in order.
func consume(partitions ...*partition) {
	s, missing := partitions[0].scenario, 0
	s.t.Helper()
	remaining := make([][]int64, len(partitions))
	for i, p := range partitions {
		remaining[i] = slices.Sorted(maps.Keys(p.written))
		missing += len(p.written)
	}
	consumer := s.newClient(kgo.ConsumeTopics(partitions[0].topic))
	defer consumer.Close()
	rig.Eventually(s.t, "consume", func(ctx context.Context) error {
		for missing > 0 && ctx.Err() == nil {
			for r := range consumer.PollFetches(ctx).RecordsAll() {
				if next := remaining[r.Partition]; len(next) == 0 || r.Offset != next[0] {
					s.t.Fatalf("partition %d has returned offset %d; these were left: %v", r.Partition, r.Offset, next)
				}
				partitions[r.Partition].checkRecord(r)
				remaining[r.Partition], missing = remaining[r.Partition][1:], missing-1
			}
		}
		if missing > 0 {
			return fmt.Errorf("these offsets are missing: %v", remaining)
		}
		return nil
	})
}
