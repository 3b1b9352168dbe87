package login

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/testing/testcluster/logintest"
)

func TestPermissionsComeFromTheBroker(t *testing.T) {
	t.Parallel()
	c := logintest.Start(t, "ann", "bob", "sam")
	adm := kadm.NewClient(c.Client)
	c.CreateTopics("mine", "other")
	c.Allow("ann", "Write", "mine", "future")
	c.Allow("ann", "Read", "other")
	c.Allow("sam", "Alter")
	properties := c.Properties()
	properties[MechanismsKey] = "SCRAM-SHA-256,PLAIN" // only the super user has a credential for the first
	g, err := New(Options{Properties: properties, Clock: env.RealClock(), Log: c.Logger()})
	if err != nil {
		t.Fatal(err)
	}
	as := func(user string) string { return basic(user, testcluster.Password(user)) }
	for _, call := range []struct {
		request, authorization string
		status                 int
	}{
		{"POST /change", as("admin"), 200},
		{"POST /change", as("sam"), 200},
		{"GET /look", as("sam"), 200},
		{"GET /look", as("ann"), 403},
		{"GET /look", as("nobody"), 401},
		{"GET /look", basic("admin", "wrong"), 401},
		{"GET /look", "Bearer a.b.c", 401},
		{"POST /topics/mine", as("ann"), 200},
		{"POST /topics/future", as("ann"), 200},
		{"POST /topics/other", as("ann"), 403},
		{"POST /topics/missing", as("ann"), 403},
		{"POST /topics/mine", as("bob"), 403},
	} {
		if w := send(t.Context(), api(g), call.request, call.authorization, "192.0.2.1"); w.Code != call.status {
			t.Errorf("%+v: %d %s", call, w.Code, w.Body)
		}
	}
	if topics, err := adm.ListTopics(t.Context()); err != nil || topics.Has("future") {
		t.Errorf("asking about a topic created it: %v", err)
	}
	if _, err := kafka.Check(adm.AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "sam", Mechanism: kadm.ScramSha512}}, nil)); err != nil {
		t.Fatal(err)
	}
	g.clock = ahead{g.clock}
	if w := send(t.Context(), api(g), "GET /look", as("sam"), "192.0.2.1"); w.Code != http.StatusUnauthorized {
		t.Errorf("a deleted user gets %d", w.Code)
	}
	if log := c.Logged(); strings.Contains(log, "-secret") {
		t.Error(log)
	}
}

func TestOnlyDescribableGroupsAreNamed(t *testing.T) {
	t.Parallel()
	c := logintest.Start(t, "ann")
	c.CreateTopics("t")
	adm, offsets := kadm.NewClient(c.Client), kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "t", LeaderEpoch: -1})
	for _, group := range []string{"mine", "other"} {
		if err := adm.CommitAllOffsets(t.Context(), group, offsets); err != nil {
			t.Fatal(err)
		}
	}
	acl := kadm.NewACLs().Allow("User:ann").ResourcePatternType(kadm.ACLPatternLiteral).Groups("mine").Operations(kadm.OpDescribe)
	if _, err := adm.CreateACLs(t.Context(), acl); err != nil {
		t.Fatal(err)
	}
	g, err := New(Options{Properties: c.Properties(), Clock: env.RealClock(), Log: c.Logger()})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	h := g.Protect(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		got, err = From(r.Context()).Groups(r.Context(), []string{"mine", "other"})
	}))
	if send(t.Context(), h, "GET /", basic("ann", testcluster.Password("ann")), "192.0.2.1"); !slices.Equal(got, []string{"mine"}) {
		t.Error(got, err)
	}
}

func TestUnreachableBrokersAreNotAFailedLogin(t *testing.T) {
	t.Parallel()
	k, dials := newFake(t, nil), 0
	refuse := kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
		dials++
		return nil, errors.New("connection refused")
	})
	k.gate.ask = (&brokers{cluster: kafka.Cluster{Brokers: []string{"a:1", "b:1"}, Options: []kgo.Opt{refuse}}}).ask
	const requests = addressBurst + 1
	for range requests {
		if w := send(t.Context(), api(k.gate), "GET /look", basic("ann", "right"), "192.0.2.1"); w.Code != http.StatusServiceUnavailable {
			t.Fatal(w.Code, w.Body)
		}
	}
	if dials < 2*requests {
		t.Errorf("%d dials; each request must try both brokers", dials)
	}
}

// ahead is a clock by which the cached answers have expired.
type ahead struct{ env.Clock }

func (c ahead) Now() time.Time { return c.Clock.Now().Add(maxAge) }
