package commitlog

import (
	"maps"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/cluster/extension"
	"github.com/weirstream/weir/internal/env"
)

func TestCompactionKeepsTheValuesOfAFailoversPoint(t *testing.T) {
	d := openDir(t, env.NewMemFS(), DirOptions{})
	c := compacted()
	c.MinDirtyRatio, c.Origin = 0, &extension.Origin{Settled: []int64{60}}
	l := openCompacted(t, d, "a", c)
	churn(t, l, 60, 3)
	want, size := mustValues(t, l), l.Size()
	churn(t, l, 60, 3)
	if d.Clean(t.Context()); l.Size() > 2*size-c.SegmentBytes {
		t.Errorf("what is settled was not compacted: %d of %d bytes are left", l.Size(), 2*size)
	}
	c.Origin = &extension.Origin{SetAside: map[int32][]extension.Span{0: {{From: 60, To: 120}}}}
	l.SetConfig(c)
	for range 20 {
		mustAppend(t, l, pair("own", make([]byte, 100), 1))
	}
	if err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	d.Clean(t.Context())
	got := mustValues(t, l)
	if delete(got, "own"); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestCopiedRecordsLiveAsLongAsTheyStillHadTo(t *testing.T) {
	now := time.Now()
	ago := func(hours int) int64 { return now.Add(-time.Duration(hours) * time.Hour).UnixMilli() }
	moved := func(hours ...int) *extension.Origin { // when it left and arrived, in turn
		o := new(extension.Origin)
		for i := 0; i < len(hours); i += 2 {
			o.Sources = append(o.Sources, extension.Source{Left: ago(hours[i]), Arrived: ago(hours[i+1])})
		}
		return o
	}
	for name, c := range map[string]struct {
		origin   *extension.Origin
		ages     []int // in hours, of records that have a segment each; the retention is 24
		segments int64 // retention.bytes, if it is set
		want     int64
	}{
		"no copy":                             {nil, []int{40, 35, 30, 1}, 0, 3},
		"restored long after its point":       {moved(100, 1), []int{120, 110, 101}, 0, 0},
		"restored, and its time has come":     {moved(100, 10), []int{120, 118, 116}, 0, 3},
		"restored twice":                      {moved(200, 100, 99, 1), []int{210, 205}, 0, 0},
		"the source's segment may be younger": {moved(1, 1), []int{50, 45, 40, 35, 30, 2}, 0, 3},
		"a period after the promotion":        {moved(25, 25), []int{50, 45, 40, 2}, 0, 3},
		"no copy, by size":                    {nil, []int{6, 5, 4, 3, 2, 2}, 1, 5},
		"the source's segment may be larger":  {moved(1, 1), []int{6, 5, 4, 3, 2, 2}, 1, 3},
		"its own records, by size":            {moved(9, 9), []int{6, 5, 4, 3, 2, 2}, 1, 5},
	} {
		value := make([]byte, 600)
		config := Config{SegmentBytes: 1000, Delete: true, RetentionMs: (24 * time.Hour).Milliseconds(), RetentionBytes: -1, Origin: c.origin}
		if c.segments > 0 {
			config.RetentionBytes = c.segments * int64(len(value))
		}
		d := openDir(t, env.NewMemFS(), DirOptions{})
		l := openLog(t, d, "a", config, nil)
		for _, age := range c.ages {
			mustAppend(t, l, pair("k", value, ago(age)))
		}
		l.SetHighWatermark(l.EndOffset())
		if applyRetention(t, d); l.StartOffset() != c.want {
			t.Errorf("%s: the log starts at %d, want %d", name, l.StartOffset(), c.want)
		}
	}
}

func TestACopyLosesNoRecordToBytesThatItsSourceDidNotHave(t *testing.T) {
	const size = 670 // of a batch, and of its segment
	copiedUpTo := func(end int64, aside ...extension.Span) *extension.Origin {
		return &extension.Origin{Sources: []extension.Source{{Ends: []int64{end}}}, SetAside: map[int32][]extension.Span{0: aside}}
	}
	for name, c := range map[string]struct {
		origin         *extension.Origin
		compact, full  bool
		segments, want int64 // the limit is 2 segments
	}{
		"a copy":                                 {origin: copiedUpTo(6), segments: 6, want: 4},
		"set aside":                              {origin: copiedUpTo(2, extension.Span{From: 2, To: 6, Bytes: 4 * size}), segments: 6, want: 0},
		"set aside, and an own record":           {origin: copiedUpTo(2, extension.Span{From: 2, To: 6, Bytes: 4 * size}), segments: 7, want: 1},
		"compacted":                              {origin: copiedUpTo(6), compact: true, segments: 7, want: 0},
		"compacted, and own records fill it":     {origin: copiedUpTo(6), compact: true, segments: 9, want: 7},
		"compacted, on a disk that stays full":   {origin: copiedUpTo(6), compact: true, full: true, segments: 7, want: 0},
		"set aside, on a disk that stays full":   {origin: copiedUpTo(2, extension.Span{From: 2, To: 6, Bytes: 4 * size}), full: true, segments: 6, want: 0},
		"set aside, and own records have passed": {origin: copiedUpTo(2, extension.Span{From: 2, To: 3, Bytes: size}), segments: 9, want: 7},
	} {
		d := openDir(t, env.NewMemFS(), DirOptions{})
		l := openLog(t, d, "a", Config{SegmentBytes: 1000, Delete: true, Compact: c.compact, RetentionMs: -1, RetentionBytes: 2*size - 100, Origin: c.origin}, nil)
		for range c.segments {
			mustAppend(t, l, pair("k", make([]byte, 600), 1))
		}
		if l.SetHighWatermark(l.EndOffset()); c.full {
			d.fullChecks.Store(maxFullChecks)
		}
		if err := l.applyRetention(); err != nil || l.StartOffset() != c.want {
			t.Errorf("%s: the log starts at %d, want %d: %v", name, l.StartOffset(), c.want, err)
		}
	}
}
