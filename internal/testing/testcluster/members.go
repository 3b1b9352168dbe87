package testcluster

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/env"
)

// BeforeJoin returns a client option. Once armed is set, the client calls the hook before its next JoinGroup request.
func BeforeJoin(armed *atomic.Bool, before func()) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, _, host string) (net.Conn, error) {
		conn, err := env.RealNetwork().Dial(ctx, host)
		return spy{conn, armed, before}, err
	})
}

// spy is a connection that watches for JoinGroup requests.
type spy struct {
	net.Conn
	armed  *atomic.Bool
	before func()
}

// Write implements net.Conn. A request begins with its size and its key.
func (s spy) Write(b []byte) (int, error) {
	if len(b) > 6 && kmsg.Key(binary.BigEndian.Uint16(b[4:])) == kmsg.JoinGroup && s.armed.CompareAndSwap(true, false) {
		s.before()
	}
	return s.Conn.Write(b)
}

// Expel removes the only member of a group, as the coordinator does when a member's session times out.
func Expel(ctx context.Context, cl *kgo.Client, group string) error {
	groups, err := kadm.NewClient(cl).DescribeGroups(ctx, group)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = group
	for _, m := range groups[group].Members {
		member := kmsg.NewLeaveGroupRequestMember()
		member.MemberID, member.InstanceID = m.MemberID, m.InstanceID
		req.Members = append(req.Members, member)
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
	if len(resp.Members) != 1 {
		return fmt.Errorf("%d members were in the group", len(resp.Members))
	}
	return kerr.ErrorForCode(resp.Members[0].ErrorCode)
}
