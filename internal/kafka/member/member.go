// Package member maintains a worker's membership in its cluster's group. It uses the classic group protocol, so it works
// with any Kafka broker. The group only establishes which workers are alive; each worker derives its assignment from that
// list with package rendezvous.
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

// Options configures a group member.
type Options struct {
	Client    *kgo.Client
	Group     string
	Kind      string // the group's protocol type
	Worker    string // host:port; stable across restarts
	Instance  string // static member id, unique and stable across restarts; if empty, a killed worker's session must expire
	Session   time.Duration
	Heartbeat time.Duration
	Rebalance time.Duration
	Log       *slog.Logger
}

// Membership lists the members of one group generation.
type Membership struct {
	Generation int32
	Self       string   // the name of this worker, one of Workers
	Workers    []string // all names, distinct
}

// protocol is the name of the group protocol. Java workers use other names, so the coordinator does not let the two kinds
// of worker join the same group.
const protocol = "weir"

// memberMetadata is the metadata that a member sends in JoinGroup. Later versions may add fields.
type memberMetadata struct {
	Version int    `json:"version"`
	Worker  string `json:"worker"`
}

// Run keeps the worker in its group until ctx is canceled, and then leaves. After each change it puts the membership into
// updates, which must have a capacity of one, and replaces one that is still pending. An empty membership means that the
// session has expired and others may have taken over, so the worker must stop its work.
func Run(ctx context.Context, o Options, updates chan Membership) {
	m := &member{Options: o, updates: updates}
	for ctx.Err() == nil {
		if err := m.joinAndHeartbeat(ctx); err != nil && ctx.Err() == nil {
			o.Log.Warn("cannot join the worker group; retrying", slog.String("group", o.Group), slog.Any("error", err))
			env.Sleep(ctx, env.RealClock(), o.Heartbeat)
		}
	}
	m.leave(context.WithoutCancel(ctx))
}

type member struct {
	Options
	updates     chan Membership
	id          string
	membership  Membership
	lastContact time.Time // time of the last successful join or heartbeat
}

// joinAndHeartbeat joins the group and sends heartbeats until it has to rejoin.
func (m *member) joinAndHeartbeat(ctx context.Context) error {
	if err := m.join(ctx); err != nil {
		m.checkSessionExpiry()
		return err
	}
	m.lastContact = time.Now()
	m.publish()
	for {
		if env.Sleep(ctx, env.RealClock(), m.Heartbeat); ctx.Err() != nil {
			return nil //nolint:nilerr // the worker is shutting down
		}
		err := m.heartbeat(ctx)
		switch {
		case err == nil:
			m.lastContact = time.Now()
		case errors.Is(err, kerr.RebalanceInProgress):
			return nil
		case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.IllegalGeneration), errors.Is(err, kerr.FencedInstanceID):
			m.id = ""
			m.checkSessionExpiry()
			return nil
		default:
			m.checkSessionExpiry()
			m.Log.Debug("heartbeat failed", slog.Any("error", err))
		}
	}
}

// checkSessionExpiry reports an empty membership once the session has timed out, since other workers may then take over.
func (m *member) checkSessionExpiry() {
	if m.membership.Self != "" && time.Since(m.lastContact) >= m.Session {
		m.membership = Membership{}
		m.publish()
	}
}

// instance returns the static member id (KIP-345), or nil. A restarted static member takes over its old slot in the group.
func (m *member) instance() *string {
	if m.Instance == "" {
		return nil
	}
	return &m.Instance
}

func (m *member) join(ctx context.Context) error {
	metadata, err := json.Marshal(memberMetadata{Version: 1, Worker: m.Worker})
	if err != nil {
		return err
	}
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.MemberID, req.ProtocolType = m.Group, m.id, m.Kind
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = int32(m.Session.Milliseconds()), int32(m.Rebalance.Milliseconds())
	req.InstanceID = m.instance()
	p := kmsg.NewJoinGroupRequestProtocol()
	p.Name, p.Metadata = protocol, metadata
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
	sync.ProtocolType, sync.Protocol = &m.Kind, resp.Protocol // Kafka rejects a request without them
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

// assignments builds the SyncGroup assignments, which give every member all worker names. Duplicate names get a suffix.
func assignments(members []kmsg.JoinGroupResponseMember) ([]kmsg.SyncGroupRequestGroupAssignment, error) {
	names := make([]string, len(members))
	for i := range members {
		var n memberMetadata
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

func (m *member) heartbeat(ctx context.Context) error {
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

// leaveTimeout limits the LeaveGroup request.
const leaveTimeout = 2 * time.Second

func (m *member) leave(ctx context.Context) {
	if m.id == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID = m.Group, m.id
	leaving := kmsg.NewLeaveGroupRequestMember()
	leaving.MemberID, leaving.InstanceID = m.id, m.instance()
	req.Members = append(req.Members, leaving)
	if _, err := req.RequestWith(ctx, m.Client); err != nil {
		m.Log.Debug("cannot leave the group", slog.Any("error", err))
	}
}

func (m *member) publish() {
	select {
	case <-m.updates:
	default:
	}
	m.updates <- m.membership
}
