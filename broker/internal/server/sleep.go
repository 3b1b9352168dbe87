package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/weirstream/weir/broker/internal/wire"
	"github.com/weirstream/weir/internal/env"
)

// sleeper is the state of a sleeping connection. Its socket is in the server's socket set and is owned by the goroutine
// that removes the connection from the sleeper list.
type sleeper struct {
	prev, next *conn
	since      time.Duration // relative to the server's start; see Server.now
	woken      time.Duration // saved Frames.Woken
	fd         int32
	listed     bool // guarded by the server's mutex, like prev and next
}

// sleepers is the list of sleeping connections, oldest first.
type sleepers struct {
	first, last *conn
	timer       env.Timer // idle timer for first; nil if not armed
}

// sleep releases the reader and writer of an idle connection and reports whether it did. If so, Server.watch starts a new
// reader when data arrives. No response can complete concurrently, because none is pending.
func (c *conn) sleep() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.server
	socket, ok := c.nc.(env.Socket)
	if !ok || s.sockets == nil || c.pinned || c.numPending > 0 || c.writing || c.stop || c.dead {
		return false
	}
	c.asleep.since, c.asleep.woken = s.now(), c.frames.Woken.Sub(s.startedAt)
	s.addSleeper(c) // before an event can arrive; resume then waits for the mutex
	fd, err := s.sockets.Park(socket, c.session.ConnID)
	if err != nil {
		s.removeSleeper(c)
		if suppressed, ok := s.warn.allow(); ok {
			s.o.Logger.Warn("connection cannot sleep", slog.Any("error", err), slog.Int("suppressed", suppressed))
		}
		return false
	}
	c.asleep.fd = int32(fd)
	c.frames.Close()
	c.awake = nil
	return true
}

// closeSleeping closes a sleeping connection. If it is being woken concurrently, resume closes it instead.
// The caller holds the mutex.
func (c *conn) closeSleeping() {
	if c.server.removeSleeper(c) {
		c.drop()
	}
}

// drop closes a connection that was removed from the sleeper list.
func (c *conn) drop() {
	_ = c.server.sockets.Drop(int(c.asleep.fd)) // nothing is lost
	c.server.forget(c)
}

// resume wakes a connection that was removed from the sleeper list.
func (c *conn) resume(ctx context.Context, group *sync.WaitGroup) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dead {
		c.drop()
		return
	}
	c.wake(c.server.sockets.Wake(int(c.asleep.fd)))
	c.frames.Woken = c.server.startedAt.Add(c.asleep.woken)
	c.serve(ctx, group)
}

// watch wakes connections that become readable or are closed by the peer, until the socket set is closed.
func (s *Server) watch(ctx context.Context, group *sync.WaitGroup) error {
	var ids []uint64
	for {
		var err error
		if ids, err = s.sockets.Wait(ids[:0]); errors.Is(err, net.ErrClosed) {
			return nil
		} else if err != nil {
			return err
		}
		for _, id := range ids {
			s.mu.Lock()
			c := s.conns[id]
			s.mu.Unlock()
			if c != nil && s.removeSleeper(c) {
				c.resume(ctx, group)
			}
		}
	}
}

// unwatch stops watch. After that, connections neither fall asleep nor wake.
func (s *Server) unwatch() error {
	if s.sockets == nil {
		return nil
	}
	return s.sockets.Close()
}

// addSleeper appends a connection to the sleeper list.
func (s *Server) addSleeper(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.asleep.listed, c.asleep.prev, c.asleep.next = true, s.asleep.last, nil
	if s.asleep.last == nil {
		s.asleep.first = c
	} else {
		s.asleep.last.asleep.next = c
	}
	s.asleep.last = c
	if s.asleep.timer == nil {
		s.asleep.timer = s.o.Env.Clock.AfterFunc(s.o.MaxIdle, s.expire)
	}
}

// removeSleeper removes a connection from the sleeper list and reports whether it was in it.
func (s *Server) removeSleeper(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := &c.asleep
	if !a.listed {
		return false
	}
	if a.prev == nil {
		s.asleep.first = a.next
	} else {
		a.prev.asleep.next = a.next
	}
	if a.next == nil {
		s.asleep.last = a.prev
	} else {
		a.next.asleep.prev = a.prev
	}
	a.listed, a.prev, a.next = false, nil, nil
	return true
}

// expire closes the connections that have slept for MaxIdle.
func (s *Server) expire() {
	for c := s.nextExpired(); c != nil; c = s.nextExpired() {
		c.mu.Lock()
		if c.awake == nil && s.idleRemaining(c) <= 0 {
			c.failLocked(wire.ErrIdle)
		}
		c.mu.Unlock()
	}
}

// nextExpired returns the oldest sleeper if it has slept for MaxIdle. Otherwise it resets the idle timer and returns nil.
func (s *Server) nextExpired() *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.asleep.first
	if c == nil {
		s.asleep.timer = nil
		return nil
	}
	if left := s.idleRemaining(c); left > 0 {
		s.asleep.timer.Reset(left)
		return nil
	}
	return c
}

// idleRemaining returns the time until a sleeping connection reaches MaxIdle.
func (s *Server) idleRemaining(c *conn) time.Duration { return c.asleep.since + s.o.MaxIdle - s.now() }

// now returns the time since the server was created. A Duration is smaller than a time.Time, and every sleeper stores two.
func (s *Server) now() time.Duration { return s.o.Env.Clock.Now().Sub(s.startedAt) }

// openSockets creates the socket set if the network supports one.
func (s *Server) openSockets() {
	keeper, ok := s.o.Env.Net.(env.SocketParker)
	if !ok {
		return
	}
	sockets, err := keeper.Sockets()
	if err != nil {
		s.o.Logger.Warn("silent connections cannot sleep", slog.Any("error", err))
		return
	}
	s.sockets = sockets
}
