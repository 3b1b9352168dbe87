package data

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/partition"
)

// DeleteRecords handles DeleteRecords (21). It advances log start offsets to the given offsets, where -1 means the high
// watermark (KIP-107), and waits for the followers to do the same.
//
// Versions: 2 flexible.
func DeleteRecords(d Deps) route.Route {
	return route.New(0, 2, func(
		ctx context.Context, s *route.Session, req *kmsg.DeleteRecordsRequest, resp *kmsg.DeleteRecordsResponse,
	) *route.Pending {
		return route.Go(ctx, func(ctx context.Context) {
			image := d.Image()
			mirror, mirrorErr := route.MirrorOf(d.Authorizer, s, &req.UnknownTags)
			var all []*deletion
			for i := range req.Topics {
				rt := &req.Topics[i]
				t := topicRef{name: rt.Topic}
				d.resolve(image, s, route.Delete, &t, 0)
				if t.err == nil && t.meta.Internal {
					t.err = kerr.InvalidTopicException
				}
				if t.err == nil {
					t.err = cmp.Or(mirrorErr, t.meta.CheckWriter(mirror))
				}
				st := kmsg.NewDeleteRecordsResponseTopic()
				st.Topic, st.Partitions = rt.Topic, make([]kmsg.DeleteRecordsResponseTopicPartition, len(rt.Partitions))
				for j := range rt.Partitions {
					rp, sp := &rt.Partitions[j], &st.Partitions[j]
					sp.Partition, sp.LowWatermark = rp.Partition, -1
					p, err := d.find(&t, rp.Partition)
					all = append(all, &deletion{from: p, upTo: rp.Offset, resp: sp, err: err})
				}
				resp.Topics = append(resp.Topics, st)
			}
			d.deleteOnLeader(ctx, all)
			ctx, cancel := context.WithTimeout(ctx, time.Duration(req.TimeoutMillis)*time.Millisecond)
			defer cancel()
			d.deleteOnFollowers(ctx, all)
			for _, one := range all {
				if one.resp.ErrorCode = route.LogCode(d.Logger, one.err); one.err != nil {
					one.resp.LowWatermark = -1
				}
			}
		})
	})
}

// deletion is the request and response entry for one partition.
type deletion struct {
	from *partition.Partition
	upTo int64
	resp *kmsg.DeleteRecordsResponseTopicPartition
	err  error
}

// deleteOnLeader deletes records from the local partitions that were found.
func (d *Deps) deleteOnLeader(ctx context.Context, all []*deletion) {
	deadline := d.Clock.Now().Add(catchUpTimeout)
	partition.DeleteConcurrently(len(all), func(i int) {
		one := all[i]
		if one.err != nil {
			return
		}
		if one.upTo < 0 || one.upTo > one.from.HighWatermark() {
			one.from.AwaitCommit(ctx, deadline)
		}
		if one.upTo, one.err = one.from.CheckDeletion(one.upTo); one.err == nil && one.from.HasHead() {
			one.err = d.Remote.DeleteRecords(ctx, one.from, one.upTo)
		}
		if one.err == nil {
			one.resp.LowWatermark, one.err = one.from.DeleteRecords(one.upTo)
		}
	})
}

// deleteOnFollowers makes the followers delete the same records.
func (d *Deps) deleteOnFollowers(ctx context.Context, all []*deletion) {
	done := slices.DeleteFunc(slices.Clone(all), func(one *deletion) bool { return one.err != nil })
	led := make([]*partition.Partition, len(done))
	for i, one := range done {
		led[i] = one.from
	}
	for i, err := range d.DeleteOnFollowers(ctx, led) {
		done[i].err = err
	}
}
