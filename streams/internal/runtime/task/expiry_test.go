package task

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestRecordsOlderThanTheChangelogAreWarnedOfOnce(t *testing.T) {
	t.Parallel()
	for retention, want := range map[string]int{"1000": 1, "9000": 0, "-1": 0} {
		var log bytes.Buffer
		r := newFixture(t, func(r *fixture) {
			r.o.Logger, r.o.Now = slog.New(slog.NewTextHandler(&log, nil)), func() time.Time { return time.UnixMilli(5000) }
			r.o.ChangelogConfig = map[string]string{"cleanup.policy": "compact,delete", "retention.ms": retention}
		})
		for offset := range int64(2) {
			r.put(t, "in", offset, "a", 10)
			r.drain(t)
			must(t, r.Flush())
			must(t, r.Applied(nil))
		}
		if got := strings.Count(log.String(), "older than the retention"); got != want {
			t.Errorf("retention %s: %d warnings, want %d", retention, got, want)
		}
	}
}
