// Package member keeps a worker in the group of its cluster. It is a classic Kafka group, so that it
// works on any Kafka. All that the group decides is
// who is there; the work follows from that, see package assign.
package member

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/env"
)

// Options say who joins what.
type Options struct {
	Client    *kgo.Client
	Group     string
	Kind      string // of the workers, the group's protocol type
	Worker    string // host:port, the same after a restart
	Instance  string // what nobody else is called, and the same after a restart; without one a worker that was killed is waited for
	Session   time.Duration
	Heartbeat time.Duration
	Rebalance time.Duration
	Log       *slog.Logger
}

// Membership is who is in the group.
type Membership struct {
	Generation int32
	Self       string   // the name of this worker, one of Workers
	Workers    []string // all names, distinct
}

// protocol is the name of the group protocol. Java workers have others, so that they are
// refused in a group of ours, and we in theirs.
const protocol = "weir"

// note is what a member says of itself. Later versions add fields.
type note struct {
	Version int    `json:"version"`
	Worker  string `json:"worker"`
}

// Run keeps the worker in its group until ctx ends, and then leaves. changed gets the crew
// after each change, and an empty one when the worker may be thought dead by the others: it
// has to stop its work before it returns.
func Run(ctx context.Context, o Options, changed func(Membership)) {
	m := &member{Options: o, changed: changed}
	for ctx.Err() == nil {
		if err := m.stay(ctx); err != nil && ctx.Err() == nil {
			o.Log.Warn("group of workers", slog.String("group", o.Group), slog.Any("error", err))
			env.Sleep(ctx, env.RealClock(), o.Heartbeat)
		}
	}
	m.leave(context.WithoutCancel(ctx))
}

type member struct {
	Options
	changed    func(Membership)
	id         string
	membership Membership
	seen       time.Time // when the group last knew us
}

// stay joins and sends heartbeats until the group changes.
func (m *member) stay(ctx context.Context) error {
	if err := m.join(ctx); err != nil {
		m.lose()
		return err
	}
	m.seen = time.Now()
	m.changed(m.membership)
	for {
		if env.Sleep(ctx, env.RealClock(), m.Heartbeat); ctx.Err() != nil {
			return nil //nolint:nilerr // the worker stops
		}
		err := m.beat(ctx)
		switch {
		case err == nil:
			m.seen = time.Now()
		case errors.Is(err, kerr.RebalanceInProgress):
			return nil
		case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.IllegalGeneration), errors.Is(err, kerr.FencedInstanceID):
			m.id = ""
			m.lose()
			return nil
		default:
			m.lose()
			m.Log.Debug("heartbeat", slog.Any("error", err))
		}
	}
}

// lose tells that the others may have our work, once the session is over.
func (m *member) lose() {
	if m.membership.Self != "" && time.Since(m.seen) >= m.Session {
		m.membership = Membership{}
		m.changed(m.membership)
	}
}

// instance is the id of a static member (KIP-345), whose place is kept when it is killed, for the one that comes after it.
func (m *member) instance() *string {
	if m.Instance == "" {
		return nil
	}
	return &m.Instance
}

func (m *member) join(ctx context.Context) error {
	about, err := json.Marshal(note{Version: 1, Worker: m.Worker})
	if err != nil {
		return err
	}
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.MemberID, req.ProtocolType = m.Group, m.id, m.Kind
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = int32(m.Session.Milliseconds()), int32(m.Rebalance.Milliseconds())
	req.InstanceID = m.instance()
	p := kmsg.NewJoinGroupRequestProtocol()
	p.Name, p.Metadata = protocol, about
	req.Protocols = append(req.Protocols, p)
	resp, err := req.RequestWith(ctx, m.Client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	switch {
	case errors.Is(err, kerr.MemberIDRequired):
		m.id = resp.MemberID
		return m.join(ctx)
	case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.FencedInstanceID):
		m.id = ""
		return m.join(ctx)
	case errors.Is(err, kerr.InconsistentGroupProtocol):
		return fmt.Errorf("group %s has members of another kind, such as Java workers; choose another group.id: %w", m.Group, err)
	case err != nil:
		return fmt.Errorf("join: %w", err)
	}
	m.id = resp.MemberID
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.Generation, sync.InstanceID = m.Group, m.id, resp.Generation, m.instance()
	sync.ProtocolType, sync.Protocol = &m.Kind, resp.Protocol // Kafka refuses a request without them
	if resp.LeaderID == m.id && !resp.SkipAssignment {
		if sync.GroupAssignment, err = assignments(resp.Members); err != nil {
			return err
		}
	}
	return m.sync(ctx, sync)
}

func (m *member) sync(ctx context.Context, req *kmsg.SyncGroupRequest) error {
	resp, err := req.RequestWith(ctx, m.Client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if errors.Is(err, kerr.RebalanceInProgress) {
		return m.join(ctx)
	}
	if err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	membership := Membership{}
	if err := json.Unmarshal(resp.MemberAssignment, &membership); err != nil {
		return fmt.Errorf("assignment: %w", err)
	}
	membership.Generation = req.Generation
	m.membership = membership
	return nil
}

// assignments tells every member all names. Workers that have one name get different ones.
func assignments(members []kmsg.JoinGroupResponseMember) ([]kmsg.SyncGroupRequestGroupAssignment, error) {
	names := make([]string, len(members))
	for i := range members {
		var n note
		if err := json.Unmarshal(members[i].ProtocolMetadata, &n); err != nil {
			return nil, fmt.Errorf("member %s: %w", members[i].MemberID, err)
		}
		names[i] = n.Worker
		if slices.Contains(names[:i], n.Worker) {
			names[i] += "#" + members[i].MemberID
		}
	}
	all := make([]kmsg.SyncGroupRequestGroupAssignment, len(members))
	for i := range members {
		text, err := json.Marshal(Membership{Self: names[i], Workers: names})
		if err != nil {
			return nil, err
		}
		all[i] = kmsg.NewSyncGroupRequestGroupAssignment()
		all[i].MemberID, all[i].MemberAssignment = members[i].MemberID, text
	}
	return all, nil
}

func (m *member) beat(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, m.Session)
	defer cancel()
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.MemberID, req.Generation, req.InstanceID = m.Group, m.id, m.membership.Generation, m.instance()
	resp, err := req.RequestWith(ctx, m.Client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

// leaveWait bounds how long a worker says goodbye.
const leaveWait = 2 * time.Second

func (m *member) leave(ctx context.Context) {
	if m.id == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, leaveWait)
	defer cancel()
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID = m.Group, m.id
	of := kmsg.NewLeaveGroupRequestMember()
	of.MemberID, of.InstanceID = m.id, m.instance()
	req.Members = append(req.Members, of)
	if _, err := req.RequestWith(ctx, m.Client); err != nil {
		m.Log.Debug("leave the group", slog.Any("error", err))
	}
}
