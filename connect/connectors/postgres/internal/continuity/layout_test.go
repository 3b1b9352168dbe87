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

func TestWidens(t *testing.T) {
	t.Parallel()
	of := func(oid uint32, modifier int32) Column { return Column{Type: oid, Modifier: modifier} }
	numeric := func(precision, scale int32) Column { return of(pgtype.NumericOID, precision<<16|scale+4) }
	for _, c := range [][2]Column{
		{of(pgtype.Int2OID, -1), of(pgtype.Int8OID, -1)},
		{of(pgtype.Int4OID, -1), numeric(12, 2)},
		{of(pgtype.Float4OID, -1), of(pgtype.Float8OID, -1)},
		{of(pgtype.Int4OID, -1), of(pgtype.TextOID, -1)},
		{of(pgtype.DateOID, -1), of(pgtype.TimestampOID, -1)},
		{numeric(8, 2), numeric(20, 4)},
		{numeric(8, 2), of(pgtype.NumericOID, -1)},
		{of(pgtype.VarcharOID, 9), of(pgtype.TextOID, -1)},
		{of(pgtype.TimestampOID, 3), of(pgtype.TimestampOID, 6)},
	} {
		if !widens(c[0].Type, c[0].Modifier, &c[1]) || widens(c[1].Type, c[1].Modifier, &c[0]) {
			t.Errorf("want only %+v to widen to %+v", c[0], c[1])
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

func TestUnreadableTableGetsAGap(t *testing.T) {
	t.Parallel()
	for rows, want := range map[Rows]string{OlderRows: "", NoRows: "", NewerRows: Rewritten, UnknownRows: Rewritten} {
		layouts := func(file uint32) *Layouts {
			return &Layouts{Publication: 1, Tables: []*Layout{{OID: 1, Digest: file, Leaves: []Leaf{{OID: 1, File: file}}}}}
		}
		c := Check{Old: layouts(1), Now: layouts(2), Truncates: true, Rows: func(uint32, XID) Rows { return rows }}
		if c.Run(); c.Now.Tables[0].Cause != want {
			t.Errorf("%d: the cause is %q", rows, c.Now.Tables[0].Cause)
		}
	}
}

func TestUnreadableSampleGetsAGap(t *testing.T) {
	t.Parallel()
	old := &Layouts{Publication: 1, Tables: []*Layout{
		{Name: "a", OID: 1, Copied: 1, Columns: []Column{{}}, Leaves: []Leaf{{OID: 1, File: 1}}},
	}}
	now := &Layouts{Publication: 1, Tables: []*Layout{
		{Name: "a", OID: 1, Digest: 1, Columns: []Column{{}, {Name: "c"}}, Leaves: []Leaf{{OID: 1, File: 3}}},
		{Name: "b", OID: 2, Leaves: []Leaf{{OID: 2, File: 2}}},
	}}
	(&Check{
		Old: old, Now: now, Rows: func(uint32, XID) Rows { return OlderRows },
		Unsent: func(*Layout, uint32, XID) *Sample { return nil }, Guess: func(*Layout, int) *Sample { return nil },
	}).Run()
	if a, b := now.Tables[0].Cause, now.Tables[1].Cause; a != unfilled("c") || b != joined {
		t.Errorf("the causes are %q and %q", a, b)
	}
}

func TestCertainCauseReplacesAPossibleOne(t *testing.T) {
	var l Layout
	for _, step := range []struct{ cause, want string }{
		{Rewritten, Rewritten}, {Retyped, Retyped}, {Rewritten, Retyped}, {keyChanged, Retyped}, {joined, joined}, {Replaced, joined}, {"", joined},
	} {
		if l.Suspect(step.cause); l.Cause != step.want {
			t.Fatalf("after %q the cause is %q, want %q", step.cause, l.Cause, step.want)
		}
	}
}
