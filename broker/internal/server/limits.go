package server

import (
	"net"
	"strings"
	"time"

	"github.com/weirstream/weir/broker/internal/api/route"
)

// Connection limits are for clients. Kafka exempts only an inter-broker listener that is not the broker's sole listener, but a
// cluster made with --join has just one. So where brokers connect, a connection that is over a limit stays open until its
// first request shows who is calling (see recognize), and a broker's connection stops counting at that point.

const (
	// maxExcess is the maximum number of open connections that are over a limit. They make room for each other as in a lobby.
	maxExcess = 64
	// maxExcessSilence is how long such a connection may send nothing. Brokers send at once.
	maxExcessSilence = time.Second
)

// limitState is how a connection relates to the connection limits.
type limitState uint8

const (
	exempt  limitState = iota // a broker's, or closed
	counted                   // within the limits
	excess                    // over a limit, and not counted
)

// Limit changes MaxConnections and MaxConnectionsPerIP for new connections.
func (s *Server) Limit(all, perIP int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.o.MaxConnections, s.o.MaxConnectionsPerIP = all, perIP
}

// LimitListeners limits the connections of the named listeners, and lifts the limits of the others.
func (s *Server) LimitListeners(limits map[string]int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limits = limits
}

// atLimit reports whether a listener has reached its own limit. The caller holds the mutex.
func (s *Server) atLimit(l *listener) bool {
	limit, ok := s.limits[l.Name]
	return ok && l.conns >= limit
}

// admit registers a connection, or returns the reason if there are too many already. To make room, it may pick a connection
// that has not logged in, which the caller must close.
func (s *Server) admit(nc net.Conn, from *listener) (c, evicted *conn, refused Reason) {
	host, _, err := net.SplitHostPort(nc.RemoteAddr().String())
	if err != nil {
		host = nc.RemoteAddr().String()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	evicted, refused = s.makeRoom(from, host)
	if refused == TooMany && from.Peers && !s.banned(host) {
		return s.admitExcess(nc, from, host)
	}
	if refused != "" {
		return nil, nil, refused
	}
	ip := s.perIP[host]
	if ip == nil {
		ip = &address{host: strings.Clone(host)}
		s.perIP[ip.host] = ip
	}
	ip.conns++
	from.conns++
	s.counted++
	c = s.register(nc, from, ip.host, counted)
	if from.secured() {
		from.lobby.add(ip.host, c, s.now())
	}
	return c, evicted, ""
}

// makeRoom returns the connection that must make room for one from host, or why there is no room. The caller holds the mutex.
func (s *Server) makeRoom(from *listener, host string) (evicted *conn, refused Reason) {
	if !from.Reserved && s.addressFull(host) {
		return nil, TooMany
	}
	if reason := s.full(from); reason != "" {
		if evicted = s.evict(from, host); evicted == nil {
			return nil, reason
		}
	}
	return evicted, ""
}

// admitExcess is admit for a connection that is over a limit, and may be a broker's. The caller holds the mutex.
func (s *Server) admitExcess(nc net.Conn, from *listener, host string) (c, evicted *conn, refused Reason) {
	if s.excess.size >= maxExcess {
		if evicted = s.excess.evict(host, s.now()); evicted == nil {
			return nil, nil, TooMany
		}
	}
	c = s.register(nc, from, host, excess)
	s.excess.add(host, c, s.now())
	s.o.Env.Clock.AfterFunc(maxExcessSilence, func() {
		if !c.heard.Load() && s.isExcess(c) {
			s.reportRefusal(host, from, TooMany)
			c.fail(route.ErrClose)
		}
	})
	return c, evicted, ""
}

// register adds a connection. The caller holds the mutex.
func (s *Server) register(nc net.Conn, from *listener, host string, as limitState) *conn {
	c := newConn(s, nc, from, host)
	c.limitState = as
	s.conns[c.session.ConnID] = c
	s.o.Meter.Opened(from.Name)
	return c
}

func (s *Server) isExcess(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return c.limitState == excess
}

// exempt frees the room that a connection takes within the limits, or beyond them.
func (s *Server) exempt(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch c.limitState {
	case counted:
		s.counted--
		c.listener.conns--
		ip := s.perIP[c.session.ClientAddr]
		if ip.conns--; ip.conns == 0 {
			delete(s.perIP, ip.host)
		}
	case excess:
		s.excess.remove(c.session.ClientAddr, c)
	case exempt:
	}
	c.limitState = exempt
}

// evict picks a connection that has not logged in, to make room for one from host. It returns nil if none may be closed.
// The caller holds the mutex.
func (s *Server) evict(from *listener, host string) *conn {
	if from.lobby.size >= s.o.MaxLogins || s.atLimit(from) {
		return from.lobby.evict(host, s.now())
	}
	for _, l := range s.listeners { // all listeners share MaxConnections
		if c := l.lobby.evict(host, s.now()); c != nil {
			return c
		}
	}
	return nil
}

// full returns the reason why a listener has no room for another connection, or "". The caller holds the mutex.
func (s *Server) full(l *listener) Reason {
	switch {
	case s.atLimit(l), !l.Reserved && !l.Spared && s.o.MaxConnections > 0 && s.counted >= s.o.MaxConnections:
		return TooMany
	case l.lobby.size >= s.o.MaxLogins:
		return ManyLogins
	}
	return ""
}

func (s *Server) forget(c *conn) {
	if s.o.Closed != nil {
		s.o.Closed(c.session.ConnID)
	}
	s.exempt(c)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c.session.ConnID)
	s.o.Meter.Closed(c.session.Listener)
}
