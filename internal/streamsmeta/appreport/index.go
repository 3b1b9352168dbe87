package appreport

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// maxIndexBytes limits the estimated memory of an index. Records beyond it are ignored until others have expired.
const maxIndexBytes = 128 << 20

// index holds the last valid record of each key.
type index struct {
	entries map[string]entry
	bytes   int
}

type entry struct {
	report *Report
	at     time.Time
	bytes  int
}

func (e entry) expired(now time.Time) bool {
	if e.report.State == Failed {
		return now.Sub(e.at) > FailedTTL
	}
	return now.Sub(e.at) > TTL
}

// apply adds a record that was written at a time. It ignores one that is not a report.
func (x *index) apply(key string, value []byte, at, now time.Time) {
	if value == nil {
		x.remove(key)
		return
	}
	r, err := decode(key, value)
	if err != nil {
		return
	}
	if r.BlockedSinceMs > 0 { // from the app's clock to that of at
		r.BlockedSinceMs += at.UnixMilli() - r.TimeMs
	}
	if r.OutputMs > 0 {
		r.OutputMs += at.UnixMilli() - r.TimeMs
	}
	r.TimeMs = at.UnixMilli()
	e := entry{report: r, at: at, bytes: 512 + len(value) + 200*objects(value) + 16*strings.Count(string(value), `",`)}
	if e.expired(now) {
		x.remove(key)
		return
	}
	if x.bytes-x.entries[key].bytes+e.bytes > maxIndexBytes {
		return
	}
	x.remove(key)
	if x.entries == nil {
		x.entries = map[string]entry{}
	}
	x.entries[key], x.bytes = e, x.bytes+e.bytes
}

func (x *index) remove(key string) {
	x.bytes -= x.entries[key].bytes
	delete(x.entries, key)
}

// expire removes the expired entries.
func (x *index) expire(now time.Time) {
	for key, e := range x.entries {
		if e.expired(now) {
			x.remove(key)
		}
	}
}

// apps returns the apps that have an instance that has not expired, sorted by ID. If id is not empty, it returns only that app.
func (x *index) apps(id string, now time.Time) []*App {
	byApp := map[string][]Report{}
	for key, e := range x.entries {
		if e.expired(now) || e.report.Topology != nil || id != "" && e.report.App != id {
			continue
		}
		r := *e.report
		if t := x.entries[key+topologySuffix].report; t != nil && t.TopologyID == r.TopologyID {
			r.Topology, r.Truncated = t.Topology, r.Truncated || t.Truncated
		}
		byApp[r.App] = append(byApp[r.App], r)
	}
	apps := make([]*App, 0, len(byApp))
	for _, name := range slices.Sorted(maps.Keys(byApp)) {
		apps = append(apps, Merge(byApp[name], now))
	}
	return apps
}
