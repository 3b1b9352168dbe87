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
	cl, err := kgo.NewClient(append(append(all, opts...), c.Options...)...)
	if err != nil {
		return nil, fmt.Errorf("kafka client: %w", err)
	}
	return cl, nil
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
