package upgrade

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/internal/topology"
)

// Version identifies the topology among the members of the group.
func (g *Guard) Version() string {
	sum := sha256.Sum256(g.next.Encode())
	return hex.EncodeToString(sum[:8])
}

// others returns the members of other processes. Those with the name of this one are its
// own or have stopped, as it has the lock of its state directory.
func (g *Guard) others(ctx context.Context) ([]kadm.DescribedGroupMember, error) {
	members, err := g.app.Members(ctx)
	return slices.DeleteFunc(members, func(m kadm.DescribedGroupMember) bool {
		return m.InstanceID != nil && strings.HasPrefix(*m.InstanceID, g.o.Process)
	}), err
}

// sharedTopics returns the topics that keep their name but change their meaning, and that
// an instance of another version still uses. Such a topic need not have data yet: records
// do not say which version wrote them, so later ones could not be told apart.
func (g *Guard) sharedTopics(ctx context.Context, found []topology.Finding) ([]string, error) {
	var topics []string
	for _, f := range found {
		if f.Delete || f.RenamedTo == "" && !g.accepts(f) {
			topics = append(topics, f.Old.Topic(g.app.ID))
		}
	}
	if len(topics) == 0 {
		return nil, nil
	}
	others, err := g.others(ctx)
	own := g.Version()
	return slices.DeleteFunc(topics, func(topic string) bool {
		return !slices.ContainsFunc(others, func(m kadm.DescribedGroupMember) bool {
			version, uses := g.o.Uses(m, topic)
			return uses && version != own
		})
	}), err
}

// outlasted reports whether a member that had stopped by since would have left the group by now.
func (g *Guard) outlasted(since time.Time) bool {
	return time.Since(since) > g.o.SessionTimeout+2*maxBackoff
}

// runningError says that a change has to wait for other instances to stop.
type runningError struct {
	change string // what happens to the topics
	topics []string
}

func (e *runningError) Error() string {
	return fmt.Sprintf("%v: %s %s, which other instances still use: stop all of them, then start this version",
		topology.ErrIncompatible, e.change, strings.Join(e.topics, ", "))
}

func (e *runningError) Unwrap() error { return topology.ErrIncompatible }
