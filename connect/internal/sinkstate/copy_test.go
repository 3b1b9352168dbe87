package sinkstate

import (
	"errors"
	"maps"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

func TestScanDeletesExactlyTheRowsWithoutRecords(t *testing.T) {
	t.Parallel()
	for seed := range uint64(50) {
		random, target, want := rand.New(rand.NewPCG(seed, 0)), map[string]bool{}, map[string]bool{}
		var sent []string
		for range 200 {
			key := strconv.Itoa(random.IntN(150))
			if target[key] = true; random.IntN(2) == 0 {
				sent, want[key] = append(sent, key), true
			}
		}
		scans, s := 0, Sweep{Count: int64(len(sent)), maxKeys: 1 + random.Int64N(200)}
		s.Records = func(yield func(*plugin.Record, error) bool) {
			for i := 0; i < len(sent) && yield(&plugin.Record{Topic: sent[i]}, nil); i++ {
			}
		}
		err := s.Scan(func(r *plugin.Record) (string, error) { return r.Topic, nil }, func(isStale func(string) bool) error {
			scans++
			maps.DeleteFunc(target, func(key string, _ bool) bool { return isStale(key) })
			return nil
		})
		if err != nil || !maps.Equal(target, want) || int64(scans)*s.maxKeys < s.Count {
			t.Fatalf("seed %d: got %v after %d scans and %v, want %v", seed, target, scans, err, want)
		}
	}
}

func TestScanDeletesNothingUnlessItHasAllRecords(t *testing.T) {
	t.Parallel()
	failure := errors.New("failed")
	for _, errs := range [][2]error{{failure, nil}, {nil, failure}} {
		s := Sweep{Records: func(yield func(*plugin.Record, error) bool) { yield(nil, errs[0]) }}
		if err := s.Scan(func(*plugin.Record) (string, error) { return "", errs[1] }, nil); !errors.Is(err, failure) {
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
