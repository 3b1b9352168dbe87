package server

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/quota"
	"github.com/weirstream/weir/broker/internal/wire"
	"github.com/weirstream/weir/internal/env"
)

// TooFast is the reason for closing a connection from an address that is over its connection_creation_rate.
const TooFast Reason = "connection_rate"

// OverQuota is the reason for closing a new connection whose first produce request is large and gets no turn.
const OverQuota Reason = "produce_quota"

var errQueueFull = errors.New("too many new connections wait for this client's producer_byte_rate; raise it, or send smaller batches")

// maxDelayedCloses limits the connections that are over their address's quota and wait to be closed.
const maxDelayedCloses = 256

// limitRate applies the connection rate quotas to a new connection. If it returns false, it closes the connection. A
// connection that is over its address's quota may get a trial instead.
func (s *Server) limitRate(ctx context.Context, nc net.Conn, from *listener, conns *sync.WaitGroup) (*trial, bool) {
	q := s.o.Quotas
	if !q.Active() || from.Reserved {
		return nil, true
	}
	host, _, _ := net.SplitHostPort(nc.RemoteAddr().String()) // an address without a port gets the default quota
	if delay := q.Connect(host); delay > 0 {
		if from.Peers && s.trials.add(host) {
			return &trial{delay: delay, release: sync.OnceFunc(func() { s.trials.remove(host) })}, true
		}
		s.o.Meter.Refused(TooFast)
		if s.delayedCloses.Add(1) > maxDelayedCloses {
			delay = 0
		}
		conns.Go(func() { // closing at once would only make the client reconnect sooner
			defer s.delayedCloses.Add(-1)
			env.Sleep(ctx, s.o.Env.Clock, delay)
			_ = nc.Close() // nothing was written
		})
		return nil, false
	}
	if !from.Peers && !s.pace(ctx, from) { // otherwise a broker would wait behind clients; see recognize
		_ = nc.Close() // nothing was written
		return nil, false
	}
	return nil, true
}

// pace delays a client's new connection as max.connection.creation.rate requires. It returns false if the wait is interrupted.
func (s *Server) pace(ctx context.Context, from *listener) bool {
	q := s.o.Quotas
	if !q.Active() || from.Reserved {
		return true
	}
	select {
	case from.turn <- struct{}{}:
		defer func() { <-from.turn }()
	case <-s.stopping:
		return false
	case <-ctx.Done():
		return false
	}
	delay := q.Accept(from.Name)
	if !from.Peers || !s.hasClientListener() { // as in Kafka, the broker-wide rate spares a separate inter-broker listener
		delay = max(delay, q.Accept(""))
	}
	return delay <= 0 || env.Sleep(ctx, s.o.Env.Clock, delay)
}

// hasClientListener reports whether some listener is for clients only.
func (s *Server) hasClientListener() bool {
	for i := range s.o.Listeners {
		if !s.o.Listeners[i].Peers {
			return true
		}
	}
	return false
}

// metered reports whether quotas apply to a request. Logins and the requests of other brokers are exempt.
func (c *conn) metered(r *route.Route, version int16) bool {
	if !c.server.o.Quotas.Active() || !c.trusted() || c.pinned {
		return false
	}
	if r.Key == int16(kmsg.WriteTxnMarkers) || r.Key == int16(kmsg.AddPartitionsToTxn) && version >= 4 { // the public APIs that brokers use
		isBroker := c.server.o.IsBroker
		return !c.listener.Peers || isBroker != nil && !isBroker(c.session)
	}
	return r.Key != int16(kmsg.SASLHandshake) && r.Key != int16(kmsg.SASLAuthenticate)
}

// next returns the next frame. A large request awaits its turn before it is read, so that the connections of a throttled
// client hold none of the memory that all clients share.
func (c *conn) next(ctx context.Context) ([]byte, error) {
	if !c.server.o.Quotas.Active() || !c.trusted() {
		return c.frames.Next(c.limit())
	}
	head, size, err := c.frames.PeekLarge(c.limit())
	if err != nil {
		return nil, err
	}
	joinedBefore := c.hasJoined(quota.ProduceBytes)
	if head != nil && !c.awaitTurnOfLarge(ctx, head, size) {
		return nil, errQueueFull
	}
	frame, err := c.frames.Next(c.limit())
	if err != nil && !joinedBefore && c.hasJoined(quota.ProduceBytes) {
		c.server.o.Quotas.Leave(c.session, size)
	}
	return frame, err
}

// awaitTurnOfLarge calls awaitTurn for a request of which only the start has been read, and reports whether it got a turn.
// It leaves invalid requests to handle.
func (c *conn) awaitTurnOfLarge(ctx context.Context, head []byte, size int) bool {
	h, _, err := wire.ReadHeader(head, false) // without its tags
	r := c.listener.route(h.Key)
	if err != nil || r == nil || r.Private || !r.Serves(h.Version) || !c.metered(r, h.Version) {
		return true
	}
	c.identify(h.ClientID)
	tries, oneWay := 2, expectsNoResponse(r, h.Version, head) // the queue may move during the first wait
	if oneWay {
		tries = max(tries, size/oneWayBytesPerWait)
	}
	for range tries {
		if _, full := c.awaitTurn(ctx, r, size); !full {
			return true
		}
	}
	if oneWay { // its producer would not send it again
		c.joined |= 1 << quota.ProduceBytes
	}
	return oneWay
}

// oneWayBytesPerWait limits what a connection gains from each wait at a full queue with a request that has acks=0.
const oneWayBytesPerWait = 512 << 10

// expectsNoResponse reports whether head is the start of a produce request with acks=0.
func expectsNoResponse(r *route.Route, version int16, head []byte) bool {
	_, body, err := wire.ReadHeader(head, r.Flexible(version))
	if err != nil || r.Key != int16(kmsg.Produce) {
		return false
	}
	fields := wire.NewReader(body, r.Flexible(version))
	fields.NullString() // the transactional ID
	return fields.Int16() == 0 && fields.Ok()
}

// mayStart awaits the turn of a request that has been read, and reports whether it may still start. A small request starts
// after the wait even if the queue was full, as it would in Kafka: a producer without acks would not send it again.
func (c *conn) mayStart(ctx context.Context, r *route.Route, size int) bool {
	waited, full := c.awaitTurn(ctx, r, size)
	if full {
		c.joined |= 1 << quota.ProduceBytes
	}
	return !waited || c.markBusy()
}

func (c *conn) hasJoined(kind quota.Kind) bool { return c.joined&(1<<kind) != 0 }

// awaitTurn delays a request until its client is within its quotas. It reports whether the reader became idle meanwhile, and
// whether the queue of the client's new connections was full. serveHold cannot do that alone: a hold may begin while the
// reader waits for this request, or on another connection.
func (c *conn) awaitTurn(ctx context.Context, r *route.Route, size int) (waited, full bool) {
	q := c.server.o.Quotas
	kind := kindOf(r.Key)
	if (kind == quota.FetchBytes || kind == quota.ControllerMutations) && q.Limits(c.session, kind) {
		c.awaitResponses() // these are charged late, so pipelined ones would all start before the first hold
		waited = true
	}
	if !c.hasJoined(kind) && kind != quota.ControllerMutations {
		var wait time.Duration
		if wait, full = q.Join(c.session, kind, size); !full {
			c.joined |= 1 << kind
		}
		if wait > 0 {
			c.session.Hold(c.server.o.Env.Clock.Now().Add(wait))
		}
	}
	return c.serveHold(ctx) || waited, full
}

// kindOf returns the most specific kind of quota that an API is charged to.
func kindOf(key int16) quota.Kind {
	switch key {
	case int16(kmsg.Produce):
		return quota.ProduceBytes
	case int16(kmsg.Fetch), int16(kmsg.ShareFetch):
		return quota.FetchBytes
	case int16(kmsg.CreateTopics), int16(kmsg.CreatePartitions), int16(kmsg.DeleteTopics):
		return quota.ControllerMutations
	}
	return quota.RequestTime
}

// awaitResponses waits until all pending responses are written.
func (c *conn) awaitResponses() {
	c.flush()
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.numPending > 0 && !c.dead {
		c.changed.Wait()
	}
}

// serveHold waits for the end of the connection's hold, and reports whether it had one. Responses are written meanwhile
// (KIP-219). The hold ends early if the server stops or a changed quota allows it.
func (c *conn) serveHold(ctx context.Context) bool {
	until, ok := c.client.TakeHold()
	if !ok {
		return false
	}
	c.flush()
	q, clock := c.server.o.Quotas, c.server.o.Env.Clock
	for changed := q.Changed(); changed != nil && until.After(clock.Now()); {
		elapsed := make(chan struct{})
		timer := clock.AfterFunc(until.Sub(clock.Now()), func() { close(elapsed) })
		select {
		case <-changed:
			changed = q.Changed()
			if end := clock.Now().Add(q.Owed(c.session)); end.Before(until) {
				until = end
			}
		case <-elapsed:
			changed = nil
		case <-c.server.stopping:
			changed = nil
		case <-ctx.Done():
			changed = nil
		}
		timer.Stop()
	}
	return true
}

// held reports whether a hold has begun that the reader has not served yet. Such a connection is not idle.
func (c *conn) held() bool {
	return c.server.o.Quotas.Active() && c.client.HeldAt(c.server.o.Env.Clock.Now())
}

// chargeTime charges the time of a request's handler. It returns nil if the client has no request_percentage.
func (c *conn) chargeTime(resp route.Response, startedAt time.Time) *bill {
	q := c.server.o.Quotas
	if !q.Limits(c.session, quota.RequestTime) {
		return nil
	}
	delay := q.Charge(c.session, quota.RequestTime, c.server.o.Env.Clock.Now().Sub(startedAt).Seconds())
	return &bill{server: c.server, session: c.session, resp: resp, delay: delay}
}

// bill is a response to a client that has a request_percentage.
type bill struct {
	server  *Server
	session *route.Session
	resp    route.Response
	delay   time.Duration
}

// Respond appends the response with its throttle time, and charges the time that this takes.
func (b *bill) Respond(out *wire.Out) error {
	clock := b.server.o.Env.Clock
	began := clock.Now()
	route.Throttle(b.resp, int32(b.delay.Milliseconds()))
	err := b.resp.Respond(out)
	b.server.o.Quotas.Record(b.session, quota.RequestTime, clock.Now().Sub(began).Seconds())
	return err
}
