package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"time"
)

// visits has the visitor of each view in a minute, by page. Page * has all of them.
type visits map[string][]uint64

// minutes yields the minutes of the log in order. It counts the generator's requests, and shares no code with pv-uv.
func (l accessLog) minutes() iter.Seq2[time.Time, visits] {
	return func(yield func(time.Time, visits) bool) {
		open := map[time.Time]visits{}
		yieldOldest := func() bool {
			oldest := slices.MinFunc(slices.Collect(maps.Keys(open)), time.Time.Compare)
			defer delete(open, oldest)
			return yield(oldest, open[oldest])
		}
		for r := range l.requests() {
			minute := r.at.Truncate(time.Minute)
			if open[minute] == nil {
				open[minute] = visits{}
			}
			for _, page := range []string{r.page, "*"} {
				open[minute][page] = append(open[minute][page], r.visitor)
			}
			if len(open) > 2 && !yieldOldest() { // maxDisorder is less than a minute
				return
			}
		}
		for len(open) > 0 {
			if !yieldOldest() {
				return
			}
		}
	}
}

// checkCounts compares every line of pv-uv's output with the expected one.
func (l accessLog) checkCounts(output io.Reader) error {
	got := bufio.NewScanner(output)
	for minute, byPage := range l.minutes() {
		for _, page := range slices.Sorted(maps.Keys(byPage)) {
			pv, uv := len(byPage[page]), len(slices.Compact(slices.Sorted(slices.Values(byPage[page]))))
			want := fmt.Sprintf(`{"window":%q,"page":%q,"pv":%d,"uv":%d}`, minute.Format(time.RFC3339), page, pv, uv)
			if !got.Scan() || got.Text() != want {
				return fmt.Errorf("pv-uv printed %q, want %s", got.Text(), want)
			}
		}
	}
	if got.Scan() {
		return fmt.Errorf("pv-uv printed %q after the last result", got.Text())
	}
	return got.Err()
}

// checkReport checks that GoAccess has counted every line. It has no figures by minute.
func (l accessLog) checkReport(output io.Reader) error {
	var report struct {
		General struct {
			Valid int `json:"valid_requests"`
		} `json:"general"`
	}
	if err := json.NewDecoder(output).Decode(&report); err != nil {
		return fmt.Errorf("the report of GoAccess: %w", err)
	}
	if report.General.Valid != l.lines {
		return fmt.Errorf("GoAccess counted %d lines", report.General.Valid)
	}
	return nil
}
