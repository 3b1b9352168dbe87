package task

import (
	"log/slog"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/streams/internal/graph"
)

// changelogRetention returns how many milliseconds a store's changelog retains a record, measured from the record's
// timestamp. 0 means forever.
func changelogRetention(s *graph.Store, overrides map[string]string) int64 {
	config := s.Changelog("").Config
	maps.Copy(config, overrides)
	ms, err := strconv.ParseInt(config["retention.ms"], 10, 64)
	if err != nil || !s.Logged || !strings.Contains(config["cleanup.policy"], "delete") || config["message.timestamp.type"] != "CreateTime" {
		return 0
	}
	return max(ms, 0)
}

// warnOfExpiry warns, once per store, if the task processes records so old that the brokers will delete its changelog
// writes. Brokers expire data by wall-clock time, stores by stream time.
func (t *Task) warnOfExpiry() {
	for _, s := range t.stores {
		if s.retention == 0 || t.time < 0 || s.store.Writes() == 0 || t.Now().UnixMilli()-t.time <= s.retention {
			continue
		}
		t.log.Warn("records are older than the retention of a changelog, so a restore will lack their windows: "+
			"give the store TopicConfig with a longer retention.ms, or -1, while old data is processed",
			slog.String("store", s.desc.Name), slog.String("topic", s.topic),
			slog.Time("stream_time", time.UnixMilli(t.time)), slog.Int64("retention_ms", s.retention))
		s.retention = 0
	}
}
