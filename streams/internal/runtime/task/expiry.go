package task

import (
	"encoding/binary"
	"log/slog"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// limitExpiry makes a store keep its rows until the watermarks of all its users have passed them.
func (t *Task) limitExpiry(s *storeState) {
	if t.o.Timeline == nil || !s.Desc.Expires() {
		return
	}
	s.purgeAfter = purgeAfter(&s.Desc, t.o.ChangelogConfig)
	if s.Gate = t.o.Timeline.StoreGate(&s.Desc); s.Desc.Kind == graph.KeyValue {
		return
	}
	s.limited = true
	s.Rows.LimitExpiry(func(newest int64) int64 {
		switch {
		case !t.operators.started:
			return min(newest, s.restoredAt)
		case newest > t.time && t.Host().Replaying(): // the store is ahead of the records that are processed again
			return s.Gate.Allow(t.time)
		default:
			return s.Gate.Allow(s.Gate.Counted(newest))
		}
	})
}

// expiryHeader is memory for a [taskdb.ExpiryHeader].
type expiryHeader struct {
	list  [1]processor.Header
	value [8]byte
}

// headers returns the headers of a store's next changelog record.
func (h *expiryHeader) headers(s taskdb.Rows) []processor.Header {
	at, lags := s.ExpiryTime()
	if !lags {
		return nil
	}
	h.list[0] = processor.Header{Key: taskdb.ExpiryHeader, Value: binary.BigEndian.AppendUint64(h.value[:0], uint64(at))}
	return h.list[:]
}

func expiryTimeOf(r *processor.Message) int64 {
	for _, h := range r.Headers {
		if h.Key == taskdb.ExpiryHeader && len(h.Value) == 8 {
			return int64(binary.BigEndian.Uint64(h.Value))
		}
	}
	return watermark.Max
}

// reportExpired updates [Options.Expired].
func (t *Task) reportExpired() {
	for _, s := range t.stores {
		if !s.limited || s.purgeAfter == 0 || t.o.Expired == nil {
			continue
		}
		if at, _ := s.Rows.ExpiryTime(); at > s.purgeAfter {
			t.o.Expired[TopicPartition{Topic: s.Topic, Partition: t.id.Partition}] = at - s.purgeAfter
		}
	}
}

// purgeAfter returns after how many milliseconds of event time the records of a changelog may be deleted. 0 means never.
func purgeAfter(s *graph.Store, overrides map[string]string) int64 {
	if _, deletes := changelogConfig(s, overrides); !deletes {
		return 0
	}
	return max(s.ChangelogRetention(), changelogRetention(s, overrides))
}

// changelogConfig returns the config of a store's changelog, and whether its old records are deleted.
func changelogConfig(s *graph.Store, overrides map[string]string) (config map[string]string, deletes bool) {
	config = s.Changelog("").Config
	maps.Copy(config, overrides)
	return config, s.Logged && strings.Contains(config["cleanup.policy"], "delete")
}

// changelogRetention returns how many milliseconds a store's changelog retains a record, measured from the record's
// timestamp. 0 means forever.
func changelogRetention(s *graph.Store, overrides map[string]string) int64 {
	config, deletes := changelogConfig(s, overrides)
	ms, err := strconv.ParseInt(config["retention.ms"], 10, 64)
	if err != nil || !deletes || config["message.timestamp.type"] != "CreateTime" {
		return 0
	}
	return max(ms, 0)
}

// warnOfExpiry warns, once per store, if the task processes records so old that the brokers will delete its changelog
// writes. Brokers expire data by wall-clock time, stores by stream time.
func (t *Task) warnOfExpiry() {
	for _, s := range t.stores {
		if s.retention == 0 || t.time < 0 || s.Rows.Writes() == 0 || t.o.Now().UnixMilli()-t.time <= s.retention {
			continue
		}
		t.log.Warn("records are older than the retention of a changelog, so a restore will lack their windows: "+
			"give the store TopicConfig with a longer retention.ms, or -1, while old data is processed",
			slog.String("store", s.Desc.Name), slog.String("topic", s.Topic),
			slog.Time("stream_time", time.UnixMilli(t.time)), slog.Int64("retention_ms", s.retention))
		s.retention = 0
	}
}
