package display

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/streams"
)

// The names of the periods that the page offers, and that of the one window that has the whole log.
const (
	minute   = "minute"
	hour     = "hour"
	day      = "day"
	wholeLog = "whole-log"
)

// Period is a size of windows that is counted for the page. Visitors cannot be added up from smaller windows.
type Period struct {
	Name    string
	Windows streams.Windows
	size    time.Duration
	zone    *time.Location
}

// Periods returns those that the page needs beside windows of a size. zone may be nil.
func Periods(window, grace time.Duration, zone *time.Location) []Period {
	zone = cmp.Or(zone, time.UTC)
	return slices.DeleteFunc([]Period{
		{minute, streams.Tumbling(time.Minute).Grace(grace), time.Minute, time.UTC},
		{hour, streams.Tumbling(time.Hour).Grace(grace), time.Hour, time.UTC},
		{day, streams.Days(zone).Grace(grace), 24 * time.Hour, zone},
		{wholeLog, streams.Unlimited(time.UnixMilli(0)), 0, time.UTC},
	}, func(p Period) bool { return p.Name == windowName(window) })
}

// windowName returns what the page calls windows of a size.
func windowName(size time.Duration) string {
	if size == time.Minute {
		return minute
	}
	if size == time.Hour {
		return hour
	}
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(size.String())
}

// PeriodCounts is the value of a record of the periods topic.
type PeriodCounts struct {
	Period string `json:"period"`
	Start  int64  `json:"start_ms"` // on the clocks of the period's zone, so that all days have the same length
	Page   string `json:"page"`
	Counts
}

// Record returns the record of the periods topic for a page in a window.
func (p Period) Record(w streams.Windowed[string], c Counts) (string, PeriodCounts) {
	_, offset := time.UnixMilli(w.Start).In(p.zone).Zone()
	start := time.UnixMilli(w.Start + 1000*int64(offset)).Truncate(p.size).UnixMilli() // where clocks skip midnight, a day starts later
	return fmt.Sprint(p.Name, " ", start, " ", w.Key), PeriodCounts{p.Name, start, printable(w.Key), c}
}

// series holds what is shown of a period: the totals of the newest windows, and the pages of the last one.
type series struct {
	Period
	totals map[int64]Counts // by start
	newest int64
	pages  map[string]Counts
}

func newSeries(p Period) *series {
	return &series{Period: p, totals: map[int64]Counts{}, pages: map[string]Counts{}}
}

func (s *series) set(r row, c Counts) {
	if r.window > s.newest {
		s.newest, s.pages = r.window, map[string]Counts{}
	}
	switch {
	case r.page == Total:
		if s.totals[r.window] = c; len(s.totals) > shownWindows {
			delete(s.totals, slices.Min(slices.Collect(maps.Keys(s.totals))))
		}
	case r.window == s.newest:
		s.pages[r.page] = c
	}
}

// Chart is a series as the page gets it.
type Chart struct {
	Name    string  `json:"name"`
	Clock   string  `json:"clock"` // the zone of its times
	Windows []Line  `json:"windows"`
	Top     []Line  `json:"top"`
	Starts  []int64 `json:"starts_ms"` // start of each of Windows, whose own times are truncated to seconds
	Size    int64   `json:"window_ms"`
}

func (s *series) chart() Chart {
	c := Chart{Name: s.Name, Clock: s.zone.String(), Size: s.size.Milliseconds(), Windows: []Line{}, Top: []Line{}}
	c.Starts = append([]int64{}, slices.Sorted(maps.Keys(s.totals))...)
	for _, start := range c.Starts {
		c.Windows = append(c.Windows, newLine(row{start, Total}, s.totals[start]))
	}
	var top []string
	for page := range s.pages {
		rank, _ := slices.BinarySearchFunc(top, page, func(a, b string) int {
			return cmp.Or(cmp.Compare(s.pages[b].PV, s.pages[a].PV), strings.Compare(a, b))
		})
		top = slices.Insert(top, rank, page)[:min(len(top)+1, shownPages)]
	}
	for _, page := range top {
		c.Top = append(c.Top, newLine(row{s.newest, page}, s.pages[page]))
	}
	return c
}
