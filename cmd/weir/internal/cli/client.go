package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/kafka"
)

// BrokersFlag adds --brokers and --command-config to a command that speaks to a cluster.
func (c *CLI) BrokersFlag(cmds ...*cobra.Command) {
	for _, cmd := range cmds {
		cmd.Flags().StringSliceVarP(&c.brokers, "brokers", "b", []string{"127.0.0.1:9092"}, "host:port of brokers to start from")
		cmd.Flags().StringVar(&c.reach, "command-config", "", "a file with Kafka's client properties, for TLS and logins: security.protocol, sasl.*, ssl.*")
	}
	c.callers = append(c.callers, cmds...)
}

// Properties are those of the clients of a command. --brokers wins over the bootstrap.servers of
// the file.
func (c *CLI) Properties() (map[string]string, error) {
	properties := map[string]string{}
	if c.reach != "" {
		text, err := os.ReadFile(c.reach)
		if err != nil {
			return nil, fmt.Errorf("--command-config: %w", err)
		}
		layer, err := config.ParseFile(c.reach, text)
		if err != nil {
			return nil, err
		}
		properties = layer.Values
	}
	named := slices.ContainsFunc(c.callers, func(cmd *cobra.Command) bool { return cmd.Flags().Changed("brokers") })
	if named || properties["bootstrap.servers"] == "" {
		properties["bootstrap.servers"] = strings.Join(c.brokers, ",")
	}
	return properties, nil
}

// Cluster is the Kafka that a command speaks to.
func (c *CLI) Cluster() (kafka.Cluster, error) {
	properties, err := c.Properties()
	if err != nil {
		return kafka.Cluster{}, err
	}
	cluster, err := kafka.FromProperties(properties, os.ReadFile)
	if err != nil {
		return cluster, fmt.Errorf("--command-config: %w", err)
	}
	cluster.ClientID = cmp.Or(cluster.ClientID, "weir")
	if len(cluster.Brokers) == 0 {
		return cluster, Usagef("--brokers: want host:port")
	}
	return cluster, nil
}

// ReachTimeout is how long a command looks for a broker before it gives up.
const ReachTimeout = 10 * time.Second

// Client connects to the brokers of --brokers and fails soon when none answers; the
// caller closes it.
func (c *CLI) Client(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	cluster, err := c.Cluster()
	if err != nil {
		return nil, err
	}
	client, err := cluster.Client(context.WithoutCancel(ctx), append([]kgo.Opt{
		kgo.RequestRetries(3), kgo.RetryTimeout(ReachTimeout),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
	}, opts...)...)
	if err != nil {
		return nil, usageError{err}
	}
	limited, cancel := context.WithTimeout(ctx, ReachTimeout)
	defer cancel()
	if err := reach(limited, client, cluster.Brokers); err != nil {
		client.Close()
		return nil, fmt.Errorf("no broker answers at %s: %w; start one with: weir server, or name another with --brokers", strings.Join(cluster.Brokers, ","), err)
	}
	return client, nil
}

// Admin connects an admin client and runs f with it.
func (c *CLI) Admin(cmd *cobra.Command, f func(*kadm.Client) error) error {
	client, err := c.Client(cmd.Context())
	if err != nil {
		return err
	}
	defer client.Close()
	return f(kadm.NewClient(client))
}

// Existing returns the metadata of topics, or an error that names the first that is
// not there.
func Existing(ctx context.Context, adm *kadm.Client, topics []string) (kadm.TopicDetails, error) {
	found, err := adm.ListTopicsWithInternal(ctx, topics...)
	if err != nil {
		return nil, err
	}
	for _, name := range topics {
		t := found[name]
		if errors.Is(t.Err, kerr.UnknownTopicOrPartition) {
			return nil, fmt.Errorf("topic %s does not exist; create it with: weir topic create %s", name, name)
		}
		if t.Err != nil {
			return nil, fmt.Errorf("topic %s: %w", name, t.Err)
		}
	}
	return found, nil
}

// Reach fails soon when no broker answers.
func (c *CLI) Reach(ctx context.Context) error {
	client, err := c.Client(ctx)
	if err == nil {
		client.Close()
	}
	return err
}
