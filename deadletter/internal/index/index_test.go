package index

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/weirstream/weir/internal/dlqheaders"
)

func read(offset, at int64, l dlqheaders.DeadLetter, value string) *Entry {
	return Read(Place{"dlq.a", 0, offset}, at, []byte("key"), []byte(value), l.Append(nil, dlqheaders.Weir), false)
}

func TestPlaces(t *testing.T) {
	p := Place{"dlq.a", 3, 42}
	if got, err := ParsePlace(p.String()); err != nil || got != p {
		t.Errorf("%v %v", got, err)
	}
	for _, bad := range []string{"", "a", "a/1", "a/1/2/3", "/1/2", "a/-1/2", "a/1/x", "a/99999999999/1"} {
		if _, err := ParsePlace(bad); err == nil {
			t.Errorf("%s is a place", bad)
		}
	}
}

// TestLateFates: what was written first does not win because it is read last.
func TestLateFates(t *testing.T) {
	var f Fates
	e := read(1, 7, dlqheaders.DeadLetter{ID: "x"}, "")
	key := []byte(e.String())
	fate := func(s State, of int64) []byte {
		text, err := json.Marshal(Fate{State: s, Of: of})
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	for _, step := range []struct {
		value  []byte
		offset int64
		want   State
	}{
		{fate(Replayed, 7), 5, Replayed},
		{fate(Open, 7), 3, Replayed},
		{fate(Replayed, 7), 5, Replayed},
		{fate(Open, 7), 6, Open},
		{nil, 4, Open},
		{fate(Resolved, 8), 9, Open}, // of an earlier letter at this place
		{nil, 10, Open},
	} {
		if err := f.Apply(key, step.value, step.offset); err != nil {
			t.Fatal(err)
		}
		if got := f.Of(e).State; got != step.want {
			t.Errorf("after %s at %d: %s, want %s", step.value, step.offset, got, step.want)
		}
	}
	for value, bad := range map[string]string{"{": "dlq.a/0/1", `{"state":"lost"}`: "dlq.a/0/1", "{}": "nowhere"} {
		if f.Apply([]byte(bad), []byte(value), 11) == nil {
			t.Errorf("%s %s is a fate", bad, value)
		}
	}
}

func TestFilters(t *testing.T) {
	l := dlqheaders.DeadLetter{ID: "id-7", Component: "billing", Group: "billing", Fingerprint: "abcd", Origin: dlqheaders.Origin{Topic: "orders"}, Error: dlqheaders.Error{Class: "E", Message: "Bad Price"}}
	e := read(1, 100, l, "Tea for two")
	for _, test := range []struct {
		f    Filter
		fate State
		want bool
	}{
		{Filter{}, Open, true},
		{Filter{}, Quarantined, true},
		{Filter{}, Replayed, false},
		{Filter{States: []State{Replayed}}, Replayed, true},
		{Filter{Topics: []string{"dlq.b"}}, Open, false},
		{Filter{Topics: []string{"dlq.b", "dlq.a"}}, Open, true},
		{Filter{Kind: "ab"}, Open, true},
		{Filter{Kind: "b"}, Open, false},
		{Filter{Group: "billing", Component: "billing", Origin: "orders"}, Open, true},
		{Filter{Group: "b"}, Open, false},
		{Filter{Component: "b"}, Open, false},
		{Filter{Origin: "b"}, Open, false},
		{Filter{Since: 100, Until: 101}, Open, true},
		{Filter{Since: 101}, Open, false},
		{Filter{Until: 100}, Open, false},
		{Filter{Letters: []Place{e.Place}}, Open, true},
		{Filter{Letters: []Place{{"dlq.a", 0, 2}}}, Open, false},
		{Filter{Text: "tea FOR"}, Open, true},
		{Filter{Text: "PRICE"}, Open, true},
		{Filter{Text: "ID-7"}, Open, true},
		{Filter{Text: "coffee"}, Open, false},
	} {
		if got := test.f.Match(e, &Fate{State: test.fate}); got != test.want {
			t.Errorf("%+v of a letter that is %s: %v", test.f, test.fate, got)
		}
	}
}

func TestContains(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, part := rapid.StringOfN(rapid.RuneFrom([]rune("abAB")), 0, 12, -1).Draw(t, "s"), rapid.StringOfN(rapid.RuneFrom([]rune("abAB")), 0, 4, -1).Draw(t, "part")
		if got, want := contains(s, strings.ToLower(part)), strings.Contains(strings.ToLower(s), strings.ToLower(part)); got != want {
			t.Fatalf("%q in %q: %v", part, s, got)
		}
	})
}

// TestBytesStayText: names come from headers, and a cut value does not end within a letter.
func TestBytesStayText(t *testing.T) {
	e := Read(Place{"dlq.a", 0, 0}, 1, []byte(strings.Repeat("é", 200)), []byte("x"), []dlqheaders.Header{{Key: "dlq.component", Value: []byte{0xff}}}, false)
	if e.Letter.Component != "\uFFFD" || len(e.Key) != keptKey || !strings.HasSuffix(e.Key, "é") {
		t.Errorf("%q %d", e.Letter.Component, len(e.Key))
	}
	if e = Read(Place{"dlq.a", 0, 0}, 1, []byte("x"+strings.Repeat("é", 200)), nil, nil, false); len(e.Key) != keptKey-1 || e.Dialect != "none" {
		t.Errorf("%d %s", len(e.Key), e.Dialect)
	}
}

// TestKinds counts two kinds of failure over time, and knows when each began.
func TestKinds(t *testing.T) {
	x := New(100)
	for i := range int64(10) {
		l := dlqheaders.DeadLetter{ID: "x", Component: fmt.Sprint("c", i%2), Error: dlqheaders.Error{Class: "E", Message: fmt.Sprint("no order ", i)}}
		if i == 4 {
			l.Error.Class = "F"
		}
		l.Seal(i, [10]byte{})
		x.Add(read(i, 1000*i, l, ""))
	}
	if err := x.Apply([]byte("dlq.a/0/0"), []byte(`{"state":"resolved","of_ms":0}`), 0); err != nil {
		t.Fatal(err)
	}
	got := x.Group(&Filter{}, 3)
	if got.Kinds != 2 || got.Letters != 9 || got.From != 1000 {
		t.Fatalf("%+v", got)
	}
	if g := got.Groups[0]; g.Class != "E" || g.Letters != 8 || g.Message != "no order 9" || g.Sample.Offset != 9 || g.First != 1000 || g.Last != 9000 || len(g.Components) != 2 || cmp.Diff([]int{3, 2, 3}, g.Over) != "" {
		t.Errorf("%+v", g)
	}
	if newest := x.Newest(1); len(newest) != 1 || newest[0].Class != "F" {
		t.Errorf("%+v", newest)
	}
	if all := x.Newest(9); all[1].First != 0 {
		t.Errorf("a kind is as old as its first letter, also if that is resolved: %+v", all[1])
	}
	topics := x.Topics([]string{"dlq.b", "dlq.a"})
	if a := topics[0]; a.Name != "dlq.a" || a.Letters != 10 || a.States[Resolved] != 1 || a.Kinds != 2 || a.Oldest != 1000 || a.Newest != 9000 {
		t.Errorf("%+v", topics)
	}
}

// TestTheNewestStay: an index that is full forgets the oldest letters, whenever they came.
func TestTheNewestStay(t *testing.T) {
	x := New(100)
	for i := range int64(1000) {
		x.Add(read(i, (i*7919)%1000, dlqheaders.DeadLetter{ID: "x"}, ""))
	}
	found := x.Find(&Filter{})
	if len(found) < 100 || len(found) > 125 || x.Dropped()+int64(len(found)) != 1000 {
		t.Fatalf("%d letters, %d dropped", len(found), x.Dropped())
	}
	for i := range 100 {
		if found[i].Time != int64(999-i) {
			t.Fatalf("letter %d is of %d", i, found[i].Time)
		}
	}
	x.Trim("dlq.a", 0, 1000)
	if n := len(x.Find(&Filter{})); n != 0 {
		t.Errorf("%d letters are left", n)
	}
}

// TestAHundredThousand: groups and searches take less than a second.
func TestAHundredThousand(t *testing.T) {
	if testing.Short() {
		t.Skip("it measures time")
	}
	x := New(100_000)
	value := strings.Repeat("some text of a record, ", 45)
	began := time.Now()
	for i := range int64(100_000) {
		l := dlqheaders.DeadLetter{ID: "x", Fingerprint: fmt.Sprint(i % 5), Component: "billing", Error: dlqheaders.Error{Class: "E", Message: fmt.Sprint("no order ", i)}}
		x.Add(read(i, i, l, value+fmt.Sprint(i)))
	}
	t.Log("read", time.Since(began))
	for name, ask := range map[string]func() int{
		"groups": func() int { return x.Group(&Filter{}, 60).Kinds - 5 },
		"search": func() int { return len(x.Find(&Filter{Text: "No Order 77777"})) - 1 },
		"topics": func() int { return x.Topics([]string{"dlq.a"})[0].Kinds - 5 },
	} {
		took := time.Hour
		for range 3 { // others may use the machine
			began := time.Now()
			if off := ask(); off != 0 {
				t.Errorf("%s: off by %d", name, off)
			}
			took = min(took, time.Since(began))
		}
		t.Log(name, took)
		if took > time.Second {
			t.Errorf("%s took %v", name, took)
		}
	}
}
