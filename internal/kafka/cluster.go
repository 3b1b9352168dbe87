// Package kafka is a Kafka as Weir's own programs see it: how to reach one, and what
// they do there beside plain producing and consuming. Records are those of franz-go.
package kafka

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Cluster says how a Kafka is reached. Each client that a program makes is made of one.
type Cluster struct {
	Brokers  []string
	ClientID string
	Logger   *slog.Logger
	Options  []kgo.Opt // TLS, SASL and what else all clients share
}

// Client makes a client, which connects at its first request. ctx carries values and
// ends the client.
func (c Cluster) Client(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	all, err := c.all(ctx, opts)
	if err != nil {
		return nil, err
	}
	cl, err := kgo.NewClient(all...)
	if err != nil {
		return nil, fmt.Errorf("kafka client: %w", err)
	}
	return cl, nil
}

// Session makes a client that is a member of a group and sends in transactions, which
// hold the offsets of the group too.
func (c Cluster) Session(ctx context.Context, opts ...kgo.Opt) (*kgo.GroupTransactSession, error) {
	all, err := c.all(ctx, opts)
	if err != nil {
		return nil, err
	}
	s, err := kgo.NewGroupTransactSession(all...)
	if err != nil {
		return nil, fmt.Errorf("kafka client: %w", err)
	}
	return s, nil
}

func (c Cluster) all(ctx context.Context, opts []kgo.Opt) ([]kgo.Opt, error) {
	if len(c.Brokers) == 0 {
		return nil, errors.New("no broker is named; set bootstrap.servers")
	}
	seeds := make([]string, len(c.Brokers))
	for i, broker := range c.Brokers {
		seeds[i] = hostPort(broker)
	}
	all := []kgo.Opt{kgo.WithContext(ctx), kgo.SeedBrokers(seeds...), kgo.ClientID(c.ClientID)}
	if c.Logger != nil {
		all = append(all, kgo.WithLogger(newLogger(ctx, c.Logger)))
	}
	return append(append(all, opts...), c.Options...), nil
}

// hostPort drops the name of a listener, as in PLAINTEXT://host:9092, which Java's clients accept and ignore.
func hostPort(broker string) string {
	if _, address, ok := strings.Cut(broker, "://"); ok {
		broker = address
	}
	return strings.TrimSpace(broker)
}

// FromProperties returns the cluster that Kafka's client properties describe:
// bootstrap.servers, client.id, security.protocol, sasl.* and ssl.*. Other properties are
// the business of others. read reads the files that they name.
func FromProperties(properties map[string]string, read func(name string) ([]byte, error)) (Cluster, error) {
	p := props{properties, read}
	c := Cluster{ClientID: p.get("client.id")}
	for broker := range strings.SplitSeq(p.get("bootstrap.servers"), ",") {
		if broker = strings.TrimSpace(broker); broker != "" {
			c.Brokers = append(c.Brokers, hostPort(broker))
		}
	}
	protocol := strings.ToUpper(p.get("security.protocol"))
	switch protocol {
	case "", "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL":
	default:
		return c, fmt.Errorf("security.protocol=%s: want one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL", protocol)
	}
	if strings.HasSuffix(protocol, "SSL") {
		t, err := p.tls()
		if err != nil {
			return c, err
		}
		c.Options = append(c.Options, kgo.DialTLSConfig(t))
	}
	if strings.HasPrefix(protocol, "SASL") {
		m, err := p.sasl()
		if err != nil {
			return c, err
		}
		c.Options = append(c.Options, kgo.SASL(m))
	}
	return c, nil
}

// props are Kafka's client properties.
type props struct {
	values map[string]string
	read   func(name string) ([]byte, error)
}

func (p props) get(name string) string { return strings.TrimSpace(p.values[name]) }
