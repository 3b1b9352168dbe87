package continuity

import (
	"crypto/rand"
	"reflect"
	"testing"

	"github.com/jackc/pgx/v5/pgtype"
)

func TestLayoutsInAnOffset(t *testing.T) {
	t.Parallel()
	l := Layouts{Publication: 1, Oldest: 7, Gone: []string{"b"}, Tables: []*Layout{{Name: "a", Columns: []Column{{Name: "id"}}, Cause: "x"}}}
	if got := DecodeLayouts(l.Encode(), 7); !reflect.DeepEqual(got, l) {
		t.Errorf("got %+v", got)
	}
	for _, text := range []string{"", "!", "AAAA", (&Layouts{Publication: 1, Tables: []*Layout{nil}}).Encode()} {
		if got := DecodeLayouts(text, 7); got.Publication != 0 {
			t.Errorf("%q gives %+v", text, got)
		}
	}
	for range maxLayoutBytes / 16 {
		l.Gone = append(l.Gone, rand.Text())
	}
	if text := l.Encode(); text != "" {
		t.Errorf("%d bytes were not refused", len(text))
	}
}

func TestOrderOfTransactionsWrapsAround(t *testing.T) {
	t.Parallel()
	l, change := Layouts{Next: 10}, XID(1<<32-5)
	for version, want := range map[XID]bool{0: false, change: false, change - 1: false, change + 1: true, 9: true, 1 << 30: false} {
		if l.after(version, change) != want {
			t.Errorf("%d: want %v", version, want)
		}
	}
}

// TestFirstCheck resumes from an offset without layouts, which reveals only a changed choice of key.
func TestFirstCheck(t *testing.T) {
	t.Parallel()
	for _, resumed := range []bool{false, true} {
		now := &Layouts{Publication: 1, Tables: []*Layout{{Name: "a", OID: 1}, {Name: "b", OID: 2, Rekeyed: true}}}
		(&Check{Old: &Layouts{}, Now: now, Resumed: resumed}).Run()
		if a, b := now.Tables[0].Cause, now.Tables[1].Cause; a != "" || (b != "") != resumed {
			t.Errorf("resumed %v: the causes are %q and %q", resumed, a, b)
		}
	}
}

func TestEveryRewriteIsAGap(t *testing.T) {
	t.Parallel()
	for rows, wantMinor := range map[Rows]bool{OlderRows: true, NoRows: true, NewerRows: false, UnknownRows: false} {
		layouts := func(file, kind uint32) *Layouts {
			return &Layouts{Publication: 1, Tables: []*Layout{
				{OID: 1, Digest: file, Columns: []Column{{Type: kind}}, Leaves: []Leaf{{OID: 1, File: file, Version: 7}}},
			}}
		}
		c := Check{Old: layouts(1, pgtype.VarcharOID), Now: layouts(2, pgtype.TextOID), Truncates: true, Rows: func(uint32, XID) Rows { return rows }}
		c.Run()
		table := c.Now.Tables[0]
		table.Explain(6)
		if cause, minor := table.Gap(); cause != rewritten || minor != wantMinor {
			t.Errorf("%d: the cause is %q, minor: %v", rows, cause, minor)
		}
		if table.Explain(7); table.Rewritten {
			t.Errorf("%d: its truncation does not explain it", rows)
		}
	}
}

func TestMinorGapYieldsToAnother(t *testing.T) {
	t.Parallel()
	var l Layout
	l.Note("dropped")
	l.Suspect(joined)
	l.Note("added")
	if l.Suspect(Replaced); l.Cause != joined || l.Minor {
		t.Errorf("got %+v", l)
	}
}

func TestStoredDoubtBecomesAGap(t *testing.T) {
	t.Parallel()
	l := DecodeLayouts((&Layouts{Tables: []*Layout{{Doubts: make([]struct{}, 1)}}}).Encode(), 0)
	if l.Tables[0].Cause == "" || l.Tables[0].Doubts != nil {
		t.Errorf("got %+v", l.Tables[0])
	}
}
