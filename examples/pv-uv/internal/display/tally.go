package display

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// Tally holds what the table and the page show of the output topics.
type Tally struct {
	// Echo, if it is set, gets a JSON line for each change.
	Echo io.Writer

	keys   serde.Serde[streams.Windowed[string]]
	values serde.Serde[value]
	zone   *time.Location // nil without daily figures

	mu      sync.Mutex         // guards the following
	series  []*series          // that of -window first
	days    map[recordKey]Line // the totals and the ranks
	input   Input
	changes int
}

// Input says how complete the counts are.
type Input struct {
	Valid    int64    `json:"valid"`
	Bad      int64    `json:"bad"`
	Ended    bool     `json:"ended,omitempty"`
	Gaps     []string `json:"gaps,omitempty"`     // oldest first
	Problems []string `json:"problems,omitempty"` // files that cannot be read at the moment, and possible double counts
}

// recordKey identifies the records that replace one another.
type recordKey struct{ topic, key string }

// value is that of a record of any output topic: a [Line] or [PeriodCounts].
type value struct {
	Line
	Period string `json:"period"`
	Start  int64  `json:"start_ms"`
}

// NewTally returns an empty tally for windows of a size, other periods, and the days of a zone unless that is nil.
func NewTally(window time.Duration, periods []Period, zone *time.Location) *Tally {
	t := &Tally{keys: WindowKeys(window), values: serde.JSON[value](), zone: zone, days: map[recordKey]Line{}}
	for _, p := range append([]Period{{Name: windowName(window), size: window, zone: time.UTC}}, periods...) {
		t.series = append(t.series, newSeries(p))
	}
	return t
}

// Apply takes a record of an output topic. The calls must not overlap.
func (t *Tally) Apply(r *kgo.Record) error {
	v, err := t.store(r)
	if err != nil {
		return fmt.Errorf("decode a record of %s: %w", r.Topic, err)
	}
	if t.Echo == nil || r.Value == nil || v.Period != "" {
		return nil
	}
	return v.write(t.Echo)
}

func (t *Tally) store(r *kgo.Record) (v value, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.changes++; r.Value == nil { // with at-least-once, a replay deletes the ranks that a day may have had
		delete(t.days, recordKey{r.Topic, string(r.Key)})
		return v, nil
	}
	switch v, err = t.values.Decode(r.Topic, r.Value); {
	case err != nil:
		return v, err
	case v.Period != "":
		for _, s := range t.series {
			if s.Name == v.Period {
				s.set(row{v.Start, v.Page}, Counts{v.PV, v.UV})
			}
		}
	case v.Day == "":
		key, err := t.keys.Decode(r.Topic, r.Key)
		if err != nil {
			return v, err
		}
		t.series[0].set(row{key.Start, key.Key}, Counts{v.PV, v.UV})
	case v.Page == Total || v.Rank > 0:
		t.days[recordKey{r.Topic, string(r.Key)}] = v.Line
	}
	return v, nil
}

// SetInput replaces the status of the input.
func (t *Tally) SetInput(s Input) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.input = s
}

// Snapshot is the data for the web page and the terminal: the totals of the newest windows and the most viewed pages in the newest one.
// It has the same for the other periods, for the whole log, and with a time zone for its days.
type Snapshot struct {
	Chart
	Periods  []Chart `json:"periods,omitempty"`
	Total    Counts  `json:"total"`
	TotalTop []Line  `json:"total_top,omitempty"`
	Input    Input   `json:"input"`
	Zone     string  `json:"zone,omitempty"`
	Days     []Line  `json:"days,omitempty"`
	DayTop   []Line  `json:"day_top,omitempty"`
}

// shownWindows, shownPages and shownDays bound a snapshot.
const (
	shownWindows = 60
	shownPages   = 15
	shownDays    = 7
)

func (t *Tally) snapshot() (s Snapshot) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.zone != nil {
		s.Zone = t.zone.String()
		s.Days, s.DayTop = t.newestDays()
	}
	s.Chart, s.Input = t.series[0].chart(), t.input
	for _, other := range t.series[1:] {
		if other.Name == wholeLog {
			s.Total, s.TotalTop = other.totals[0], other.chart().Top
		} else {
			s.Periods = append(s.Periods, other.chart())
		}
	}
	return s
}

// version is a number that changes with the counts.
func (t *Tally) version() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.changes
}

// newestDays returns the totals of the newest days, and the top pages of the last one.
func (t *Tally) newestDays() (totals, top []Line) {
	lines := slices.SortedFunc(maps.Values(t.days), func(a, b Line) int { return cmp.Or(strings.Compare(a.Day, b.Day), cmp.Compare(a.Rank, b.Rank)) })
	for _, l := range lines {
		if l.Rank == 0 {
			totals = append(totals, l)
		} else if l.Day == lines[len(lines)-1].Day {
			top = append(top, l)
		}
	}
	return totals[max(0, len(totals)-shownDays):], top
}
