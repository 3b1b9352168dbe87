package continuity

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestLocate(t *testing.T) {
	t.Parallel()
	history, err := ParseHistory("# a comment\n1\t0/64\tno recovery target specified\n\n3\t0/C8\tbefore 2026-01-01\n")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ParseHistory("nonsense"); err == nil {
		t.Error("an invalid history file was accepted")
	}
	s := Server{Identity: Identity{"7", 4, 5}, End: 300, History: history}
	for _, c := range []struct {
		id      Identity
		lsn     uint64
		last    Mark
		standby bool
		want    string
	}{
		{Identity{}, 300, Mark{}, false, "at 300"},
		{Identity{}, 301, Mark{}, false, "beyond the end"},
		{Identity{"7", 4, 5}, 250, Mark{LSN: 300, XID: 1}, false, "beyond the end"},
		{Identity{"7", 4, 5}, 301, Mark{}, true, "standby is behind"},
		{Identity{System: "7"}, 250, Mark{}, false, "at 250"},
		{Identity{"8", 4, 5}, 250, Mark{}, false, "pg_upgrade"},
		{Identity{"7", 4, 6}, 250, Mark{}, false, "another database"},
		{Identity{"7", 1, 5}, 100, Mark{}, false, "at 100"},
		{Identity{"7", 1, 5}, 101, Mark{}, false, "left timeline 1 at 0/64"},
		{Identity{"7", 1, 5}, 150, Mark{LSN: 90, XID: 1}, false, "at 100"},
		{Identity{"7", 1, 5}, 150, Mark{LSN: 100, XID: 1}, false, "left timeline 1"},
		{Identity{"7", 1, 5}, 90, Mark{LSN: 120, XID: 1}, false, "left timeline 1"},
		{Identity{"7", 2, 5}, 150, Mark{}, false, "not in the history"},
		{Identity{"7", 5, 5}, 150, Mark{}, false, "not in the history"},
		{Identity{"7", 5, 5}, 350, Mark{}, true, "standby is behind"},
	} {
		s.Standby = c.standby
		lsn, err := s.Locate(c.id, c.lsn, c.last)
		if got := fmt.Sprint("at ", lsn, " ", err); !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
	if got := fmt.Sprint(s.At(100).Timeline, s.At(101).Timeline, s.At(201).Timeline); got != "1 3 4" {
		t.Error(got)
	}
}

func TestMarkBelongsToItsPosition(t *testing.T) {
	t.Parallel()
	m := Mark{LSN: 1, XID: 2, Micros: 3}
	if DecodeMark(m.Encode(9), 9) != m || DecodeMark(m.Encode(9), 10) != (Mark{}) || DecodeMark("x", 9) != (Mark{}) {
		t.Error(m.Encode(9))
	}
}

// TestReplay reads a random WAL up to a random position, restores a backup from a random time, and writes other
// transactions. The replay must fail if and only if that changed the range which the connector has read.
func TestReplay(t *testing.T) {
	t.Parallel()
	for seed := range uint64(5000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		grow := func(log []Mark, from uint64, micros int64) []Mark {
			for lsn := from; lsn < 40; lsn++ {
				if rng.IntN(6) == 0 {
					log = append(log, Mark{LSN: lsn, XID: uint32(len(log) + 1), Micros: micros})
				}
			}
			return log
		}
		below := func(log []Mark, lsn uint64) []Mark {
			return slices.DeleteFunc(slices.Clone(log), func(m Mark) bool { return m.LSN >= lsn })
		}
		log, position, last := grow(nil, 1, 1), 1+rng.Uint64N(38), Mark{LSN: 1}
		read := below(log, position)
		if len(read) < len(log) && rng.IntN(3) == 0 { // the next one is partially read
			read = log[:len(read)+1]
		}
		if len(read) > 0 {
			last = read[len(read)-1]
		}
		copied := 1 + rng.Uint64N(50)
		confirmed := 1 + rng.Uint64N(min(copied, position))
		restored := grow(below(log, copied), copied, 2)
		r := NewReplay(last, position, confirmed)
		var err error
		for lsn := max(confirmed, min(last.LSN, position)); lsn <= 40 && !r.Done() && err == nil; lsn++ {
			if lsn == 40 || rng.IntN(4) == 0 {
				err = r.Reached(lsn)
			}
			if i := slices.IndexFunc(restored, func(m Mark) bool { return m.LSN == lsn }); i >= 0 && !r.Done() && err == nil {
				err = r.Begin(restored[i])
			}
		}
		if same := slices.Equal(read, below(restored, max(position, last.End()))); same != (err == nil) || err == nil && !r.Done() {
			t.Fatalf("seed %d: read %v up to %d, the log is %v from %d: %v", seed, read, position, restored, confirmed, err)
		}
	}
}

func TestMembers(t *testing.T) {
	t.Parallel()
	a := Table{Name: "a", OID: 10, Captured: true, Published: true, Entry: 20}
	for name, c := range map[string]struct {
		publication uint32
		now         []Table
		want        Changes
	}{
		"same":              {1, []Table{a}, Changes{}},
		"removed":           {1, []Table{{"a", 10, true, false, Implied}}, Changes{Removed: []string{"a"}}},
		"excluded too":      {1, []Table{{"a", 10, false, false, Implied}}, Changes{}},
		"created again":     {1, []Table{{"a", 11, true, false, Implied}}, Changes{Removed: []string{"a"}}},
		"and added":         {1, []Table{{"a", 11, true, true, 21}}, Changes{}},
		"swapped":           {1, []Table{{"a", 11, true, true, Implied}}, Changes{}},
		"removed and added": {1, []Table{{"a", 10, true, true, 21}}, Changes{Readded: []string{"a"}}},
		"filtered":          {1, []Table{{"a", 10, true, true, Filtered}}, Changes{}},
		"new publication":   {2, []Table{{"a", 10, true, true, 21}}, Changes{}},
		"renamed":           {1, []Table{{"b", 10, true, true, 20}}, Changes{}},
		"renamed away":      {1, []Table{{"b", 10, false, true, 20}}, Changes{Renamed: []string{"b"}}},
		"moved":             {1, []Table{{"b", 10, true, false, Implied}}, Changes{Removed: []string{"b"}}},
		"dropped":           {1, nil, Changes{Dropped: 1}},
		"another":           {1, []Table{a, {"b", 11, true, true, 21}}, Changes{}},
	} {
		m, _ := Members{}.Update(1, []Table{a})
		m, got := DecodeMembers(m.Encode()).Update(c.publication, c.now)
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
		if _, got := m.Update(c.publication, c.now); !reflect.DeepEqual(got, Changes{}) {
			t.Errorf("%s: reported twice: %+v", name, got)
		}
	}
	m, _ := Members{}.Update(1, []Table{a})
	m, _ = m.Update(1, nil)
	if _, got := m.Update(1, []Table{{"a", 11, true, false, Implied}}); len(got.Removed) != 1 {
		t.Errorf("a table that is created again later: %+v", got)
	}
	if m, _ := m.Update(1, slices.Repeat([]Table{a}, maxEncoded+1)); m.Encode() != "" || !m.Has(10) || DecodeMembers("?").Has(10) {
		t.Error("too many tables are encoded, or forgotten")
	}
}
