//go:build examples

package main

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
)

// clockChangeLog returns a log with a line every five minutes around both changes of the clocks in Berlin in 2015, and the
// lines that -zone must add to the output. It computes them without a time zone database.
func clockChangeLog() (log string, want []string) {
	summer, winter := time.Date(2015, 3, 29, 1, 0, 0, 0, time.UTC), time.Date(2015, 10, 25, 1, 0, 0, 0, time.UTC)
	rng := rand.New(rand.NewPCG(5, 8))
	var text strings.Builder
	visits := map[string]map[string][]int{} // the visitor of each view, by day and page
	for _, change := range []time.Time{summer, winter} {
		for at := change.Add(-12 * time.Hour); at.Before(change.Add(36 * time.Hour)); at = at.Add(5 * time.Minute) {
			page, visitor := fmt.Sprint("/", rng.IntN(25)), rng.IntN(60)
			fmt.Fprintf(&text, "1.1.1.%d - - [%s] \"GET %s HTTP/1.1\" 200 5\n", visitor, at.Format("02/Jan/2006:15:04:05 -0700"), page)
			offset := time.Hour
			if !at.Before(summer) && at.Before(winter) {
				offset = 2 * time.Hour
			}
			day := at.Add(offset).Format(time.DateOnly)
			if visits[day] == nil {
				visits[day] = map[string][]int{}
			}
			for _, p := range []string{page, "*"} {
				visits[day][p] = append(visits[day][p], visitor)
			}
		}
	}
	for _, day := range slices.Sorted(maps.Keys(visits)) {
		want = append(want, referenceDay(day, visits[day])...)
	}
	return text.String(), want
}

// referenceDay returns the lines of one day: the figures of each page, and the ten with the most views.
func referenceDay(day string, visits map[string][]int) (lines []string) {
	add := func(rank, page string) {
		pv, uv := len(visits[page]), len(slices.Compact(slices.Sorted(slices.Values(visits[page]))))
		lines = append(lines, canonical(fmt.Sprintf(`{"day":%q,%s"page":%q,"pv":%d,"uv":%d}`, day, rank, page, pv, uv)))
	}
	pages := slices.Sorted(maps.Keys(visits))
	for _, page := range pages {
		add("", page)
	}
	pages = slices.DeleteFunc(pages, func(page string) bool { return page == "*" })
	slices.SortStableFunc(pages, func(a, b string) int { return cmp.Compare(len(visits[b]), len(visits[a])) })
	for i, page := range pages[:10] {
		add(fmt.Sprintf(`"rank":%d,`, i+1), page)
	}
	return lines
}

func TestDaysAndTopPagesEqualAnIndependentCount(t *testing.T) {
	t.Parallel()
	log, days := clockChangeLog()
	// The estimates of counts this small are exact.
	for _, flag := range []string{"-uv=exact", "-uv=hll", "-grace=0s"} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			out, _ := count(t, "-input", write(t, "access.log", log), "-data", t.TempDir(), "-zone", "Europe/Berlin", flag)
			compare(t, append(referenceCounts(log), days...), canonicalLines(out))
			for day, hours := range map[string]int{"2015-03-29": 23, "2015-10-25": 25} {
				if want := fmt.Sprintf(`{"day":%q,"page":"*","pv":%d,`, day, 12*hours); !strings.Contains(out, want) {
					t.Errorf("no line starts with %s", want)
				}
			}
		})
	}
}

// TestEveryTopologyCountsTheSameViews pins the names in existing data directories, where the first topology had the ID "released".
func TestEveryTopologyCountsTheSameViews(t *testing.T) {
	t.Parallel()
	const released = "pv-uv-5f1ce8463524"
	apps := map[string]bool{released: true}
	for _, zone := range []*time.Location{nil, time.UTC, time.FixedZone("Etc/GMT-8", 8*3600)} {
		o := options{window: time.Minute, grace: streams.Forever, uv: "exact", zone: zone}
		n := namesFor(o, input{fingerprint: "generated", live: true})
		if n.views != released+"-views" || n.input != released || apps[n.app] {
			t.Errorf("-zone %v: %+v", zone, n)
		}
		apps[n.app] = true
	}
}
