package streams_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

// edit is a change to a row that is a string.
type edit struct {
	Op, Text string
	At       int64
}

func (e edit) NeedsOld() bool { return e.Op == "append" }

func (e edit) Apply(old *string) (*string, error) {
	switch {
	case e.Op == "set":
		return &e.Text, nil
	case e.Op == "delete":
		return nil, nil
	case old == nil:
		return nil, errors.New("cannot " + e.Op)
	}
	return new(*old + e.Text), nil
}

// anyCase reads keys in any case, and writes them in lower case.
type anyCase struct{ serde.Serde[string] }

func (anyCase) Decode(_ string, b []byte) (string, error) { return strings.ToLower(string(b)), nil }
func (anyCase) ManyEncodings() bool                       { return true }

// driveSource runs a topology on messages to "in", and returns its output and its errors.
func driveSource(t *testing.T, b *streams.Builder, messages ...streams.Message) (got []string) {
	t.Helper()
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	d, err := streamstest.New(topology, streamstest.OnError(func(e streams.ErrorEvent) streams.Decision {
		got = append(got, e.Err.Stage.String()+" error")
		return streams.Continue
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	for _, m := range messages {
		m.Topic = cmp.Or(m.Topic, "in")
		if err := d.PipeMessage(m); err != nil {
			t.Fatal(err)
		}
		for _, m := range d.Drain() {
			got = append(got, fmt.Sprintf("%s=%s@%d", m.Key, m.Value, m.Timestamp))
		}
	}
	return got
}

func TestTableFromChanges(t *testing.T) {
	t.Parallel()
	event := func(op, text string, at int) streams.Message {
		return streams.Message{Key: []byte("k"), Value: fmt.Appendf(nil, `{"Op":%q,"Text":%q,"At":%d}`, op, text, at)}
	}
	for _, key := range []serde.Serde[string]{serde.String(), anyCase{serde.String()}} {
		b := streams.NewBuilder()
		streams.TableFromChanges(b, "in", key, serde.JSON[edit](),
			streams.TimestampFromValue(func(e edit) time.Time { return time.UnixMilli(e.At) })).
			ToStream().To("out", serde.String(), serde.String())
		got := driveSource(t, b, event("set", "a", 1), event("append", "b", 2), event("delete", "", 3), event("append", "c", 4),
			event("set", "d", 5), streams.Message{Key: []byte("k"), Timestamp: 6}, streams.Message{Value: []byte(`{"Op":"truncate"}`)})
		if want := []string{"k=a@1", "k=ab@2", "k=@3", "process error", "k=d@5", "k=@5", "deserialize error"}; !slices.Equal(got, want) {
			t.Errorf("%T: got %q, want %q", key, got, want)
		}
	}
}

// countedEdit counts how often it is applied.
type countedEdit struct{ calls *int }

func (countedEdit) NeedsOld() bool { return false }
func (e countedEdit) Apply(*string) (*string, error) {
	*e.calls++
	return new("row"), nil
}
func (countedEdit) Append(dst []byte, _ string, _ countedEdit) ([]byte, error) { return dst, nil }
func (e countedEdit) Decode(string, []byte) (countedEdit, error)               { return e, nil }

func TestTableFromChangesAppliesOnce(t *testing.T) {
	t.Parallel()
	for _, key := range []serde.Serde[string]{serde.String(), anyCase{serde.String()}} {
		b, calls := streams.NewBuilder(), 0
		streams.TableFromChanges[string, string, countedEdit](b, "in", key, countedEdit{&calls})
		if driveSource(t, b, streams.Message{Key: []byte("k"), Value: []byte("v")}); calls != 1 {
			t.Errorf("%T: applied %d times", key, calls)
		}
	}
}

func TestKeysWithManyEncodingsAreRepartitioned(t *testing.T) {
	t.Parallel()
	b, key := streams.NewBuilder(), anyCase{serde.String()}
	table := streams.TableFrom[string](b, "table", key, serde.String())
	streams.JoinTable(streams.From[string](b, "in", key, serde.String()), table, func(_, a, b string) string { return a + b }).
		To("out", serde.String(), serde.String())
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	if text := topology.Describe(); strings.Count(text, "Sub-topology") != 3 {
		t.Errorf("both sides must be repartitioned:\n%s", text)
	}
}

// headerSerde prefixes a value with the header "id", and counts its calls.
type headerSerde struct {
	serde.Serde[string]
	calls *int
}

func (s headerSerde) DecodeWithHeaders(_ string, b []byte, header func(string) []byte) (string, error) {
	if *s.calls++; header("id") == nil {
		return "", errors.New("no id")
	}
	return string(header("id")) + string(b), nil
}

func TestTimestampFromValueDecodesOnce(t *testing.T) {
	t.Parallel()
	b, calls := streams.NewBuilder(), 0
	streams.From[string, string](b, "in", serde.String(), headerSerde{serde.String(), &calls}, streams.OnInvalidTime(streams.LogAndSkip),
		streams.TimestampFromValue(func(v string) time.Time { return time.UnixMilli(int64(len(v)) - 3) })).
		To("out", serde.String(), serde.String())
	id := []streams.Header{{Key: "id", Value: []byte("old")}, {Key: "id", Value: []byte("7")}}
	got := driveSource(t, b, streams.Message{Value: []byte("early"), Headers: id}, streams.Message{Value: []byte("x"), Headers: id},
		streams.Message{Value: []byte("bad")}, streams.Message{Timestamp: 9})
	if want := []string{"=7early@3", "deserialize error", "=@3"}; !slices.Equal(got, want) || calls != 3 {
		t.Errorf("got %q with %d calls, want %q with 3", got, calls, want)
	}
}

func TestInvalidSources(t *testing.T) {
	t.Parallel()
	text, now := serde.String(), streams.TimestampFromValue(func(string) time.Time { return time.Time{} })
	for want, declare := range map[string]func(*streams.Builder){
		"needs a func(int64) time.Time": func(b *streams.Builder) { streams.From(b, "in", text, serde.Int64(), now) },
		"excludes TimestampFrom":        func(b *streams.Builder) { streams.TableFrom(b, "in", text, text, now, streams.WallClockTime()) },
		"a serde is nil":                func(b *streams.Builder) { streams.TableFromChanges[string, string, edit](b, "in", text, nil) },
	} {
		b := streams.NewBuilder()
		declare(b)
		if _, err := b.Build(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestGlobalTableKeepsSchemaHeader(t *testing.T) {
	t.Parallel()
	b := streams.NewBuilder()
	table := streams.GlobalTableFrom[string, string](b, "global", serde.String(), schemaHeaderSerde{serde.String()})
	streams.JoinGlobal(streams.From(b, "in", serde.String(), serde.String()), table,
		func(key, _ string) (string, bool) { return key, true }, func(_, _, row string) string { return row }).
		To("out", serde.String(), serde.String())
	key, id := []byte("k"), []streams.Header{{Key: "__value_schema_id", Value: []byte("7")}}
	got := driveSource(t, b, streams.Message{Topic: "global", Key: key, Value: []byte("a"), Headers: id},
		streams.Message{Key: key, Value: key}, streams.Message{Topic: "global", Key: key, Value: []byte("b")}, streams.Message{Key: key, Value: key})
	if want := []string{"k=7a@0", "k=b@0"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

type schemaHeaderSerde struct{ serde.Serde[string] }

func (schemaHeaderSerde) DecodeWithHeaders(_ string, b []byte, header func(string) []byte) (string, error) {
	return string(header("__value_schema_id")) + string(b), nil
}
