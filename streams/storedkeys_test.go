package streams_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// keyed returns a topology whose operators get the records of the topic "l" under another key.
func keyed[K any](key serde.Serde[K], of func(value string) K, operators func(*builder, *streams.Stream[K, string], serde.Serde[K])) func(*builder) {
	return func(b *builder) {
		operators(b, streams.SelectKey(from(b, "l"), func(_, v string) K { return of(v) }).Repartition(streams.KeySerde(key)), key)
	}
}

func storeRows[K any](_ *builder, s *streams.Stream[K, string], _ serde.Serde[K]) {
	s.ToTable(store("rows"))
}

// bufferForGrace leaves its table empty.
func bufferForGrace[K any](b *builder, s *streams.Stream[K, string], key serde.Serde[K]) {
	rows := streams.TableFrom(b, "r", key, str, store("rows"), streams.Versioned(time.Hour))
	streams.JoinTable(s, rows, func(_ K, l, _ string) string { return l }, streams.Grace(time.Hour))
}

// subscribeBy leaves its right table empty.
func subscribeBy[K any](key serde.Serde[K], of func(string) K) func(*builder) {
	return func(b *builder) {
		streams.JoinForeign(streams.TableFrom(b, "l", str, str), streams.TableFrom(b, "r", key, str),
			func(_, v string) (K, bool) { return of(v), true }, joinPlus)
	}
}

// oneWay writes the hash of a key.
type oneWay struct{ decode func([]byte) (string, error) }

func (oneWay) Append(dst []byte, _ string, v string) ([]byte, error) {
	return fmt.Appendf(dst, "%x", sha256.Sum256([]byte(v))), nil
}
func (s oneWay) Decode(_ string, b []byte) (string, error) { return s.decode(b) }

// constantKey reads any bytes as one key.
type constantKey[K any] struct {
	serde.Serde[K]
	key K
}

func (s constantKey[K]) Decode(string, []byte) (K, error) { return s.key, nil }

// redeploy runs a script with one topology, and returns the error of starting another.
func redeploy(t *testing.T, script string, before, after func(*builder)) error {
	t.Helper()
	build := func(f func(*builder)) *streams.Topology {
		b := streams.NewBuilder()
		f(b)
		topology, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		return topology
	}
	d := newBatchDriver(t, build(before))
	d.play(script)
	return d.deploy(build(after))
}

func TestChangedKeysOfAnySerdeAreRefused(t *testing.T) {
	t.Parallel()
	type (
		plain struct{ ID string }
		grown struct{ ID, Region string }
		other struct{ Name string }
		terse struct {
			ID string `json:",omitempty"`
		}
		optional struct {
			ID     string
			Region string `json:",omitempty"`
		}
	)
	toPlain := func(v string) plain { return plain{strings.Trim(v, "-")} }
	toGrown := func(v string) grown { return grown{ID: v} }
	plainKeys, grownKeys := serde.JSON[plain](), serde.JSON[grown]()
	rows := keyed(plainKeys, toPlain, storeRows)
	for name, c := range map[string]struct {
		before, after func(*builder)
		allowed       bool
	}{
		"new field":     {before: rows, after: keyed(grownKeys, toGrown, storeRows)},
		"renamed field": {before: rows, after: keyed(serde.JSON[other](), func(v string) other { return other{v} }, storeRows)},
		"one key differs": {
			before: keyed(serde.JSON[terse](), func(v string) terse { return terse(toPlain(v)) }, storeRows), after: rows,
		},
		"optional field": {rows, keyed(serde.JSON[optional](), func(v string) optional { return optional{ID: v} }, storeRows), true},
		"wider number": {
			before: keyed(serde.Int32(), func(string) int32 { return 1 }, storeRows),
			after:  keyed(serde.Int64(), func(string) int64 { return 1 }, storeRows),
		},
		"join buffer":   {before: keyed(plainKeys, toPlain, bufferForGrace), after: keyed(grownKeys, toGrown, bufferForGrace)},
		"subscriptions": {before: subscribeBy(plainKeys, toPlain), after: subscribeBy(grownKeys, toGrown)},
	} {
		const script = "l:a=1 l:b=2 l:c=-"
		err := redeploy(t, script, c.before, c.after)
		if refused := err != nil && strings.Contains(err.Error(), "its rows would not be found"); refused == c.allowed || !refused && err != nil {
			t.Errorf("%s: got %v", name, err)
		}
		if err := redeploy(t, script, c.before, c.before); err != nil {
			t.Errorf("%s, unchanged: %v", name, err)
		}
	}
}

func TestKeysThatDoNotDecodeToThemselvesAreAccepted(t *testing.T) {
	t.Parallel()
	counts := func(key serde.Serde[string]) func(*builder) {
		return func(b *builder) { streams.GroupByKey(from(b, "l"), streams.KeySerde(key)).Count(streams.NoCache()) }
	}
	type loose struct{ ID any }
	for name, topology := range map[string]func(*builder){
		"error":         counts(oneWay{func([]byte) (string, error) { return "", errors.ErrUnsupported }}),
		"panic":         counts(oneWay{func([]byte) (string, error) { panic("not implemented") }}),
		"zero":          counts(oneWay{func([]byte) (string, error) { return "", nil }}),
		"the hash":      counts(oneWay{func(b []byte) (string, error) { return string(b), nil }}),
		"invalid UTF-8": counts(serde.JSON[string]()),
		"interface": func(b *builder) {
			in := streams.From[loose](b, "l", constantKey[loose]{key: loose{struct{ B, A int }{}}}, str)
			streams.GroupByKey(in, streams.KeySerde(serde.JSON[loose]())).Count(streams.NoCache())
		},
	} {
		if err := redeploy(t, "l:a=1 l:\xff=2", topology, topology); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
