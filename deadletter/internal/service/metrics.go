package service

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/deadletter/internal/index"
	"github.com/weirstream/weir/internal/telemetry/metric"
)

// traffic is what metrics tell beside the index.
type traffic struct {
	letters map[flow]int64   // that came while the desk was there
	records map[string]int64 // that topics of origin have had
	lags    []lag
}

// flow is the way of letters.
type flow struct{ origin, topic string }

type lag struct {
	group, topic string
	records      int64
}

func newTraffic() traffic { return traffic{letters: map[flow]int64{}, records: map[string]int64{}} }

// mostFlows bounds the names in metrics: they come from the headers of letters.
const mostFlows = 1000

// letter counts a letter, if it is new. One that was there before says only that there is such a way: if
// it counted, each start would look like a flood.
func (t *traffic) letter(e *index.Entry, fresh bool) {
	at := flow{e.Letter.Origin.Topic, e.Topic}
	if _, known := t.letters[at]; !known && len(t.letters) >= mostFlows {
		at.origin = ""
	}
	n := t.letters[at]
	if fresh {
		n++
	}
	t.letters[at] = n
}

// watch looks for news every so often, until ctx ends. Never is 0.
func (d *Desk) watch(ctx context.Context, every time.Duration) {
	if every == 0 {
		return
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for ctx.Err() == nil {
		err := d.Refresh(ctx)
		if err == nil {
			err = d.measure(ctx)
		}
		if err != nil && ctx.Err() == nil {
			d.o.Log.Warn("dead letters cannot be watched for now", slog.Any("error", err))
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// measure asks for what is behind the figures that are not about letters.
func (d *Desk) measure(ctx context.Context) error {
	d.mu.Lock()
	var origins []string
	for at := range d.traffic.letters {
		if at.origin != "" && !slices.Contains(origins, at.origin) {
			origins = append(origins, at.origin)
		}
	}
	d.mu.Unlock()
	records := map[string]int64{}
	if len(origins) > 0 {
		ends, err := d.adm.ListEndOffsets(ctx, origins...)
		if err != nil {
			return fmt.Errorf("ends of topics: %w", err)
		}
		ends.Each(func(o kadm.ListedOffset) {
			if o.Err == nil { // a topic may be gone
				records[o.Topic] += o.Offset
			}
		})
	}
	groups, err := d.adm.ListGroups(ctx)
	if err != nil {
		return fmt.Errorf("list groups: %w", err)
	}
	var lags []lag
	if names := groups.Groups(); len(names) > 0 {
		described, err := d.adm.Lag(ctx, names...)
		if err != nil {
			return fmt.Errorf("lag of groups: %w", err)
		}
		for _, g := range described {
			if g.Error() != nil {
				continue // it has just ended, or is none of consumers
			}
			for topic, l := range g.Lag.TotalByTopic() {
				lags = append(lags, lag{g.Group, topic, l.Lag})
			}
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.traffic.records, d.traffic.lags = records, lags
	return nil
}

// mostKinds bounds the kinds of failure in metrics.
const mostKinds = 100

// Samples returns the current values of the metrics that metric.DeadLetters declares.
func (d *Desk) Samples() (out metric.Samples) {
	now := time.Now().UnixMilli()
	age := func(at int64) float64 { return float64(max(now-at, 0)) / 1000 }
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range d.index.Topics(d.names) {
		for _, s := range index.States() {
			out.Add("weir_dlq_letters", float64(t.States[s]), t.Name, string(s))
		}
		if t.Oldest > 0 {
			out.Add("weir_dlq_oldest_open_age_seconds", age(t.Oldest), t.Name)
		}
	}
	for _, k := range d.index.Newest(mostKinds) {
		out.Add("weir_dlq_kind_age_seconds", age(k.First), k.Fingerprint, k.Class)
	}
	for at, n := range d.traffic.letters {
		out.Add("weir_dlq_letters_total", float64(n), at.origin, at.topic)
	}
	for origin, n := range d.traffic.records {
		out.Add("weir_dlq_origin_records_total", float64(n), origin)
	}
	for _, l := range d.traffic.lags {
		out.Add("kafka_consumergroup_lag", float64(l.records), l.group, l.topic)
	}
	return out
}
