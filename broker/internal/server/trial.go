package server

import (
	"context"
	"sync"
	"time"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/wire"
	"github.com/weirstream/weir/internal/env"
)

// Quotas do not apply to brokers, but connection_creation_rate acts before the caller is known. Addresses cannot tell: clients
// may run on a broker's machine, and a broker need not connect from the address that it advertises. So on a listener that
// brokers share with clients, a connection that is over the quota is admitted on trial. It may only log in as a broker would,
// and is closed at any other request unless its session is a broker's.
//
// The quota also limits handshakes and password guesses, so an address has few trials. One that succeeds is returned at once,
// that of an ordinary client after failedTrialCost, and any other after the login timeout.

const (
	maxTrialsPerAddress = 32
	maxTrialAddresses   = 256
	failedTrialCost     = time.Second
)

// trials counts the trials of each address.
type trials struct {
	mu     sync.Mutex
	byHost map[string]int
}

// add reports whether host may have another trial, and counts it.
func (t *trials) add(host string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.byHost[host]
	if n >= maxTrialsPerAddress || n == 0 && len(t.byHost) >= maxTrialAddresses {
		return false
	}
	if t.byHost == nil {
		t.byHost = map[string]int{}
	}
	t.byHost[host]++
	return true
}

func (t *trials) remove(host string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byHost[host]--; t.byHost[host] == 0 {
		delete(t.byHost, host)
	}
}

// trial is the state of a connection that is over its address's quota, and may be a broker's.
type trial struct {
	delay   time.Duration // before a client's connection is closed
	release func()        // returns the trial to its address; idempotent
	timeout env.Timer
}

// begin puts c on trial, unless t is nil. c is nil if the connection was refused for another reason.
func (t *trial) begin(s *Server, c *conn) {
	switch {
	case t == nil:
	case c == nil:
		t.release()
	default:
		c.trial = t
		t.timeout = s.o.Env.Clock.AfterFunc(s.o.LoginTimeout, func() {
			t.release()
			c.fail(route.ErrClose)
		})
	}
}

// recognize finds out whether a new connection is a broker's, and applies the limits for clients if it is not. It reports
// whether the request may go on.
func (c *conn) recognize(ctx context.Context, frame []byte) bool {
	s := c.server
	h, _, err := wire.ReadHeader(frame, false) // without its tags
	claimed := err == nil && string(h.ClientID) == wire.BrokerClientID
	if claimed && c.precedesLogin(h.Key) {
		return true
	}
	c.recognized = true
	switch t := c.trial; {
	case claimed && (c.trusted() || c.login.optional) && (s.o.IsBroker == nil || s.o.IsBroker(c.session)):
		s.exempt(c)
		if t != nil {
			t.timeout.Stop()
			t.release()
			c.trial = nil
		}
		return true
	case t != nil:
		if !claimed {
			s.o.Env.Clock.AfterFunc(failedTrialCost, t.release)
		}
		s.o.Meter.Refused(TooFast)
		c.flush()
		env.Sleep(ctx, s.o.Env.Clock, t.delay) // closing at once would only make the client reconnect sooner
		return false
	case s.isExcess(c):
		s.reportRefusal(c.session.ClientAddr, c.listener, TooMany)
		return false
	}
	return s.pace(ctx, c.listener)
}

// precedesLogin reports whether a broker may send a request before its session shows that it is one. That includes a private
// request without a login, which guard refuses with a response: a broker takes a closed connection for a dead process.
func (c *conn) precedesLogin(key int16) bool {
	r := c.listener.route(key)
	return key == keyHandshake || key == keyAuthenticate || r != nil && r.Private && !c.trusted() && !c.login.optional
}
