package main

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

// period is a size of windows that is counted for the page. Visitors cannot be added up from smaller windows.
type period struct {
	name    string
	size    time.Duration
	windows streams.Windows
	zone    *time.Location
}

// periods returns those that the topology counts beside -window.
func (o *options) periods() []period {
	if !o.charts {
		return nil
	}
	zone := cmp.Or(o.zone, time.UTC)
	return slices.DeleteFunc([]period{
		{minute, time.Minute, streams.Tumbling(time.Minute).Grace(o.grace), time.UTC},
		{hour, time.Hour, streams.Tumbling(time.Hour).Grace(o.grace), time.UTC},
		{day, 24 * time.Hour, streams.Days(zone).Grace(o.grace), zone},
		{wholeLog, 0, streams.Unlimited(time.UnixMilli(0)), time.UTC},
	}, func(p period) bool { return p.name == windowName(o.window) })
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

// periodCounts is the value of a record of the periods topic.
type periodCounts struct {
	Period string `json:"period"`
	Start  int64  `json:"start_ms"` // on the clocks of the period's zone, so that all days have the same length
	Page   string `json:"page"`
	pageCounts
}

func (p period) record(w pageWindow, c pageCounts) (string, periodCounts) {
	_, offset := time.UnixMilli(w.Start).In(p.zone).Zone()
	start := time.UnixMilli(w.Start + 1000*int64(offset)).Truncate(p.size).UnixMilli() // where clocks skip midnight, a day starts later
	return fmt.Sprint(p.name, " ", start, " ", w.Key), periodCounts{p.name, start, printable(w.Key), c}
}

// series holds what is shown of a period: the totals of the newest windows, and the pages of the last one.
type series struct {
	period
	totals map[int64]pageCounts // by start
	newest int64
	pages  map[string]pageCounts
}

func newSeries(p period) *series {
	return &series{period: p, totals: map[int64]pageCounts{}, pages: map[string]pageCounts{}}
}

func (s *series) set(r row, c pageCounts) {
	if r.window > s.newest {
		s.newest, s.pages = r.window, map[string]pageCounts{}
	}
	switch {
	case r.page == total:
		if s.totals[r.window] = c; len(s.totals) > shownWindows {
			delete(s.totals, slices.Min(slices.Collect(maps.Keys(s.totals))))
		}
	case r.window == s.newest:
		s.pages[r.page] = c
	}
}

// chart is a series as the page gets it.
type chart struct {
	Name    string       `json:"name"`
	Clock   string       `json:"clock"` // the zone of its times
	Windows []outputLine `json:"windows"`
	Top     []outputLine `json:"top"`
	Starts  []int64      `json:"starts_ms"` // start of each of Windows, whose own times are truncated to seconds
	Size    int64        `json:"window_ms"`
}

func (s *series) chart() chart {
	c := chart{Name: s.name, Clock: s.zone.String(), Size: s.size.Milliseconds(), Windows: []outputLine{}, Top: []outputLine{}}
	c.Starts = append([]int64{}, slices.Sorted(maps.Keys(s.totals))...)
	for _, start := range c.Starts {
		c.Windows = append(c.Windows, newOutputLine(row{start, total}, s.totals[start]))
	}
	var top []string
	for page := range s.pages {
		rank, _ := slices.BinarySearchFunc(top, page, func(a, b string) int {
			return cmp.Or(cmp.Compare(s.pages[b].PV, s.pages[a].PV), strings.Compare(a, b))
		})
		top = slices.Insert(top, rank, page)[:min(len(top)+1, shownPages)]
	}
	for _, page := range top {
		c.Top = append(c.Top, newOutputLine(row{s.newest, page}, s.pages[page]))
	}
	return c
}
