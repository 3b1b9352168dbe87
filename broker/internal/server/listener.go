package server

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/auth/sasl"
	"github.com/weirstream/weir/broker/internal/wire"
)

// The keys that a client may send before it has logged in.
const (
	keyVersions     = int16(kmsg.ApiVersions)
	keyHandshake    = int16(kmsg.SASLHandshake)
	keyAuthenticate = int16(kmsg.SASLAuthenticate)
)

// listener is a Listener with the state that its connections share.
type listener struct {
	Listener
	routes []*route.Route // by key
	lobby  lobby          // guarded by the server's mutex
	conns  int            // connections that count toward its limit; guarded by the server's mutex
	turn   chan struct{}  // held by the client that waits for max.connection.creation.rate; see pace

	// With SASL:
	handshakes, tokens *wire.Decoder
}

func newListener(from Listener, routes []route.Route) *listener {
	l := &listener{Listener: from, turn: make(chan struct{}, 1)}
	if from.Routes != nil {
		routes = from.Routes
	}
	if l.SASL == nil && strings.HasPrefix(l.Protocol, "SASL_") {
		l.SASL = noMechanisms{}
	}
	handshake, authenticate := route.SASLHandshake(), route.SASLAuthenticate()
	if l.SASL != nil || l.Peers { // a broker must learn that there is no SASL here
		l.add(&handshake)
		l.add(&authenticate)
	}
	if l.SASL != nil {
		l.MaxLoginBytes = cmp.Or(l.MaxLoginBytes, 512<<10)
		l.handshakes = wire.NewDecoder(keyHandshake, handshake.Min, handshake.Max)
		l.tokens = wire.NewDecoder(keyAuthenticate, authenticate.Min, authenticate.Max)
	}
	for i := range routes {
		l.add(&routes[i])
	}
	return l
}

func (l *listener) add(r *route.Route) {
	for int(r.Key) >= len(l.routes) {
		l.routes = append(l.routes, nil)
	}
	l.routes[r.Key] = r
}

// route returns the route of a key, or nil.
func (l *listener) route(key int16) *route.Route {
	if key < 0 || int(key) >= len(l.routes) {
		return nil
	}
	return l.routes[key]
}

// serves reports whether the listener has a route for a key.
func (l *listener) serves(key int16) bool { return l.route(key) != nil }

// secured reports whether a connection starts with a TLS handshake or a login.
func (l *listener) secured() bool { return l.TLS != nil || l.SASL != nil }

// check returns an error if the listener would protect less than its protocol says.
func (l *listener) check() error {
	if strings.HasSuffix(l.Protocol, "SSL") && l.TLS == nil {
		return fmt.Errorf("listener %s uses %s but has no certificate; set ssl.keystore.location", l.Name, l.Protocol)
	}
	return nil
}

// noMechanisms refuses every login.
type noMechanisms struct{}

func (noMechanisms) Mechanisms() []string               { return nil }
func (noMechanisms) Start(string) (sasl.Exchange, bool) { return nil, false }
