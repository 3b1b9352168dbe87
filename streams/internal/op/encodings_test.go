package op

import (
	"errors"
	"slices"
	"testing"

	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

func TestUnmark(t *testing.T) {
	var source, sink marker
	m := &processor.Message{Value: []byte{}, Headers: []processor.Header{{Key: "__value_schema_id", Value: []byte("7")}}}
	if got := sink.unmark(source.mark(m), nil, nil); len(got) != 0 {
		t.Errorf("a tombstone has the headers %q of an empty value", got)
	}
	replaced := slices.Clone(source.mark(m))
	replaced[0].Value = []byte("8")
	if got := sink.unmark(replaced, nil, []byte("new")); len(got) != 1 || string(got[0].Value) != "8" {
		t.Errorf("got %q, want the header that a processor has set", got)
	}
	if n := testing.AllocsPerRun(10, func() { sink.unmark(source.mark(m), nil, m.Value) }); n > 0 {
		t.Errorf("%v allocations for a record", n)
	}
}

func TestVersionOfGlobalKeys(t *testing.T) {
	version := (&GlobalKeys[struct{ A, B int }]{Serde: serde.JSON[struct{ A, B int }]()}).Version
	other := (&GlobalKeys[struct{ B, A int }]{Serde: serde.JSON[struct{ B, A int }]()}).Version
	if first := version(); first != version() || first == other() {
		t.Errorf("got %s, %s and %s", first, version(), other())
	}
}

// changingRows is a global table whose row has the next of its values at each read, and then keeps the last.
type changingRows struct {
	processor.Host
	values []string
}

func (c *changingRows) Global(string) (processor.GlobalRows, error) { return c, nil }

func (c *changingRows) Get(dst, _ []byte) ([]byte, int64, bool, error) {
	dst = append(dst, c.values[0]...)
	c.values = c.values[min(1, len(c.values)-1):]
	return dst, 0, true, nil
}

func TestGlobalLookupFailsOnlyIfTheRowStays(t *testing.T) {
	for last, want := range map[string]error{"four": nil, "worse": serde.ErrLength} {
		lookUp, err := OpenGlobalRows(&Env{Host: &changingRows{values: []string{"bad", last}}}, "s", "t", serde.String(), serde.Int32())
		if err != nil {
			t.Fatal(err)
		}
		if _, _, ok, err := lookUp("k", Now); !errors.Is(err, want) || ok != (want == nil) {
			t.Errorf("%s: got %v, %v", last, ok, err)
		}
	}
}
