package data

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
)

// ListOffsets handles ListOffsets (2). It returns the offset of the first record at or after a timestamp, or the offset
// for a special timestamp such as latest or earliest.
//
// Versions: 1 one offset per partition; 2 isolation level; 4 leader epochs; 5 OFFSET_NOT_AVAILABLE (KIP-207); 6
// flexible; 7 largest timestamp (KIP-734); 8 earliest local (KIP-405); 9 latest
// tiered (KIP-1005); 10 timeout (KIP-1075); 11 earliest pending upload (KIP-1023).
func ListOffsets(d Deps) route.Route {
	return route.New(1, 11, func(
		ctx context.Context, s *route.Session, req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse,
	) *route.Pending {
		l := offsetList{deps: &d, version: req.Version, committed: req.IsolationLevel == 1}
		l.resolve(s, req, resp)
		if !l.blocks {
			_ = l.fill() // no log is searched
			return nil
		}
		return route.Go(ctx, func(ctx context.Context) {
			deadline := d.Clock.Now().Add(catchUpTimeout)
			for _, w := range l.queries {
				if w.from.IsFutureEpoch(w.requested.CurrentLeaderEpoch) {
					w.from.AwaitEpoch(ctx, w.requested.CurrentLeaderEpoch, newEpochTimeout)
				}
				if w.needsHighWatermark {
					w.from.AwaitCommitOf(ctx, w.end, deadline)
				}
			}
			ctx, cancel := context.WithTimeout(ctx, d.remoteTimeout(req))
			defer cancel()
			for again := true; again; { // each round starts the next downloads of all partitions
				again = partition.AwaitDownload(ctx, l.fill())
			}
		})
	})
}

// remoteTimeout returns how long a request may wait for remote logs (KIP-1075).
func (d *Deps) remoteTimeout(req *kmsg.ListOffsetsRequest) time.Duration {
	if req.Version >= 10 && req.TimeoutMillis > 0 {
		return time.Duration(req.TimeoutMillis) * time.Millisecond
	}
	_, timeout := d.Remote.Timeouts()
	return timeout
}

// catchUpTimeout limits the wait for the high watermark to catch up when the disk is slow to sync.
const catchUpTimeout = 5 * time.Second

// offsetList is a ListOffsets request with its partitions resolved.
type offsetList struct {
	deps      *Deps
	version   int16
	committed bool
	queries   []offsetQuery
	blocks    bool // the request waits for a sync or a leader epoch, or searches a log
}

// offsetQuery is the request and response entry for one partition.
type offsetQuery struct {
	from               *partition.Partition
	requested          *kmsg.ListOffsetsRequestTopicPartition
	resp               *kmsg.ListOffsetsResponseTopicPartition
	needsHighWatermark bool // the result depends on the high watermark
	// end is the log end offset when the request arrived. Waiting for a later one would take a commit for each busy partition in turn.
	end int64
}

// resolve looks up the partitions and sets the error code of those that fail.
func (l *offsetList) resolve(s *route.Session, req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	image := l.deps.Image()
	seen := map[metadata.TopicPartition]bool{}
	for i := range req.Topics {
		rt := &req.Topics[i]
		t := topicRef{name: rt.Topic}
		l.deps.resolve(image, s, route.Describe, &t, 0)
		st := kmsg.NewListOffsetsResponseTopic()
		st.Topic, st.Partitions = rt.Topic, make([]kmsg.ListOffsetsResponseTopicPartition, len(rt.Partitions))
		for j := range rt.Partitions {
			rp, sp := &rt.Partitions[j], &st.Partitions[j]
			sp.Default()
			sp.Partition, sp.Offset, sp.Timestamp, sp.LeaderEpoch = rp.Partition, -1, -1, -1
			k := metadata.TopicPartition{Topic: rt.Topic, Partition: rp.Partition}
			var err error
			switch {
			case errors.Is(t.err, kerr.TopicAuthorizationFailed):
				err = t.err
			case seen[k]:
				err = kerr.InvalidRequest
			default:
				err = l.addQuery(&t, req.Version, rp, sp)
			}
			seen[k] = true
			sp.ErrorCode = route.LogCode(l.deps.Logger, err)
		}
		resp.Topics = append(resp.Topics, st)
	}
}

// addQuery adds the query for one partition, or returns why it cannot be served.
func (l *offsetList) addQuery(
	t *topicRef, version int16, requested *kmsg.ListOffsetsRequestTopicPartition, resp *kmsg.ListOffsetsResponseTopicPartition,
) error {
	since, needsHighWatermark, searched := offsetRules(requested.Timestamp)
	if version < since {
		return kerr.UnsupportedVersion
	}
	p, err := l.deps.find(t, requested.Partition)
	if err != nil {
		return err
	}
	l.queries = append(l.queries, offsetQuery{p, requested, resp, needsHighWatermark, p.EndOffset()})
	l.blocks = l.blocks || searched || needsHighWatermark && p.HasUncommitted() || p.IsFutureEpoch(requested.CurrentLeaderEpoch)
	return nil
}

// fill looks up the offsets and fills the response. It keeps the queries that wait for a download, and returns the error of one.
func (l *offsetList) fill() (download error) {
	queries := l.queries
	l.queries = nil
	for _, w := range queries {
		offset, timestamp, epoch, err := w.from.OffsetForTime(w.requested.Timestamp, l.committed, w.requested.CurrentLeaderEpoch)
		if err == nil {
			w.resp.Offset, w.resp.Timestamp, w.resp.LeaderEpoch = offset, timestamp, epoch
		}
		if partition.IsDownloading(err) {
			download, err, l.queries = err, kerr.RequestTimedOut, append(l.queries, w)
		}
		if errors.Is(err, kerr.OffsetNotAvailable) && l.version < 5 {
			err = kerr.LeaderNotAvailable // OFFSET_NOT_AVAILABLE was added in version 5
		}
		w.resp.ErrorCode = route.LogCode(l.deps.Logger, err)
	}
	return download
}

// offsetRules returns the first version that supports a timestamp (MaxInt16 for an unknown negative one), whether the
// result depends on the high watermark, and whether the log must be searched.
func offsetRules(at int64) (since int16, needsHighWatermark, searched bool) {
	switch at {
	case partition.TimeLatest:
		return 0, true, false
	case partition.TimeEarliest:
		return 0, false, false
	case partition.TimeMax:
		return 7, true, true
	case partition.TimeEarliestLocal:
		return 8, false, false
	case partition.TimeLatestTiered:
		return 9, false, false
	case partition.TimeEarliestUpload:
		return 11, false, false
	}
	if at < 0 {
		return math.MaxInt16, false, false
	}
	return 0, true, true
}
