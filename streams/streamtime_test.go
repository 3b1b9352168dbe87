package streams_test

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
)

// ms is a time in milliseconds.
func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// single groups topic "in" by key; double cogroups it as two streams, with the values v and w.
func single(b *builder) *streams.Grouped[string, string] { return streams.GroupByKey(from(b, "in")) }

func double(b *builder) *streams.Cogrouped[string, int64] {
	in := from(b, "in")
	of := func(value string) *streams.Grouped[string, string] {
		return streams.GroupByKey(in.Filter(func(_, v string) bool { return v == value }))
	}
	return streams.CogroupWith(streams.Cogroup(of("v"), countOne), of("w"), countOne)
}

func zero() int64                         { return 0 }
func countOne(_, _ string, n int64) int64 { return n + 1 }
func added(_ string, a, b int64) int64    { return a + b }

// last returns the latest emitted value of each row that was not deleted.
func (rt *restartableTask) last() map[string]string {
	rows := map[string]string{}
	for _, r := range rt.out {
		key, rest, _ := strings.Cut(r, "=")
		if value, _, _ := strings.Cut(rest, "@"); value == "" {
			delete(rows, key)
		} else {
			rows[key] = value
		}
	}
	return rows
}

// TestLateRecordsDoNotOverwriteWindows sends records after stream time was advanced by another key, by another stream, or
// before a restart. On-time records must add to the existing counts, and late ones must not change them.
func TestLateRecordsDoNotOverwriteWindows(t *testing.T) {
	for name, tc := range map[string]struct {
		build func(b *builder)
		recs  string // "|" is a commit and a crash
		want  map[string]string
	}{
		"cogroup in windows, one stream ahead": {
			func(b *builder) {
				showWindows(double(b).WindowedBy(streams.Tumbling(ms(60)).Grace(ms(60))).Aggregate(zero, digits{}), digits{})
			},
			"a@1 a@2 a@3 b@200 a=w@3",
			map[string]string{"a[0,60)": "3", "b[180,240)": "1"},
		},
		"cogroup in sliding windows, one stream ahead": {
			func(b *builder) {
				showWindows(double(b).WindowedBy(streams.Sliding(ms(10)).Grace(0)).Aggregate(zero, digits{}), digits{})
			},
			"a@20 a@20 b@200 a=w@20",
			map[string]string{"a[10,20)": "2", "b[190,200)": "1"},
		},
		"cogroup in sessions, one stream ahead": {
			func(b *builder) {
				showWindows(double(b).WindowedBySession(streams.Sessions(ms(10))).Aggregate(zero, added, digits{}), digits{})
			},
			"a@20 a@20 b@200 a=w@20",
			map[string]string{"a[20,20)": "2", "b[200,200)": "1"},
		},
		"tumbling, late after a restart": {
			func(b *builder) {
				showWindows(single(b).WindowedBy(streams.Tumbling(ms(60)).Grace(0)).Count(), digits{})
			},
			"a@2 a@2 a@2 b@200 | a@2 b@300",
			map[string]string{"a[0,60)": "3", "b[180,240)": "1", "b[300,360)": "1"},
		},
		"hopping without cache, late after a restart": {
			func(b *builder) {
				showWindows(single(b).WindowedBy(streams.Hopping(ms(60), ms(30)).Grace(0)).Count(streams.NoCache()), digits{})
			},
			"a@2 a@2 b@200 | a@2",
			map[string]string{"a[0,60)": "2", "b[150,210)": "1", "b[180,240)": "1"},
		},
		"sliding, late after a restart": {
			func(b *builder) {
				showWindows(single(b).WindowedBy(streams.Sliding(ms(10)).Grace(0)).Count(), digits{})
			},
			"a@20 a@20 b@200 | a@20",
			map[string]string{"a[10,20)": "2", "b[190,200)": "1"},
		},
		"sessions, late after a restart": {
			func(b *builder) { showWindows(single(b).WindowedBySession(streams.Sessions(ms(10))).Count(), digits{}) },
			"a@20 a@20 b@200 | a@20",
			map[string]string{"a[20,20)": "2", "b[200,200)": "1"},
		},
		"longer retention, late after a restart": {
			func(b *builder) {
				showWindows(single(b).WindowedBy(streams.Tumbling(ms(60)).Grace(0)).Count(streams.Retention(time.Hour)), digits{})
			},
			"a@2 a@2 b@200 | a@2",
			map[string]string{"a[0,60)": "2", "b[180,240)": "1"},
		},
		"on close, late after a restart": {
			func(b *builder) {
				showWindows(single(b).WindowedBy(streams.Tumbling(ms(60)).Grace(0)).EmitStrategy(streams.OnWindowClose).Count(), digits{})
			},
			"a@2 a@2 b@200 | a@2 b@300",
			map[string]string{"a[0,60)": "2", "b[180,240)": "1"},
		},
		"final sessions the gap apart": {
			func(b *builder) {
				counts := single(b).WindowedBySession(streams.Sessions(ms(5))).Count()
				showWindows(counts.Suppress(streams.UntilWindowCloses(streams.Unbounded())), digits{})
			},
			"a@1000 b@1005 a@1005 b@2000",
			map[string]string{"a[1000,1005)": "2", "b[1005,1005)": "1"},
		},
		"final sliding windows in their last millisecond": {
			func(b *builder) {
				counts := single(b).WindowedBy(streams.Sliding(ms(10)).Grace(0)).Count()
				showWindows(counts.Suppress(streams.UntilWindowCloses(streams.Unbounded())), digits{})
			},
			"a@1000 b@1000 a@1000 b@2000",
			map[string]string{"a[990,1000)": "2", "b[990,1000)": "1"},
		},
		"sessions the gap apart": {
			func(b *builder) { showWindows(single(b).WindowedBySession(streams.Sessions(ms(5))).Count(), digits{}) },
			"a@1000 b@1005 a@1005",
			map[string]string{"a[1000,1005)": "2", "b[1005,1005)": "1"},
		},
		"sliding windows of records their size apart": {
			func(b *builder) {
				showWindows(single(b).WindowedBy(streams.Sliding(ms(10)).Grace(0)).Count(), digits{})
			},
			"a@20 b@29 b@30 a@30",
			map[string]string{
				"a[10,20)": "1", "a[20,30)": "2", "a[21,31)": "1", "b[19,29)": "1", "b[20,30)": "2", "b[30,40)": "1",
			},
		},
	} {
		for _, wipe := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, wipe=%v", name, wipe), func(t *testing.T) {
				l := newRestartableTask(t, tc.build)
				for i, recs := range strings.Split(tc.recs, "|") {
					if i > 0 {
						l.crash(t, wipe)
					}
					for r := range strings.FieldsSeq(recs) {
						l.pipe(t, r)
						l.commit(t)
					}
				}
				if diff := cmp.Diff(tc.want, l.last()); diff != "" {
					t.Errorf("rows (-want +got):\n%s", diff)
				}
			})
		}
	}
}

// TestCachedWindowsJoinAfterClosing checks that updates cached until a commit still join with the other table's rows,
// even if stream time has passed their windows by then.
func TestCachedWindowsJoinAfterClosing(t *testing.T) {
	join := func(_ streams.Windowed[string], l, r int64) int64 { return 10*l + r }
	for name, tc := range map[string]struct {
		count func(b *builder, opts ...streams.Option) *streams.Table[streams.Windowed[string], int64]
		want  map[string]string
	}{
		"windows": {func(b *builder, opts ...streams.Option) *streams.Table[streams.Windowed[string], int64] {
			return single(b).WindowedBy(streams.Tumbling(ms(60)).Grace(0)).Count(opts...)
		}, map[string]string{"a[0,60)": "22", "b[180,240)": "11"}},
		"sessions": {func(b *builder, opts ...streams.Option) *streams.Table[streams.Windowed[string], int64] {
			return single(b).WindowedBySession(streams.Sessions(ms(10))).Count(opts...)
		}, map[string]string{"a[2,2)": "22", "b[200,200)": "11"}},
	} {
		for _, opts := range [][]streams.Option{{}, {streams.NoCache()}} {
			for _, stored := range [][]streams.Option{{}, {store("joined")}} {
				t.Run(fmt.Sprintf("%s, uncached=%d, stored=%d", name, len(opts), len(stored)), func(t *testing.T) {
					l := newRestartableTask(t, func(b *builder) {
						showWindows(streams.JoinTables(tc.count(b), tc.count(b, opts...), join, stored...), digits{})
					})
					l.pipe(t, "a@2 a@2 b@200")
					l.commit(t)
					if diff := cmp.Diff(tc.want, l.last()); diff != "" {
						t.Errorf("rows (-want +got):\n%s", diff)
					}
				})
			}
		}
	}
}

// legacyMetadata converts commit metadata to the format of a release that did not store the windows' stream time.
func legacyMetadata(t *testing.T, metadata string) string {
	t.Helper()
	m := commit.Decode(metadata)
	b := binary.BigEndian.AppendUint64([]byte{2}, uint64(m.Time))
	maps.DeleteFunc(m.Marks, func(name string, _ int64) bool { return strings.HasPrefix(name, "t:") })
	if len(m.Marks) > 0 {
		b = binary.BigEndian.AppendUint32(b, uint32(len(m.Marks)))
	}
	for name, n := range m.Marks {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(name))), name...)
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return base64.StdEncoding.EncodeToString(b)
}

// TestLegacyCommitMetadata checks that an application resumes from a commit of an older release, and that late records
// still do not overwrite windows.
func TestLegacyCommitMetadata(t *testing.T) {
	for name, build := range map[string]func(b *builder){
		"tumbling": func(b *builder) {
			showWindows(single(b).WindowedBy(streams.Tumbling(ms(60)).Grace(0)).Count(), digits{})
		},
		"on close": func(b *builder) {
			showWindows(single(b).WindowedBy(streams.Tumbling(ms(60)).Grace(0)).EmitStrategy(streams.OnWindowClose).Count(), digits{})
		},
		"sliding": func(b *builder) {
			showWindows(single(b).WindowedBy(streams.Sliding(ms(10)).Grace(0)).Count(), digits{})
		},
		"sessions": func(b *builder) { showWindows(single(b).WindowedBySession(streams.Sessions(ms(10))).Count(), digits{}) },
	} {
		for _, wipe := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, wipe=%v", name, wipe), func(t *testing.T) {
				l := newRestartableTask(t, build)
				l.pipe(t, "a@20 a@20 a@20 b@200")
				l.commit(t)
				want := l.last()
				if len(want) == 0 {
					t.Fatal("nothing came out")
				}
				l.committed.Metadata = legacyMetadata(t, l.committed.Metadata)
				l.crash(t, wipe)
				l.pipe(t, "a@20 b@200")
				l.commit(t)
				got := l.last()
				maps.DeleteFunc(want, func(key, _ string) bool { return key[0] == 'b' })
				maps.DeleteFunc(got, func(key, _ string) bool { return key[0] == 'b' })
				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("rows (-want +got):\n%s", diff)
				}
			})
		}
	}
}

// TestOlderWindowStoresStillOpen checks that stores whose retention is 1 ms longer than in an older release can open that
// release's data.
func TestOlderWindowStoresStillOpen(t *testing.T) {
	const minutes = 60_000
	b := streams.NewBuilder()
	in := from(b, "in")
	single(b).WindowedBySession(streams.Sessions(ms(5*minutes + 1))).Count(store("session"))
	single(b).WindowedBy(streams.Sliding(ms(5 * minutes)).Grace(0)).Count(store("sliding"))
	join := func(_, v, w string) string { return v + w }
	to(streams.Join(in, from(b, "other"), join, within(5*minutes).Grace(ms(1)), store("join")), "out", str)
	topo, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	old := map[string]statestore.Spec{
		"session":               {Kind: statestore.KindSession, RetentionMs: 5*minutes + 1},
		"sliding":               {Kind: statestore.KindWindow, RetentionMs: 10 * minutes, Timestamped: true},
		"join-this-join-store":  {Kind: statestore.KindWindow, RetentionMs: 10*minutes + 1, RetainDuplicates: true},
		"join-other-join-store": {Kind: statestore.KindWindow, RetentionMs: 10*minutes + 1, RetainDuplicates: true},
	}
	for _, sub := range topo.Graph().Subtopologies {
		for _, desc := range sub.Stores {
			spec, ok := old[desc.Name]
			if !ok {
				t.Fatalf("store %s", desc.Name)
			}
			delete(old, desc.Name)
			db, err := statestore.Memory().Open("")
			if err != nil {
				t.Fatal(err)
			}
			spec.Name = desc.Name
			if _, err := statestore.Open(db, spec, nil); err != nil {
				t.Fatal(err)
			}
			spec.RetentionMs, spec.SegmentMs = desc.RetentionMs, desc.SegmentMs
			if _, err := statestore.Open(db, spec, nil); err != nil {
				t.Error(err)
			}
		}
	}
	if len(old) > 0 {
		t.Errorf("no stores %v", old)
	}
}

// TestJoinBoundsAreInclusive checks that records exactly a window apart are joined, even after other keys have advanced
// stream time.
func TestJoinBoundsAreInclusive(t *testing.T) {
	for name, tc := range map[string]struct {
		windows streams.JoinWindows
		recs    string
		want    []string
	}{
		"right one later":               {within(0).After(ms(10)), "a@100 b@110 a=w@110", []string{"a=vw@110"}},
		"left one later":                {within(0).Before(ms(10)), "a=w@100 b=w@110 a@110", []string{"a=vw@110"}},
		"right one later, with grace":   {within(0).After(ms(10)).Grace(ms(5)), "a@100 b@115 a=w@110", []string{"a=vw@110"}},
		"right one later by 5 at least": {within(0).Before(ms(-5)).After(ms(10)), "a@100 b@110 a=w@110", []string{"a=vw@110"}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newRestartableTask(t, func(b *builder) {
				in := from(b, "in")
				of := func(value string) *strs { return in.Filter(func(_, v string) bool { return v == value }) }
				to(streams.Join(of("v"), of("w"), func(_, v, w string) string { return v + w }, tc.windows), "out", str)
			})
			l.pipe(t, tc.recs)
			l.commit(t)
			if diff := cmp.Diff(tc.want, l.out); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

// counted is an accepted record, or a window or session with its count.
type counted struct{ start, end, n int64 }

// referenceCounter is a naive model of windowed counts that checks each window separately.
type referenceCounter struct {
	kind, emit string
	size, hop  int64 // size is also the sliding window size or the session gap
	grace, now int64
	rows       map[string][]counted // by key
}

// add counts a record. For sliding windows it adjusts at so that the expected result is unambiguous, and returns it.
func (c *referenceCounter) add(key string, at int64) (moved int64) {
	if c.kind == "sliding" && at+c.size+1 > c.now-c.grace {
		at = max(at, c.now-c.grace) // late for all of its windows or for none
	}
	at = max(at, 0)
	c.now = max(c.now, at)
	rows := c.rows[key]
	switch c.kind {
	case "sliding":
		if at >= c.now-c.grace {
			rows = append(rows, counted{at, at, 1})
		}
	case "session":
		s := counted{at, at, 1}
		var apart []counted
		for _, r := range rows {
			if r.end >= at-c.size && r.start <= at+c.size && r.end >= c.now-c.grace-c.size {
				s = counted{min(s.start, r.start), max(s.end, r.end), s.n + r.n}
			} else {
				apart = append(apart, r)
			}
		}
		if s.end >= c.now-c.grace-c.size {
			rows = append(apart, s)
		}
	default:
		for start := max(0, at-c.size+c.hop) / c.hop * c.hop; start <= at; start += c.hop {
			if start+c.size <= c.now-c.grace {
				continue
			}
			i := slices.IndexFunc(rows, func(r counted) bool { return r.start == start })
			if i < 0 {
				i, rows = len(rows), append(rows, counted{start, start + c.size, 0})
			}
			rows[i].n++
		}
	}
	c.rows[key] = rows
	return at
}

// check compares the rows of an application with what was counted.
func (c *referenceCounter) check(t *rapid.T, got map[string]string) {
	want := map[string]string{}
	for key, rows := range c.rows {
		for _, r := range rows {
			if c.kind != "sliding" {
				want[fmt.Sprintf("%s[%d,%d)", key, r.start, r.end)] = strconv.FormatInt(r.n, 10)
				continue
			}
			for _, start := range []int64{max(0, r.start-c.size), r.start + 1} { // the window that ends at the record, and the one that starts after it
				n := 0
				for _, o := range rows {
					if start <= o.start && o.start <= start+c.size {
						n++
					}
				}
				if n > 0 {
					want[fmt.Sprintf("%s[%d,%d)", key, start, start+c.size)] = strconv.Itoa(n)
				}
			}
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("rows (-want +got):\n%s", diff)
	}
}

// app returns a topology that should compute the same counts.
func (c *referenceCounter) app(t *rapid.T) func(b *builder) {
	c.emit = rapid.SampledFrom([]string{"updates", "on close", "suppressed"}).Draw(t, "emit")
	cogroup, opts := c.emit != "on close" && rapid.Bool().Draw(t, "cogroup"), []streams.Option{}
	if rapid.Bool().Draw(t, "uncached") {
		opts = append(opts, streams.NoCache())
	}
	windows := streams.Hopping(ms(c.size), ms(c.hop)).Grace(ms(c.grace))
	if c.kind == "sliding" {
		windows = streams.Sliding(ms(c.size)).Grace(ms(c.grace))
	}
	sessions := streams.Sessions(ms(c.size)).Grace(ms(c.grace))
	strategy := map[bool]streams.EmitStrategy{true: streams.OnWindowClose}[c.emit == "on close"]
	return func(b *builder) {
		var counts *streams.Table[streams.Windowed[string], int64]
		switch {
		case c.kind == "session" && cogroup:
			counts = double(b).WindowedBySession(sessions).Aggregate(zero, added, digits{}, opts...)
		case c.kind == "session":
			counts = single(b).WindowedBySession(sessions).EmitStrategy(strategy).Count(opts...)
		case cogroup:
			counts = double(b).WindowedBy(windows).Aggregate(zero, digits{}, opts...)
		default:
			counts = single(b).WindowedBy(windows).EmitStrategy(strategy).Count(opts...)
		}
		if c.emit == "suppressed" {
			counts = counts.Suppress(streams.UntilWindowCloses(streams.Unbounded()))
		}
		showWindows(counts, digits{})
	}
}

// TestWindowCountsMatchModel checks that the last row of each window matches the model for any window type, record order,
// input stream and sequence of crashes, with or without the disk. Final results must be emitted only once.
func TestWindowCountsMatchModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := &referenceCounter{now: -1, rows: map[string][]counted{}}
		p.kind = rapid.SampledFrom([]string{"aligned", "sliding", "session"}).Draw(t, "kind")
		p.size = rapid.Int64Range(1, 30).Draw(t, "size")
		p.hop = rapid.Int64Range(1, p.size).Draw(t, "hop")
		p.grace = rapid.Int64Range(0, 30).Draw(t, "grace")
		l := newRestartableTask(t, p.app(t))
		for range rapid.IntRange(1, 30).Draw(t, "records") {
			key, value := rapid.SampledFrom([]string{"a", "b"}).Draw(t, "key"), rapid.SampledFrom([]string{"v", "w"}).Draw(t, "stream")
			at := p.add(key, rapid.Int64Range(0, 150).Draw(t, "at"))
			l.pipe(t, fmt.Sprintf("%s=%s@%d", key, value, at))
			if next := rapid.SampledFrom([]string{"continue", "commit", "crash", "lose the disk"}).Draw(t, "then"); next == "commit" {
				l.commit(t)
			} else if next != "continue" {
				l.crash(t, next == "lose the disk")
			}
		}
		l.pipe(t, "end@9999")
		l.commit(t)
		got := l.last()
		if p.emit != "updates" && len(got) != len(l.out) {
			t.Fatalf("some rows were emitted more than once: %v", l.out)
		}
		maps.DeleteFunc(got, func(key, _ string) bool { return strings.HasPrefix(key, "end") })
		p.check(t, got)
	})
}
