// Package dirstatus is Weir's private extension of DescribeLogDirs. It reports the stray and unassigned files in a broker's
// data directory, and why the broker refuses writes. A client sends an empty tagged field in the request, and gets a Report
// as JSON in the same field of each directory of the response. Apache Kafka and earlier versions of Weir ignore the field.
package dirstatus

import (
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// tag is far above Kafka's own tags, which count from 0 in each structure.
const tag = 0x5752

// MaxEntries bounds Report.Entries.
const MaxEntries = 100

// Kind is the reason why an entry is not served.
type Kind string

// The kinds of entries.
const (
	Stray      Kind = "stray"      // a file or directory that the broker has renamed to *-stray
	Unassigned Kind = "unassigned" // a partition directory that the metadata does not assign to the broker
)

// Entry is a file or directory that the broker keeps and does not serve. It may hold acknowledged records.
type Entry struct {
	Path  string `json:"path"`
	Bytes int64  `json:"bytes"`
	Kind  Kind   `json:"kind"`
}

// Report is the state of one data directory.
type Report struct {
	Refusal   string  `json:"refuses_writes,omitempty"` // why the broker refuses writes
	Entries   []Entry `json:"set_aside,omitempty"`
	Omitted   int     `json:"set_aside_omitted,omitempty"` // entries beyond MaxEntries
	ScanError string  `json:"scan_error,omitempty"`        // why Entries may be incomplete
}

// Add lists an entry, or only counts it when the list is full.
func (r *Report) Add(e Entry) {
	if len(r.Entries) >= MaxEntries {
		r.Omitted++
		return
	}
	r.Entries = append(r.Entries, e)
}

// Request makes req ask for reports.
func Request(req *kmsg.DescribeLogDirsRequest) { req.UnknownTags.Set(tag, []byte{}) }

// Requested reports whether req asks for reports.
func Requested(req *kmsg.DescribeLogDirsRequest) bool {
	_, ok := find(&req.UnknownTags)
	return ok
}

// Attach puts a report into a directory of the response.
func Attach(dir *kmsg.DescribeLogDirsResponseDir, r Report) {
	text, _ := json.Marshal(r) // strings and integers always encode
	dir.UnknownTags.Set(tag, text)
}

// Read returns the report in a directory of the response. It is empty if the broker sent none.
func Read(dir *kmsg.DescribeLogDirsResponseDir) (Report, error) {
	var r Report
	if text, ok := find(&dir.UnknownTags); ok {
		if err := json.Unmarshal(text, &r); err != nil {
			return Report{}, fmt.Errorf("invalid report: %w", err)
		}
	}
	return r, nil
}

func find(tags *kmsg.Tags) (value []byte, ok bool) {
	tags.Each(func(key uint32, v []byte) {
		if key == tag {
			value, ok = v, true
		}
	})
	return value, ok
}
