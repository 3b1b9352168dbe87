// Package peers answers what only other brokers ask: the private keys of package peer. They are on no list that clients
// get, and are served on listeners for brokers alone.
package peers

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/broker/internal/wire"
)

// Controller keeps the metadata of this node; controller.Controller is one.
type Controller interface {
	Introduce(ctx context.Context, caller peer.Introduction) (peer.Introduction, error)
	Raft(ctx context.Context, q peer.Raft) (json.RawMessage, error)
	Take(ctx context.Context, q peer.Propose) (peer.Proposed, error)
	Hear(ctx context.Context, q peer.Heartbeat) (peer.Heard, error)
	Admit(ctx context.Context, q peer.Join) (peer.Joined, error)
	Quorum(ctx context.Context) (peer.Quorum, error)
	Await(ctx context.Context, index int64) error
}

// Table lists the private routes.
func Table(c Controller, copies Copying) []route.Route {
	return []route.Route{
		answer(peer.KeyIntroduce, "PeerIntroduce", c.Introduce),
		answer(peer.KeyRaft, "PeerRaft", c.Raft),
		answer(peer.KeyPropose, "PeerPropose", c.Take),
		answer(peer.KeyHeartbeat, "PeerHeartbeat", c.Hear),
		answer(peer.KeyJoin, "PeerJoin", c.Admit),
		answer(peer.KeyQuorum, "PeerQuorum", func(ctx context.Context, _ struct{}) (peer.Quorum, error) { return c.Quorum(ctx) }),
		answer(peer.KeyAwait, "PeerAwait", func(ctx context.Context, q peer.Await) (struct{}, error) { return struct{}{}, c.Await(ctx, q.Index) }),
		answer(peer.KeyDelete, "PeerDelete", copies.delete),
		answer(peer.KeyCheckpoint, "PeerCheckpoint", copies.checkpoint),
		copyRoute(copies),
	}
}

// Introduce answers peer.KeyIntroduce for a node without a cluster, which answers nothing else.
func Introduce(who func() peer.Introduction) route.Route {
	return answer(peer.KeyIntroduce, "PeerIntroduce", func(context.Context, struct{}) (peer.Introduction, error) { return who(), nil })
}

// answer declares a route whose requests and answers are JSON.
func answer[Req, Resp any](key int16, name string, f func(ctx context.Context, q Req) (Resp, error)) route.Route {
	return route.NewPrivate(key, peer.Version, name, func(ctx context.Context, _ *route.Session, _ int16, body []byte) (route.Response, *route.Pending, error) {
		var q Req
		if err := json.Unmarshal(body, &q); err != nil {
			return nil, nil, fmt.Errorf("%w: %w", wire.ErrMalformed, err)
		}
		a := new(told)
		return a, route.Go(ctx, func(ctx context.Context) { a.value, a.err = f(ctx, q) }), nil
	})
}

// told is an answer as JSON.
type told struct {
	value any
	err   error
}

// Respond appends the answer.
func (a *told) Respond(out *wire.Out) error {
	out.Buf = peer.AppendAnswer(out.Buf, a.value, a.err)
	return nil
}
