package login

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/weirstream/weir/internal/kafka"
)

// question selects what to ask Kafka about the caller: one of its fields.
type question struct {
	cluster bool
	topics  []string
	groups  bool
}

// answer holds the caller's permissions.
type answer struct {
	mechanism string // that the login succeeded with
	cluster   operations
	topics    map[string]operations
	groups    []string // that the caller may describe
}

// operations is Kafka's bit set of authorized operations.
type operations int32

// has reports whether the set contains op. A negative set means that the broker reported none.
func (o operations) has(op Operation) bool { return o > 0 && o&(1<<op) != 0 }

var (
	errLoginFailed = errors.New("the broker rejected the login")
	errNotSent     = errors.New("no broker was reached")
)

// brokerTimeout bounds a login and a question on one broker.
const brokerTimeout = 4 * time.Second

// brokers asks the bootstrap brokers. Each question has a connection of its own: Kafka checks a credential only when a
// connection is opened, so an open one would outlive its user.
type brokers struct {
	cluster kafka.Cluster // without SASL
	first   atomic.Int64  // index of the broker that answered last
}

func (b *brokers) ask(ctx context.Context, c credential, q question) (a answer, err error) {
	var sent atomic.Bool
	first, n := int(b.first.Load()), len(b.cluster.Brokers)
	err = errNotSent
	for i := range n {
		at := (first + i) % n
		for _, mechanism := range c.mechanisms {
			a, err = b.askOne(ctx, at, watched{c.sasl(mechanism), &sent}, q)
			if !errors.Is(err, errLoginFailed) {
				break
			}
		}
		if err == nil || errors.Is(err, errLoginFailed) {
			b.first.Store(int64(at))
			return a, err
		}
	}
	if !sent.Load() {
		err = fmt.Errorf("%w: %w", errNotSent, err)
	}
	return a, err
}

func (b *brokers) askOne(ctx context.Context, at int, mechanism sasl.Mechanism, q question) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	cluster := b.cluster
	cluster.Brokers = cluster.Brokers[at : at+1]
	cl, err := cluster.Client(ctx, kgo.SASL(mechanism), kgo.DisableClientMetrics())
	if err != nil {
		return answer{}, err
	}
	defer cl.Close()
	a, broker := answer{mechanism: mechanism.Name()}, cl.SeedBrokers()[0] // a request to one broker is not retried
	switch {
	case q.cluster:
		a.cluster, err = clusterOperations(ctx, broker)
	case q.groups:
		a.groups, err = listGroups(ctx, cl)
	default:
		a.topics, err = topicOperations(ctx, broker, q.topics)
	}
	if errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, kerr.UnsupportedSaslMechanism) {
		err = fmt.Errorf("%w with %s: %w", errLoginFailed, mechanism.Name(), err)
	}
	return a, err
}

// clusterOperations returns the caller's permissions on the cluster. Kafka reports none to a user without Describe, which
// Alter implies.
func clusterOperations(ctx context.Context, broker kmsg.Requestor) (operations, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, broker)
	if err != nil || resp.ErrorCode == kerr.ClusterAuthorizationFailed.Code {
		return 0, err
	}
	return operations(resp.ClusterAuthorizedOperations), kerr.ErrorForCode(resp.ErrorCode)
}

// topicOperations returns the caller's permissions on topics. Kafka reports them for topics that do not exist, too.
func topicOperations(ctx context.Context, broker kmsg.Requestor, topics []string) (map[string]operations, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.IncludeTopicAuthorizedOperations, req.AllowAutoTopicCreation = true, false
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	all := map[string]operations{}
	for _, t := range resp.Topics {
		if t.Topic != nil && t.ErrorCode != kerr.TopicAuthorizationFailed.Code {
			all[*t.Topic] = operations(t.AuthorizedOperations)
		}
	}
	return all, nil
}

func listGroups(ctx context.Context, cl *kgo.Client) (names []string, err error) {
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	for _, g := range resp.Groups {
		names = append(names, g.Group)
	}
	return names, nil
}

func (c credential) sasl(mechanism string) sasl.Mechanism {
	switch mechanism {
	case plainText:
		return plain.Auth{User: c.user, Pass: c.secret}.AsMechanism()
	case scram256:
		return scram.Auth{User: c.user, Pass: c.secret}.AsSha256Mechanism()
	case scram512:
		return scram.Auth{User: c.user, Pass: c.secret}.AsSha512Mechanism()
	}
	return oauth.Auth{Token: c.secret}.AsMechanism()
}

// watched is a mechanism that records whether a broker got to see the credential, and marks its own errors as failed
// logins. A broker rejects a token with a challenge, not with an error code.
type watched struct {
	sasl.Mechanism
	sent *atomic.Bool
}

// Authenticate implements sasl.Mechanism.
func (w watched) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	w.sent.Store(true)
	session, message, err := w.Mechanism.Authenticate(ctx, host)
	return watchedSession{session}, message, loginError(err)
}

type watchedSession struct{ sasl.Session }

// Challenge implements sasl.Session.
func (s watchedSession) Challenge(challenge []byte) (bool, []byte, error) {
	done, message, err := s.Session.Challenge(challenge)
	return done, message, loginError(err)
}

func loginError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", errLoginFailed, err)
}
