package machinetest

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/weirstream/weir/broker/internal/machine"
)

// counter is a machine that counts words. flaw selects a deliberate bug.
type counter struct {
	durable   map[string]string
	inMemory  map[string]string // in-memory state, which should equal durable
	flaw      string
	decisions int
}

type set struct{ words []string }

func (c *counter) Decide(_ time.Time, in machine.Input) machine.Effects {
	c.decisions++
	e, ok := in.Event.(set)
	if !ok {
		return machine.Effects{}
	}
	fx := machine.Effects{}
	words := map[string]bool{}
	for _, w := range e.words {
		words[w] = true
	}
	order := slices.Sorted(maps.Keys(words))
	if c.flaw == "walks a map" {
		order = slices.Collect(maps.Keys(words))
	}
	for _, w := range order {
		fx.Records = append(fx.Records, machine.Record{Key: []byte(w), Value: []byte("1")})
		c.inMemory[w] = "1"
		if c.flaw == "changes durable state" {
			c.durable[w] = "1"
		}
	}
	if c.flaw == "forgets a record" && len(fx.Records) > 1 {
		fx.Records = fx.Records[1:]
	}
	if c.flaw != "does not reply" {
		fx.Replies = append(fx.Replies, machine.Reply{Token: in.Token})
	}
	if c.flaw == "replies twice" {
		fx.Replies = append(fx.Replies, machine.Reply{Token: in.Token})
	}
	return fx
}

func (c *counter) Replay(r machine.Record) error {
	if len(r.Key) == 0 {
		if c.flaw == "panics" {
			_ = r.Key[0]
		}
		if c.flaw == "applies a rejected record" {
			c.durable["?"] = "?"
		}
		return errors.New("no word")
	}
	if c.flaw == "remembers more than the log" && c.decisions > 2 {
		c.durable["turns"] = "many"
	}
	c.durable[string(r.Key)] = string(r.Value)
	return nil
}

func (c *counter) ReplayMarker(machine.Marker) {}

func (c *counter) Commit(int) {}

func (c *counter) Query(any) (any, error) { return nil, nil }

func subject(flaw string) Subject {
	return Subject{
		New: func() machine.Machine {
			return &counter{durable: map[string]string{}, inMemory: map[string]string{}, flaw: flaw}
		},
		Event: func(t *rapid.T, _ []machine.Reply) any {
			return set{rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c", "d"}), 0, 4).Draw(t, "words")}
		},
		Record: func(t *rapid.T) machine.Record {
			return machine.Record{Key: []byte(rapid.SampledFrom([]string{"", "a"}).Draw(t, "key")), Value: []byte("1")}
		},
		Durable: func(m machine.Machine) any { return maps.Clone(m.(*counter).durable) },
		Consistent: func(m machine.Machine) error {
			c := m.(*counter)
			for w := range c.inMemory {
				if c.durable[w] == "" {
					return errors.New("not in the log: " + w)
				}
			}
			return nil
		},
		Waits: func(any) bool { return false },
	}
}

// fakeTB records whether a property test failed.
type fakeTB struct {
	testing.TB
	failed bool
}

func (f *fakeTB) Errorf(string, ...any) { f.failed = true }
func (f *fakeTB) Error(...any)          { f.failed = true }
func (f *fakeTB) Fatalf(string, ...any) { f.failed = true }
func (f *fakeTB) Fatal(...any)          { f.failed = true }
func (f *fakeTB) Fail()                 { f.failed = true }
func (f *fakeTB) FailNow()              {}
func (f *fakeTB) Failed() bool          { return f.failed }
func (f *fakeTB) Logf(string, ...any)   {}
func (f *fakeTB) Log(...any)            {}
func (f *fakeTB) Helper()               {}

// TestFlawsAreFound checks that each deliberate bug violates the expected invariant.
func TestFlawsAreFound(t *testing.T) {
	t.Chdir(t.TempDir())     // rapid writes failure files here
	tests := map[string]int{ // index of the invariant that must detect the bug
		"changes durable state":       0,
		"forgets a record":            0,
		"replies twice":               0,
		"does not reply":              0,
		"remembers more than the log": 1,
		"walks a map":                 2,
		"panics":                      3,
		"applies a rejected record":   3,
	}
	for flaw, invariant := range tests {
		t.Run(flaw, func(t *testing.T) {
			f := &fakeTB{TB: t}
			rapid.Check(f, subject(flaw).Invariants()[invariant].Check)
			if !f.failed {
				t.Fatal("was not found")
			}
		})
	}
}

func TestGoodMachinePasses(t *testing.T) { Check(t, subject("")) }
