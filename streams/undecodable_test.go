package streams_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

// badOnRead is a serde for strings that cannot decode "bad".
type badOnRead struct{ panics bool }

func (badOnRead) Append(dst []byte, _ string, v string) ([]byte, error) {
	return append(dst, v...), nil
}

func (o badOnRead) Decode(_ string, b []byte) (string, error) {
	switch {
	case string(b) != "bad":
		return string(b), nil
	case o.panics:
		panic("undecodable")
	}
	return "", errors.New("undecodable")
}

// storingOperators returns operators that store each record of "in" with the given serdes, and emit it later.
func storingOperators(key, value serde.Serde[string]) map[string]func(b *streams.Builder) *streams.Stream[string, string] {
	type stream = streams.Stream[string, string]
	text, last := serde.String(), func(_, v string) string { return v }
	grouped := func(b *streams.Builder) *streams.Grouped[string, string] {
		return streams.GroupByKey(streams.From(b, "in", readsAll{key}, readsAll{value}))
	}
	unwindow := func(t *streams.Table[streams.Windowed[string], string]) *stream {
		return streams.ToStreamBy(t, func(k streams.Windowed[string], _ string) string { return k.Key })
	}
	return map[string]func(b *streams.Builder) *stream{
		"cache": func(b *streams.Builder) *stream { return grouped(b).Reduce(last).ToStream() },
		"closing window": func(b *streams.Builder) *stream {
			return unwindow(grouped(b).WindowedBy(streams.Tumbling(time.Second).Grace(0)).EmitStrategy(streams.OnWindowClose).Reduce(last))
		},
		"closing session": func(b *streams.Builder) *stream {
			return unwindow(grouped(b).WindowedBySession(streams.Sessions(time.Second)).EmitStrategy(streams.OnWindowClose).Reduce(last))
		},
		"suppression": func(b *streams.Builder) *stream {
			return streams.From(b, "in", readsAll{key}, readsAll{value}).ToTable(streams.Store("rows"), streams.NoCache()).
				Suppress(streams.UntilTimeLimit(time.Second, streams.Unbounded())).ToStream()
		},
		"outer join": func(b *streams.Builder) *stream {
			return streams.LeftJoin(streams.From(b, "in", readsAll{key}, readsAll{value}), streams.From(b, "other", readsAll{key}, text),
				func(_, l string, _ *string) string { return l }, streams.Within(time.Second))
		},
		"grace of a table join": func(b *streams.Builder) *stream {
			rows := streams.TableFrom(b, "other", readsAll{key}, text, streams.Store("rows"), streams.Versioned(time.Hour))
			return streams.LeftJoinTable(streams.From(b, "in", readsAll{key}, readsAll{value}), rows,
				func(_, l string, _ *string) string { return l }, streams.Grace(time.Second))
		},
	}
}

// readsAll decodes all records of the source topic, so that only a store can fail.
type readsAll struct{ serde.Serde[string] }

func (r readsAll) Decode(topic string, b []byte) (string, error) {
	if topic == "in" {
		return string(b), nil
	}
	return r.Serde.Decode(topic, b)
}

func TestUndecodableRowGoesToTheHandlerOnce(t *testing.T) {
	t.Parallel()
	text := serde.String()
	for name, c := range map[string]struct {
		key, value serde.Serde[string]
		k, v       string
	}{
		"value":       {text, badOnRead{}, "b", "bad"},
		"value panic": {text, badOnRead{panics: true}, "b", "bad"},
		"key":         {badOnRead{}, text, "bad", "v"},
		"key panic":   {badOnRead{panics: true}, text, "bad", "v"},
	} {
		for operator, build := range storingOperators(c.key, c.value) {
			t.Run(operator+"/"+name, func(t *testing.T) {
				b := streams.NewBuilder()
				build(b).To("out", text, text)
				topology, err := b.Build()
				if err != nil {
					t.Fatal(err)
				}
				failures := 0
				d, err := streamstest.New(topology, streamstest.OnError(func(e streams.ErrorEvent) streams.Decision {
					if failures++; failures > 1 || !strings.Contains(e.Err.Error(), "undecodable") {
						return streams.Fail
					}
					return streams.DeadLetter
				}))
				if err != nil {
					t.Fatal(err)
				}
				defer d.Close()
				in := streamstest.Input(d, "in", text, text)
				if err := errors.Join(in.Pipe("a", "1", 1), in.Pipe(c.k, c.v, 2), in.Pipe("c", "3", 3), in.Pipe("d", "4", 9000), d.Finish()); err != nil {
					t.Fatal(err)
				}
				letters := d.DeadLetters()
				if len(letters) != 1 || string(letters[0].Record.Key) != c.k || string(letters[0].Record.Value) != c.v {
					t.Errorf("dead letters %+v", letters)
				}
				var got []string
				for _, m := range d.Drain() {
					if m.Topic == "out" {
						got = append(got, string(m.Value))
					}
				}
				if !slices.Equal(got, []string{"1", "3", "4"}) {
					t.Errorf("output %q", got)
				}
			})
		}
	}
}
