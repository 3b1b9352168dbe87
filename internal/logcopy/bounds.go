package logcopy

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Bounds asks where a partition starts and ends, and where one of its leader epochs does.
type Bounds struct {
	Partition
	LeaderEpoch int32 // that the leader must have; -1 for any
	Epoch       int32 // whose end is wanted; -1 for none

	Start, End int64 // End is the high watermark
	EpochEnd   int64 // -1 if it is unknown
	Err        error
}

// ReadBounds sets the results. It needs the Describe ACL on the topics.
func ReadBounds(ctx context.Context, b *kgo.Broker, parts []*Bounds) {
	const earliest, latest = -2, -1
	byName := map[key]*Bounds{}
	for _, p := range parts {
		p.Start, p.End, p.EpochEnd, p.Err, byName[p.key(false)] = -1, -1, -1, nil, p
	}
	err := listOffsets(ctx, b, parts, byName, earliest, func(p *Bounds, offset int64) { p.Start = offset })
	if err == nil {
		err = listOffsets(ctx, b, parts, byName, latest, func(p *Bounds, offset int64) { p.End = offset })
	}
	if withEpoch := slices.DeleteFunc(slices.Clone(parts), func(p *Bounds) bool { return p.Epoch < 0 }); err == nil && len(withEpoch) > 0 {
		err = readEpochEnds(ctx, b, withEpoch, byName)
	}
	for _, p := range parts {
		if p.Err = cmp.Or(p.Err, err); p.Err == nil && (p.Start < 0 || p.End < 0) {
			p.Err = errMissing
		}
	}
}

func (p *Bounds) partition() Partition { return p.Partition }

func listOffsets(ctx context.Context, b *kgo.Broker, parts []*Bounds, byName map[key]*Bounds, timestamp int64, set func(*Bounds, int64)) error {
	req := kmsg.NewPtrListOffsetsRequest()
	eachTopic(parts, (*Bounds).partition, func(topic Partition, run []*Bounds) {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic.Topic}
		for _, p := range run {
			rp := kmsg.NewListOffsetsRequestTopicPartition()
			rp.Partition, rp.CurrentLeaderEpoch, rp.Timestamp = p.Index, p.LeaderEpoch, timestamp
			t.Partitions = append(t.Partitions, rp)
		}
		req.Topics = append(req.Topics, t)
	})
	resp, err := call[*kmsg.ListOffsetsResponse](ctx, b, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, rp := range t.Partitions {
			if p := byName[key{topic: t.Topic, index: rp.Partition}]; p != nil {
				p.Err = cmp.Or(p.Err, kerr.ErrorForCode(rp.ErrorCode))
				set(p, rp.Offset)
			}
		}
	}
	return nil
}

func readEpochEnds(ctx context.Context, b *kgo.Broker, parts []*Bounds, byName map[key]*Bounds) error {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	eachTopic(parts, (*Bounds).partition, func(topic Partition, run []*Bounds) {
		t := kmsg.OffsetForLeaderEpochRequestTopic{Topic: topic.Topic}
		for _, p := range run {
			t.Partitions = append(t.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{
				Partition: p.Index, CurrentLeaderEpoch: p.LeaderEpoch, LeaderEpoch: p.Epoch,
			})
		}
		req.Topics = append(req.Topics, t)
	})
	resp, err := call[*kmsg.OffsetForLeaderEpochResponse](ctx, b, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, rp := range t.Partitions {
			if p := byName[key{topic: t.Topic, index: rp.Partition}]; p != nil {
				p.EpochEnd, p.Err = rp.EndOffset, cmp.Or(p.Err, kerr.ErrorForCode(rp.ErrorCode))
			}
		}
	}
	return nil
}
