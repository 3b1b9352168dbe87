package mirror

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// outcome is what the writer knows about a record that the source has acknowledged.
type outcome int

const (
	outcomeCommitted outcome = iota
	outcomeOpen
	outcomeAborted
	outcomeUnknown // the commit of its transaction has failed
)

type ledgerEntry struct {
	record  *kgo.Record
	outcome outcome
	decided time.Time // when the writer learned the outcome
}

// ledger is the writer's own account of a partition. Unlike the source, it forgets nothing.
type ledger struct {
	entries    map[int64]*ledgerEntry
	compacted  bool
	appendTime bool  // the source may have replaced the writer's timestamps
	flagged    bool  // the mirror has said that the copy may lack purged tombstones
	deleted    int64 // the writer has deleted the records below this offset
	expired    int64 // retention may delete the records below this offset, on either side and at any time
}

// formatRecord returns everything that a mirror must preserve. It tells null from empty.
func formatRecord(r *kgo.Record, withTime bool) string {
	field := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return fmt.Sprintf("%q", b)
	}
	text := fmt.Sprintf("offset %d key %s", r.Offset, field(r.Key))
	if withTime {
		text += fmt.Sprintf(" time %d of type %d", r.Timestamp.UnixMilli(), r.Attrs.TimestampType())
	}
	var headers []string
	for _, h := range r.Headers {
		headers = append(headers, fmt.Sprintf("%q=%s", h.Key, field(h.Value)))
	}
	return fmt.Sprintf("%s headers %v value %s", text, headers, field(r.Value))
}

func recordsByOffset(log partitionLog) map[int64]*kgo.Record {
	all := map[int64]*kgo.Record{}
	for _, r := range log.records {
		all[r.Offset] = r
	}
	return all
}

// compareCopy returns the faults of a copy that was read with read_uncommitted. The source was read afterwards, with
// read_committed. A copy that need not be complete may end earlier, and may still have records that the source has deleted.
func (l *ledger) compareCopy(source, copied partitionLog, complete bool) (faults []string) {
	fault := func(format string, args ...any) { faults = append(faults, fmt.Sprintf(format, args...)) }
	if copied.end > source.end || complete && copied.end != source.end {
		fault("the copy ends at %d, and the source at %d", copied.end, source.end)
	}
	if copied.start > max(source.start, l.deleted, l.expired) || complete && copied.start < source.start && source.start > l.expired {
		fault("the copy starts at %d, and the source at %d", copied.start, source.start)
	}
	inSource, last := recordsByOffset(source), int64(-1)
	for _, r := range copied.records {
		if r.Offset <= last {
			fault("offset %d follows %d", r.Offset, last)
		}
		if reason := l.checkRecord(r, inSource[r.Offset], source.start); reason != "" {
			fault("%s", reason)
		}
		last = r.Offset
	}
	committed := maps.Clone(inSource)
	for offset, e := range l.entries {
		if e.outcome == outcomeCommitted && committed[offset] == nil {
			committed[offset] = e.record
		}
	}
	if l.compacted {
		return append(faults, l.compareLastValues(committed, inSource, copied)...)
	}
	inCopy := recordsByOffset(copied)
	for _, offset := range slices.Sorted(maps.Keys(committed)) {
		if offset >= copied.start && offset < copied.end && inCopy[offset] == nil {
			fault("the copy lacks %.200s", formatRecord(committed[offset], false))
		}
	}
	return faults
}

// checkRecord returns why a record must not be in the copy, or "". The original is nil if the source has none.
func (l *ledger) checkRecord(r, original *kgo.Record, sourceStart int64) string {
	entry, got := l.entries[r.Offset], formatRecord(r, true)
	switch {
	case original != nil && got != formatRecord(original, true):
		return fmt.Sprintf("the copy has %.200s, and the source %.200s", got, formatRecord(original, true))
	case entry != nil && (entry.outcome == outcomeAborted || entry.outcome == outcomeOpen):
		return fmt.Sprintf("the copy has the uncommitted record %.200s", got)
	case entry != nil && formatRecord(r, !l.appendTime) != formatRecord(entry.record, !l.appendTime):
		return fmt.Sprintf("the copy has %.200s, and the ledger %.200s", got, formatRecord(entry.record, true))
	case original == nil && (entry == nil || !l.compacted && r.Offset >= sourceStart):
		return fmt.Sprintf("the source lacks %.200s", got)
	}
	return ""
}

// compareLastValues compares the last value of each key, because each side compacts at its own pace. So does each replica:
// a record that the source has now may have been gone from the leader that the mirror read.
func (l *ledger) compareLastValues(committed, inSource map[int64]*kgo.Record, copied partitionLog) (faults []string) {
	want, got, overwritten := map[string]*kgo.Record{}, map[string]*kgo.Record{}, map[string]bool{}
	for _, offset := range slices.Sorted(maps.Keys(committed)) {
		if r := committed[offset]; offset >= copied.end {
			overwritten[string(r.Key)] = true
		} else if offset >= copied.start {
			want[string(r.Key)] = r
		}
	}
	for _, r := range copied.records {
		got[string(r.Key)] = r
	}
	for offset, e := range l.entries {
		if w := want[string(e.record.Key)]; e.outcome == outcomeUnknown && w != nil && offset > w.Offset && inSource[w.Offset] == nil {
			delete(want, string(w.Key)) // it may have been replaced by a record of which the source has no trace
		}
	}
	for _, key := range slices.Sorted(maps.Keys(want)) {
		w, g := want[key], got[key]
		switch {
		case g != nil && g.Offset == w.Offset:
		case w.Value == nil && (g == nil || g.Value == nil || l.flagged):
		case overwritten[key]: // the source may have compacted it before the mirror came by
		case g == nil:
			faults = append(faults, fmt.Sprintf("the copy lacks the last value %.200s", formatRecord(w, false)))
		default:
			faults = append(faults, fmt.Sprintf("the last value is %.200s, want %.200s", formatRecord(g, false), formatRecord(w, false)))
		}
	}
	return faults
}

// purgedTombstones returns the tombstones that the source no longer has, and for whose key the copy still has an older value.
// The workload gives a partition no other reason to stop.
func (l *ledger) purgedTombstones(source, copied partitionLog) (offsets []int64) {
	inSource, last := recordsByOffset(source), map[string]*kgo.Record{}
	for _, r := range copied.records {
		last[string(r.Key)] = r
	}
	for offset, e := range l.entries {
		tombstone := l.compacted && e.record.Value == nil && (e.outcome == outcomeCommitted || e.outcome == outcomeUnknown)
		purged := offset < copied.end || offset < source.end && inSource[offset] == nil
		if r := last[string(e.record.Key)]; tombstone && purged && r != nil && r.Value != nil && r.Offset < offset {
			offsets = append(offsets, offset)
		}
	}
	return offsets
}

// exampleHistory has the records a=0, b=1, an aborted c=2, a marker, a=4 and a tombstone for b.
func exampleHistory(compacted bool) (l *ledger, log func(offsets ...int64) partitionLog) {
	record := func(offset int64) *kgo.Record {
		r := &kgo.Record{Offset: offset, Key: []byte{"abc-ab"[offset]}, Timestamp: time.UnixMilli(offset), Headers: []kgo.RecordHeader{{Key: "h"}}}
		if offset != 5 {
			r.Value = fmt.Append(nil, offset)
		}
		return r
	}
	l = &ledger{compacted: compacted, entries: map[int64]*ledgerEntry{2: {record: record(2), outcome: outcomeAborted}}}
	for _, offset := range []int64{0, 1, 4, 5} {
		l.entries[offset] = &ledgerEntry{record: record(offset)}
	}
	return l, func(offsets ...int64) partitionLog {
		log := partitionLog{end: 6}
		for _, offset := range offsets {
			log.records = append(log.records, record(offset))
		}
		return log
	}
}

func TestComparisonFindsWrongCopies(t *testing.T) {
	_, log := exampleHistory(false)
	whole := log(0, 1, 4, 5)
	changed := func(change func(*partitionLog)) partitionLog {
		copied := log(0, 1, 4, 5)
		change(&copied)
		return copied
	}
	prefix := changed(func(c *partitionLog) { c.records, c.end = c.records[:2], 4 })
	for name, c := range map[string]struct {
		compacted, partial bool
		source, copied     partitionLog
		want               string // "" for a correct copy
	}{
		"equal":                  {source: whole, copied: whole},
		"prefix":                 {source: whole, copied: prefix, partial: true},
		"compacted differently":  {source: log(4), copied: log(1, 4, 5), compacted: true},
		"short":                  {source: whole, copied: prefix, want: "ends at 4"},
		"long":                   {source: prefix, copied: whole, partial: true, want: "ends at 6"},
		"hole":                   {source: whole, copied: log(0, 4, 5), partial: true, want: "lacks offset 1"},
		"lost on both sides":     {source: log(0, 4, 5), copied: log(0, 4, 5), want: "lacks offset 1"},
		"aborted":                {source: whole, copied: log(0, 1, 2, 4, 5), want: "uncommitted"},
		"repeated":               {source: whole, copied: log(0, 1, 1, 4, 5), want: "1 follows 1"},
		"shifted":                {source: whole, copied: changed(func(c *partitionLog) { c.records[2].Offset = 3 }), want: "source lacks offset 3"},
		"key":                    {source: whole, copied: changed(func(c *partitionLog) { c.records[0].Key = nil }), want: "key null"},
		"empty for null":         {source: whole, copied: changed(func(c *partitionLog) { c.records[3].Value = []byte{} }), want: `value ""`},
		"header":                 {source: whole, copied: changed(func(c *partitionLog) { c.records[0].Headers = nil }), want: "headers []"},
		"timestamp":              {source: whole, copied: changed(func(c *partitionLog) { c.records[0].Timestamp = time.UnixMilli(9) }), want: "time 9"},
		"late start":             {source: whole, copied: changed(func(c *partitionLog) { c.records, c.start = c.records[1:], 1 }), want: "starts at 1"},
		"early start":            {source: changed(func(c *partitionLog) { c.records, c.start = c.records[1:], 1 }), copied: whole, want: "starts at 0"},
		"stale value":            {source: log(4), copied: log(0), compacted: true, want: "last value is offset 0"},
		"missing key":            {source: log(4), copied: log(), compacted: true, want: "lacks the last value"},
		"missed tombstone":       {source: log(4), copied: log(1, 4), compacted: true, partial: true, want: "last value is offset 1"},
		"wrong compacted record": {source: log(4), copied: changed(func(c *partitionLog) { c.records[0].Value = []byte("x") }), compacted: true, want: "the ledger"},
	} {
		l, _ := exampleHistory(c.compacted)
		if got := strings.Join(l.compareCopy(c.source, c.copied, !c.partial), "\n"); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got the faults %q, want %q", name, got, c.want)
		}
	}
	l, _ := exampleHistory(true)
	if l.purgedTombstones(log(4), prefix) == nil || l.purgedTombstones(log(4, 5), prefix) != nil || l.purgedTombstones(log(4), whole) != nil {
		t.Error("only the purge of an uncopied tombstone justifies a stop")
	}
}
