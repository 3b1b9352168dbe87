package machinetest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/machine"
)

// Host is the shared part of transcript test drivers: a manual clock, a log, the sent requests, and a transcript of all
// replies. It is not safe for concurrent use.
type Host struct {
	T     *testing.T
	Now   time.Time
	Log   []machine.Record
	Shown int // records that the transcript has shown
	Sends []machine.Send
	Out   strings.Builder

	Timers map[machine.TimerKey]time.Time

	decide func(machine.Input)
	token  machine.Token
	client map[machine.Token]string
}

// NewHost returns a host that passes inputs to decide.
func NewHost(t *testing.T, decide func(machine.Input)) *Host {
	return &Host{T: t, Now: time.Unix(1_700_000_000, 0).UTC(), Timers: map[machine.TimerKey]time.Time{}, decide: decide, client: map[machine.Token]string{}}
}

// NewToken returns a token for a request from the named client.
func (h *Host) NewToken(client string) machine.Token {
	h.token++
	h.client[h.token] = client
	return h.token
}

// Waits reports whether the request still has no reply, and if so adds that to the transcript.
func (h *Host) Waits(token machine.Token) bool {
	client, waits := h.client[token]
	if waits {
		fmt.Fprintf(&h.Out, "%s: waits\n", client)
	}
	return waits
}

// Resolve returns the client that a reply is for. It fails the test on a second reply.
func (h *Host) Resolve(token machine.Token) (client string) {
	client, ok := h.client[token]
	if !ok {
		h.T.Fatalf("token %d got two replies", token)
	}
	delete(h.client, token)
	return client
}

// Arm sets and stops timers.
func (h *Host) Arm(timers []machine.Timer) {
	for _, timer := range timers {
		if delete(h.Timers, timer.Key); !timer.At.IsZero() {
			h.Timers[timer.Key] = timer.At
		}
	}
}

// Forget drops timers and waiting requests, as a coordinator move does.
func (h *Host) Forget() {
	clear(h.Timers)
	clear(h.client)
}

// Advance moves the clock and fires expired timers in order.
func (h *Host) Advance(d time.Duration) {
	end := h.Now.Add(d)
	for {
		var next machine.TimerKey
		var at time.Time
		for key, when := range h.Timers {
			if at.IsZero() || when.Before(at) || when.Equal(at) && key.Kind+key.ID < next.Kind+next.ID {
				next, at = key, when
			}
		}
		if at.IsZero() || at.After(end) {
			h.Now = end
			return
		}
		if at.After(h.Now) {
			h.Now = at
		}
		delete(h.Timers, next)
		h.decide(machine.Input{Event: machine.Fired{Key: next}})
	}
}

// Code formats an error for a transcript.
func Code(err error) string {
	if err == nil {
		return "ok"
	}
	if k, ok := errors.AsType[*kerr.Error](err); ok {
		return k.Message
	}
	return err.Error()
}

// Args reads the arguments of a directive of a transcript.
type Args struct {
	T *testing.T
	D *datadriven.TestData
}

// Strings returns the values of an argument.
func (a Args) Strings(key string) []string {
	for _, arg := range a.D.CmdArgs {
		if arg.Key == key {
			return arg.Vals
		}
	}
	return nil
}

// String returns the single value of an argument.
func (a Args) String(key, fallback string) string {
	if vals := a.Strings(key); len(vals) == 1 {
		return vals[0]
	}
	return fallback
}

// Int returns an argument as a number.
func (a Args) Int(key string, fallback int) int {
	n := fallback
	if s := a.String(key, ""); s != "" {
		if _, err := fmt.Sscan(s, &n); err != nil {
			a.D.Fatalf(a.T, "%v", err)
		}
	}
	return n
}

// Duration returns an argument in the format of time.ParseDuration.
func (a Args) Duration(key string, fallback time.Duration) time.Duration {
	s := a.String(key, "")
	if s == "" {
		return fallback
	}
	return a.duration(s)
}

// Span returns the directive's only argument as a duration.
func (a Args) Span() time.Duration { return a.duration(a.D.CmdArgs[0].Key) }

func (a Args) duration(s string) time.Duration {
	d, err := time.ParseDuration(s)
	if err != nil {
		a.D.Fatalf(a.T, "%v", err)
	}
	return d
}

// Has reports whether an argument is present.
func (a Args) Has(key string) bool {
	return slices.ContainsFunc(a.D.CmdArgs, func(arg datadriven.CmdArg) bool { return arg.Key == key })
}

// Client returns the first argument, which names the client that the directive applies to.
func (a Args) Client(fallback string) string {
	if len(a.D.CmdArgs) == 0 || len(a.D.CmdArgs[0].Vals) > 0 {
		return fallback
	}
	return a.D.CmdArgs[0].Key
}
