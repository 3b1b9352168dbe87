package server

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/weirstream/weir/internal/env"
)

// resolveRetry is the time between attempts to resolve a host name.
const resolveRetry = 30 * time.Second

// overrides holds max.connections.per.ip.overrides. Server.mu guards it.
type overrides struct {
	addrs    map[netip.Addr]int
	names    map[string]int
	limits   map[netip.Addr]int      // of addrs and of the resolved names
	resolved map[string][]netip.Addr // kept across changes, so that a host's limit has no gap
}

// LimitAddresses sets max.connections.per.ip.overrides for new connections. The limit of a host name applies to each of its
// addresses, as soon as it is resolved. The limit of an address takes precedence.
func (s *Server) LimitAddresses(addrs map[netip.Addr]int, names map[string]int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.overrides.addrs, s.overrides.names = addrs, names
	s.overrides.rebuild()
	s.resolveSoon()
}

// resolveSoon wakes resolveOverrides.
func (s *Server) resolveSoon() {
	select {
	case s.overridesChanged <- struct{}{}:
	default:
	}
}

// rebuild computes the limits, and forgets the hosts that are no longer named.
func (o *overrides) rebuild() {
	o.limits = map[netip.Addr]int{}
	maps.DeleteFunc(o.resolved, func(name string, _ []netip.Addr) bool {
		_, named := o.names[name]
		return !named
	})
	for _, name := range slices.Sorted(maps.Keys(o.resolved)) {
		for _, addr := range o.resolved[name] {
			o.limits[addr.Unmap()] = o.names[name]
		}
	}
	maps.Copy(o.limits, o.addrs)
}

// resolveOverrides resolves the host names after each change, until ctx is done. It has its own goroutine, because a slow name
// server must not delay the metadata.
func (s *Server) resolveOverrides(ctx context.Context) {
	stopRetry := func() bool { return false }
	for {
		select {
		case <-ctx.Done():
		case <-s.overridesChanged:
		}
		if stopRetry(); ctx.Err() != nil {
			return
		}
		if !s.resolveNames(ctx) {
			stopRetry = s.o.Env.Clock.AfterFunc(resolveRetry, s.resolveSoon).Stop
		}
	}
}

// resolveNames reports whether it resolved all host names.
func (s *Server) resolveNames(ctx context.Context) bool {
	s.mu.Lock()
	names := slices.Sorted(maps.Keys(s.overrides.names))
	s.mu.Unlock()
	complete := true
	for _, name := range names {
		addrs, err := []netip.Addr(nil), errors.ErrUnsupported
		if r, ok := s.o.Env.Net.(env.Resolver); ok {
			addrs, err = r.Resolve(ctx, name)
		}
		if err != nil {
			complete = false
			if ctx.Err() == nil {
				s.o.Logger.Warn("cannot resolve a host in max.connections.per.ip.overrides; retrying; correct the name or specify an IP address",
					slog.String("host", name), slog.Any("error", err))
			}
			continue
		}
		s.mu.Lock()
		s.overrides.resolved[name] = addrs
		s.overrides.rebuild()
		s.mu.Unlock()
	}
	return complete
}

// addressFull reports whether a host has all the connections that it may have. The caller holds the mutex.
func (s *Server) addressFull(host string) bool {
	open := 0
	if ip := s.perIP[host]; ip != nil {
		open = ip.conns
	}
	if addr, err := netip.ParseAddr(host); err == nil {
		if limit, ok := s.overrides.limits[addr.Unmap()]; ok {
			return open >= limit
		}
	}
	return s.o.MaxConnectionsPerIP > 0 && open >= s.o.MaxConnectionsPerIP
}

// banned reports whether the limit of an address is 0. That also holds for a caller who claims to be a broker. The caller holds
// the mutex.
func (s *Server) banned(host string) bool { return s.perIP[host] == nil && s.addressFull(host) }
