package sinkstate

import (
	"errors"
	"iter"
	"maps"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

func recordsOf(keys []string) iter.Seq2[*plugin.Record, error] {
	return func(yield func(*plugin.Record, error) bool) {
		for i := 0; i < len(keys) && yield(&plugin.Record{Topic: keys[i]}, nil); i++ {
		}
	}
}

func TestScanDeletesExactlyTheTablesRowsWithoutRecords(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		random, target, want := rand.New(rand.NewPCG(seed, 0)), map[string]bool{}, map[string]bool{}
		s := Sweep{Start: []Start{Empty, HadRows, Upgraded}[random.IntN(3)], Forced: random.IntN(5) == 0, Mixed: random.IntN(5) == 0}
		var sent, earlier []string
		for id := range 150 {
			key, kind := strconv.Itoa(id), random.IntN(2+int(seed%2)) // sent again, sent before, or foreign
			target[key] = true
			switch kind {
			case 0:
				sent = append(sent, key)
			case 1:
				earlier = append(earlier, key)
			}
			if kind == 0 || !s.Forced && (s.Mixed || kind == 2 && s.Start != Empty) {
				want[key] = true
			}
		}
		s.Records, s.Count, s.Earlier, s.EarlierCount, s.maxKeys = recordsOf(sent), int64(len(sent)), recordsOf(earlier), int64(len(earlier)), 1+random.Int64N(200)
		scans := int64(0)
		err := s.Scan("t", func(r *plugin.Record) (string, error) { return r.Topic, nil }, func(k *Keys) error {
			scans++
			maps.DeleteFunc(target, func(key string, _ bool) bool { return k.Lacks(key) && k.MayDelete(key) })
			return nil
		})
		if (err != nil) != (len(want) > len(sent)) || !maps.Equal(target, want) || scans*s.maxKeys < s.Count {
			t.Fatalf("seed %d: got %v after %d scans and %v, want %v", seed, target, scans, err, want)
		}
	}
}

func TestScanDeletesNothingUnlessItHasAllRecords(t *testing.T) {
	t.Parallel()
	failure := errors.New("failed")
	for _, errs := range [][2]error{{failure, nil}, {nil, failure}} {
		s := Sweep{Records: func(yield func(*plugin.Record, error) bool) { yield(nil, errs[0]) }}
		if err := s.Scan("t", func(*plugin.Record) (string, error) { return "", errs[1] }, nil); !errors.Is(err, failure) {
			t.Errorf("got %v", err)
		}
	}
}

func TestScopeFilter(t *testing.T) {
	t.Parallel()
	s := Sweep{Scope: &sourcestate.Scope{Fields: []plugin.Field{{Name: "parent"}}, Values: []plugin.Struct{{nil}, {int64(1) << 60}}}}
	inScope, err := s.ScopeFilter("t")
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{
		`{"parent":1152921504606846976}`: true, `{"payload":{"after":{"parent":1152921504606846976}}}`: true,
		`{"parent":1152921504606846977}`: false, `{"parent":null}`: false, `text`: false,
	} {
		if inScope(ParseRow([]byte(text))) != want {
			t.Errorf("%s: want %v", text, want)
		}
	}
	s.Scope.Values[0][0] = []byte{1}
	if _, err := s.ScopeFilter("t"); err == nil {
		t.Error("bytes are compared as text")
	}
}
