package authorizer

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/broker/internal/auth"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/acl"
)

// fixture is an authorizer with which alice may write to the topic t.
type fixture struct {
	*Authorizer
	log    bytes.Buffer
	denied int
}

func newFixture(t *testing.T, level slog.Level) *fixture {
	t.Helper()
	set, err := new(acl.Set).With(acl.Binding{
		Resource:  acl.Resource{Type: acl.Topic, Pattern: acl.Literal, Name: "t"},
		Principal: "User:alice", Host: "*", Operation: acl.Write, Permission: acl.Allow,
	})
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{}
	f.Authorizer = New(Options{
		ACLs: func() *acl.Set { return &set }, Denied: func() { f.denied++ },
		IsBroker: func(s *auth.Session) bool { return s.Principal == "User:broker" },
		Audit:    auth.AuditLogger(slog.New(slog.NewTextHandler(&f.log, &slog.HandlerOptions{Level: level}))),
	})
	return f
}

func session(user string) *auth.Session {
	return &auth.Session{Principal: "User:" + user, ClientAddr: "::1"}
}

func (f *fixture) wantLines(t *testing.T, n int, text string) {
	t.Helper()
	if got := strings.Count(f.log.String(), text); got != n {
		t.Errorf("%d lines with %q, want %d:\n%.2000s", got, text, n, &f.log)
	}
}

func TestRepeatedDenialsAreCounted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, slog.LevelInfo)
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- f.Run(ctx, env.RealClock()) }()
		for _, times := range []int{100, 3} { // the second interval is cut short
			for range times {
				if f.Authorize(session("bob"), auth.Write, auth.Topic, "t") {
					t.Fatal("bob may write")
				}
			}
			time.Sleep(interval * 6 / 5 * time.Duration(times) / 100)
		}
		stop()
		if err := <-done; err != nil || f.denied != 103 {
			t.Errorf("%d denials, %v", f.denied, err)
		}
		const line = `msg="access denied" log=audit principal=User:bob host=0:0:0:0:0:0:0:1 operation=Write resource=Topic:t rule="no ACL allows it" `
		f.wantLines(t, 4, line)
		f.wantLines(t, 2, line+"count=1\n")
		f.wantLines(t, 1, line+"count=99\n")
		f.wantLines(t, 1, line+"count=2\n")
	})
}

func TestFloodOfDenialsIsBounded(t *testing.T) {
	t.Parallel()
	f := newFixture(t, slog.LevelInfo)
	for n := range maxPerPrincipal + 7 {
		f.Authorize(session("noisy"), auth.Read, auth.Group, fmt.Sprint(n, strings.Repeat("x", 5000)))
	}
	for n := range maxPrincipals + 2 {
		f.Authorize(session(fmt.Sprint(n)), auth.Read, auth.Topic, "t")
	}
	f.denials.flush()
	f.wantLines(t, maxPerPrincipal, "resource=Group:")
	f.wantLines(t, maxPrincipals-1, "resource=Topic:")
	f.wantLines(t, 1, "log=audit principal=User:noisy count=7\n")
	f.wantLines(t, 1, "log=audit count=3\n")
	f.wantLines(t, 0, strings.Repeat("x", maxNameBytes))
}

func TestAllowedIsLoggedAtDebugAndSilentChecksNever(t *testing.T) {
	t.Parallel()
	f := newFixture(t, slog.LevelDebug)
	for user, want := range map[string]bool{"alice": true, "bob": false, "broker": true} {
		if f.Allows(session(user), auth.Describe, auth.Topic, "t") != want || f.AllowsAny(session(user), auth.Write, auth.Topic) != want {
			t.Errorf("%s: want %t", user, want)
		}
	}
	f.wantLines(t, 0, "\n")
	f.Authorize(session("alice"), auth.Describe, auth.Topic, "t")
	f.wantLines(t, 1, `rule="allow User:alice Write on Topic:LITERAL:t from *"`)
}

func TestAllowedRequestAllocatesNothing(t *testing.T) { //nolint:paralleltest // it counts allocations
	f, s := newFixture(t, slog.LevelInfo), session("alice")
	if n := testing.AllocsPerRun(10, func() { f.Authorize(s, auth.Write, auth.Topic, "t") }); n > 0 || f.denied > 0 {
		t.Errorf("%v allocations, %d denials", n, f.denied)
	}
}
