package backup

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
)

// maxHold is the longest that commits are held, and the offsets of a point are read.
const maxHold = time.Second

type faults []string

func (f *faults) add(format string, args ...any) { *f = append(*f, fmt.Sprintf(format, args...)) }

// report ends the test if there are faults.
func report(t *testing.T, when string, f faults) {
	t.Helper()
	if len(f) > 0 {
		t.Fatalf("%s, %d faults:\n%s", when, len(f), strings.Join(f[:min(20, len(f))], "\n"))
	}
}

type recordID struct {
	topic     string
	partition int32
	offset    int64
}

func idOf(r *kgo.Record) recordID { return recordID{r.Topic, r.Partition, r.Offset} }

// describe returns everything that a restore must preserve.
func describe(r *kgo.Record) string {
	return fmt.Sprintf("%s-%d@%d key %q time %d headers %v tombstone %t value %q",
		r.Topic, r.Partition, r.Offset, r.Key, r.Timestamp.UnixMilli(), r.Headers, r.Value == nil, r.Value)
}

// records returns the records of some topics, in the order of each partition.
func (s snapshot) records(topics ...string) (all []*kgo.Record) {
	for _, topic := range topics {
		for _, log := range s[topic] {
			all = append(all, log.Records...)
		}
	}
	return all
}

func (s snapshot) index() map[recordID]*kgo.Record {
	all := map[recordID]*kgo.Record{}
	for _, r := range s.records(slices.Collect(maps.Keys(s))...) {
		all[idOf(r)] = r
	}
	return all
}

// history is what happened in the source: the tellers' ledger, and its committed records after the last write.
type history struct {
	bank   bank
	ledger []*write
	source snapshot
}

// legsIn returns how many of a write's legs are among the records, and how many it has.
func (h *history) legsIn(records map[recordID]*kgo.Record, w *write) (found, all int) {
	for _, r := range w.records {
		if r.Topic == h.bank.transfers() {
			if all++; records[idOf(r)] != nil {
				found++
			}
		}
	}
	return found, all
}

// resolve takes the outcome of failed commits from the source, and checks the source, so that its faults are not blamed on the backup.
func (h *history) resolve() (f faults) {
	inSource := h.source.index()
	for _, w := range h.ledger {
		found, all := h.legsIn(inSource, w)
		if w.outcome == unknown {
			if w.outcome = aborted; found > 0 {
				w.outcome = committed
			}
		}
		if w.outcome == committed && found < all || w.outcome == aborted && found > 0 {
			f.add("%s has %d of %d legs, and the outcome %d", w.id, found, all, w.outcome)
		}
	}
	return append(f, h.bank.checkResult(h.source)...)
}

// checkPoint returns the faults of a restored point, which was read with read_uncommitted before the app started.
func (h *history) checkPoint(p point, restored snapshot, offsets kadm.OffsetResponses) faults {
	if f := h.checkShape(restored); f != nil {
		return f
	}
	return slices.Concat(h.checkRecords(restored), h.checkWrites(p, restored), h.checkNotes(restored), h.bank.checkApp(restored, offsets))
}

func (h *history) checkShape(restored snapshot) (f faults) {
	for topic, logs := range h.source {
		if len(restored[topic]) != len(logs) {
			f.add("%s has %d partitions, want %d", topic, len(restored[topic]), len(logs))
		}
	}
	for topic := range restored {
		if h.source[topic] == nil {
			f.add("the source has no topic %s", topic)
		}
	}
	return f
}

// checkRecords checks that each restored record was committed in the source at the same offset.
func (h *history) checkRecords(restored snapshot) (f faults) {
	originals := h.source.index()
	for _, w := range h.ledger {
		for _, r := range w.records {
			if w.outcome == committed && originals[idOf(r)] == nil {
				originals[idOf(r)] = r
			}
		}
	}
	for id, r := range restored.index() {
		source := h.source[id.topic][id.partition]
		// Nothing remembers what was compacted or purged in the app's own topics. checkApp covers those records.
		forgotten := id.offset < source.Start && id.topic == h.bank.repartition() || id.offset < source.End && id.topic == h.bank.changelog()
		if original := originals[id]; original == nil && !forgotten {
			f.add("the source never committed %s", describe(r))
		} else if original != nil && describe(original) != describe(r) {
			f.add("restored %s\n  source %s", describe(r), describe(original))
		}
	}
	return f
}

// checkWrites checks that each transfer is whole or absent, and that the point has the writes of its time.
func (h *history) checkWrites(p point, restored snapshot) (f faults) {
	index := restored.index()
	for _, w := range h.ledger {
		found, all := h.legsIn(index, w)
		complete := p.Time // the point has the writes that were acknowledged before this
		if !w.transactional || !p.Consistent {
			complete = complete.Add(-maxHold) // they go on while the offsets are read
		}
		due := !w.ended.IsZero() && w.ended.Before(complete)
		switch {
		case found > 0 && found < all:
			f.add("%s is split: the point has %d of its %d legs", w.id, found, all)
		case found > 0 && w.ending.After(p.Time.Add(time.Millisecond)): // the time is rounded down
			f.add("%s is there, but its commit began %v after the point", w.id, w.ending.Sub(p.Time))
		case due && found < all:
			f.add("%s is missing, but was acknowledged %v before the point", w.id, p.Time.Sub(w.ended))
		}
		for _, r := range w.records {
			if end := restored[r.Topic][r.Partition].End; (due || found > 0) && r.Offset >= end {
				f.add("%s belongs to the point, but the log ends at %d, before %s", w.id, end, describe(r))
			} else if w.transactional && found == 0 && index[idOf(r)] != nil {
				f.add("%s is split: the point has only %s", w.id, describe(r))
			}
		}
	}
	total := 0
	for _, b := range addLegs(map[string]balance{}, restored.records(h.bank.transfers())) {
		total += b.Sum
	}
	if total != 0 {
		f.add("the total of all accounts is %d", total)
	}
	return f
}

// checkNotes checks that each key of the compacted topic has the last value that the ledger has for the point.
func (h *history) checkNotes(restored snapshot) (f faults) {
	index, want, got := restored.index(), map[string]*kgo.Record{}, map[string]*kgo.Record{}
	for _, w := range h.ledger {
		if found, _ := h.legsIn(index, w); w.transactional && found == 0 {
			continue
		}
		for _, r := range w.records {
			last := want[string(r.Key)]
			if r.Topic == h.bank.notes() && r.Offset < restored[r.Topic][r.Partition].End && (last == nil || last.Offset < r.Offset) {
				want[string(r.Key)] = r
			}
		}
	}
	for _, r := range restored.records(h.bank.notes()) {
		got[string(r.Key)] = r
	}
	for key, w := range want {
		switch g := got[key]; {
		case w.Value == nil && (g == nil || g.Value == nil): // a tombstone may have been purged
		case g == nil:
			f.add("the last value is missing: %s", describe(w))
		case g.Offset != w.Offset:
			f.add("the last value is %s\n  want %s", describe(g), describe(w))
		}
	}
	return f
}

func addLegs(balances map[string]balance, legs []*kgo.Record) map[string]balance {
	for _, r := range legs {
		account, amount := parseLeg(string(r.Value))
		balances[account] = balances[account].add(amount)
	}
	return balances
}

// lastBalances returns each account's last balance. If complete, each record must have one leg more than its predecessor.
func (f *faults) lastBalances(records []*kgo.Record, complete bool) map[string]balance {
	last := map[string]balance{}
	for _, r := range records {
		var b balance
		if err := json.Unmarshal(r.Value, &b); err != nil || complete && b.Legs != last[string(r.Key)].Legs+1 {
			f.add("%v is followed by %s", last[string(r.Key)], describe(r))
		}
		last[string(r.Key)] = b
	}
	return last
}

func (f *faults) compareBalances(what string, got, want map[string]balance) {
	if !maps.Equal(got, want) {
		f.add("%s:\n   got %v\n  want %v", what, got, want)
	}
}

// checkApp checks that each leg is in exactly one place: unread in the input, unread in the repartition topic, or in a balance.
func (b bank) checkApp(restored snapshot, offsets kadm.OffsetResponses) (f faults) {
	state := f.lastBalances(restored.records(b.changelog()), false)
	f.compareBalances("the changelog differs from the output", state, f.lastBalances(restored.records(b.balances()), true))
	for _, topic := range []string{b.transfers(), b.repartition()} {
		for p, log := range restored[topic] {
			o, _ := offsets.Lookup(topic, int32(p))
			at, sorted := max(o.At, 0), cursorOf(o.Metadata)
			if at < log.Start || at > log.End {
				f.add("the app is at %d of %s-%d, which has the offsets from %d to %d", at, topic, p, log.Start, log.End)
			}
			addLegs(state, slices.DeleteFunc(slices.Clone(log.Records), func(r *kgo.Record) bool { return r.Offset < at || sorted.covers(r) }))
		}
	}
	f.compareBalances("the app's state and unread legs differ from the transfers", state, addLegs(map[string]balance{}, restored.records(b.transfers())))
	return f
}

// checkResult checks the committed records after the app has drained.
func (b bank) checkResult(s snapshot) (f faults) {
	want := addLegs(map[string]balance{}, s.records(b.transfers()))
	f.compareBalances("the output differs from the transfers", f.lastBalances(s.records(b.balances()), true), want)
	f.compareBalances("the changelog differs from the transfers", f.lastBalances(s.records(b.changelog()), false), want)
	return f
}

// examplePoint returns a correct point: a transfer of which the app has processed one leg, and a note that was written twice.
func examplePoint(at time.Time) (*history, snapshot, kadm.OffsetResponses) {
	const b = bank("")
	record := func(topic string, offset int64, key, value string) *kgo.Record {
		return &kgo.Record{Topic: topic, Offset: offset, Key: []byte(key), Value: []byte(value)}
	}
	build := func() snapshot {
		logOf := func(records ...*kgo.Record) []rig.Log { return []rig.Log{{End: 3, Records: records}} }
		return snapshot{
			b.transfers():   logOf(record(b.transfers(), 0, "t", "x 5"), record(b.transfers(), 1, "t", "y -5")),
			b.notes():       logOf(record(b.notes(), 0, "k", "old"), record(b.notes(), 1, "k", "new")),
			b.repartition(): logOf(record(b.repartition(), 0, "x", "x 5")),
			b.changelog():   logOf(record(b.changelog(), 0, "x", `{"Sum":5,"Legs":1}`)),
			b.balances():    logOf(record(b.balances(), 0, "x", `{"Sum":5,"Legs":1}`)),
		}
	}
	source := build()
	ledger := []*write{
		{id: "t", transactional: true, records: source.records(b.transfers()), outcome: committed, ending: at.Add(-2), ended: at.Add(-1)},
		{id: "n", records: source.records(b.notes()), outcome: committed},
	}
	offsets := kadm.OffsetResponses{b.transfers(): {0: {Offset: kadm.Offset{At: 1}}}, b.repartition(): {0: {Offset: kadm.Offset{At: 1}}}}
	return &history{bank: b, source: source, ledger: ledger}, build(), offsets
}

func TestChecksFindWrongPoints(t *testing.T) {
	const b = bank("")
	now := time.Now()
	keep := func(topic string, n int) func(*history, snapshot, kadm.OffsetResponses) {
		return func(_ *history, s snapshot, _ kadm.OffsetResponses) { s[topic][0].Records = s[topic][0].Records[:n] }
	}
	for want, damage := range map[string]func(*history, snapshot, kadm.OffsetResponses){
		"":                      func(*history, snapshot, kadm.OffsetResponses) {},
		"is split":              keep(b.transfers(), 1),
		"total of all accounts": keep(b.transfers(), 1),
		"was acknowledged":      keep(b.transfers(), 0),
		"last value is notes":   keep(b.notes(), 1),
		"last value is missing": keep(b.notes(), 0),
		"changelog differs":     keep(b.changelog(), 0),
		"has 0 partitions":      func(_ *history, s snapshot, _ kadm.OffsetResponses) { delete(s, b.notes()) },
		"never committed":       func(_ *history, s snapshot, _ kadm.OffsetResponses) { s.records(b.transfers())[1].Offset++ },
		"\n  source notes":      func(_ *history, s snapshot, _ kadm.OffsetResponses) { s.records(b.notes())[0].Timestamp = now },
		"unread legs differ":    func(_ *history, _ snapshot, o kadm.OffsetResponses) { delete(o, b.repartition()) },
		"commit began":          func(h *history, _ snapshot, _ kadm.OffsetResponses) { h.ledger[0].ending = now.Add(2 * maxHold) },
	} {
		h, restored, offsets := examplePoint(now)
		damage(h, restored, offsets)
		if got := strings.Join(h.checkPoint(point{Time: now, Consistent: true}, restored, offsets), "\n"); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("got the faults %q, want %q", got, want)
		}
	}
}
