package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/config/textfile"
	"github.com/weirstream/weir/internal/kafka"
)

const (
	defaultBroker = "127.0.0.1:9092"
	bootstrapKey  = "bootstrap.servers"
	registryKey   = "schema.registry.url"
)

// BrokersFlag adds --brokers and --command-config to commands that connect to a cluster.
func (c *CLI) BrokersFlag(cmds ...*cobra.Command) {
	for _, cmd := range cmds {
		cmd.Flags().StringSliceVarP(&c.brokers, "brokers", "b", []string{defaultBroker},
			"host:port of the bootstrap brokers; or set "+config.EnvBrokers)
	}
	c.ClientConfigFlag(cmds...)
}

// ClientConfigFlag adds only --command-config, for commands that have their own flag for the broker.
func (c *CLI) ClientConfigFlag(cmds ...*cobra.Command) {
	for _, cmd := range cmds {
		cmd.Flags().StringVar(&c.commandConfig, "command-config", "",
			"Kafka client properties file, for TLS and SASL: security.protocol, sasl.*, ssl.*; or set "+config.EnvCommandConfig)
	}
	c.clientCommands = append(c.clientCommands, cmds...)
}

// RegistryFlag adds --registry to commands that show or write records. [CLI.Properties] has its value as schema.registry.url.
func (c *CLI) RegistryFlag(cmds ...*cobra.Command) {
	for _, cmd := range cmds {
		cmd.Flags().StringVar(&c.registry, "registry", "",
			"URL of a schema registry, to treat Avro, Protobuf and JSON Schema records as JSON; or set "+config.EnvRegistry)
	}
	c.usesRegistry = append(c.usesRegistry, cmds...)
}

// addRegistry sets schema.registry.url for a command that has --registry. The precedence is that of the brokers.
func (c *CLI) addRegistry(properties map[string]string) {
	i := slices.IndexFunc(c.usesRegistry, func(cmd *cobra.Command) bool { return cmd.CalledAs() != "" })
	switch fromEnv := os.Getenv(config.EnvRegistry); {
	case i < 0:
	case c.usesRegistry[i].Flags().Changed("registry"):
		properties[registryKey] = c.registry
	case fromEnv != "" && (properties[registryKey] == "" || !c.flagSet("command-config")):
		properties[registryKey] = fromEnv
	}
}

// DefaultBroker returns the address for a command that takes a single broker and was given none.
func DefaultBroker() string {
	return append(config.SplitList(os.Getenv(config.EnvBrokers)), defaultBroker)[0]
}

// Properties returns the properties for the clients of a command.
func (c *CLI) Properties() (map[string]string, error) { return c.PropertiesWith(nil) }

// PropertiesWith is [CLI.Properties] for a command that has its own properties file. From highest to lowest, the
// precedence is --brokers, --command-config, own, WEIR_BROKERS, WEIR_COMMAND_CONFIG. If own names brokers, the
// environment is not used, because its credentials may belong to another cluster.
func (c *CLI) PropertiesWith(own map[string]string) (map[string]string, error) {
	properties := map[string]string{}
	if own[bootstrapKey] == "" {
		if !c.flagSet("command-config") {
			if err := LoadProperties(properties, config.EnvCommandConfig, os.Getenv(config.EnvCommandConfig)); err != nil {
				return nil, err
			}
		}
		if brokers := config.SplitList(os.Getenv(config.EnvBrokers)); len(brokers) > 0 {
			properties[bootstrapKey] = strings.Join(brokers, ",")
		}
	}
	maps.Copy(properties, own)
	if err := LoadProperties(properties, "--command-config", c.commandConfig); err != nil {
		return nil, err
	}
	if c.flagSet("brokers") || properties[bootstrapKey] == "" {
		properties[bootstrapKey] = strings.Join(c.brokers, ",")
	}
	c.addRegistry(properties)
	return properties, nil
}

// flagSet reports whether a flag of [CLI.BrokersFlag] is on the command line.
func (c *CLI) flagSet(flag string) bool {
	return slices.ContainsFunc(c.clientCommands, func(cmd *cobra.Command) bool { return cmd.Flags().Changed(flag) })
}

// LoadProperties adds the properties of a file, if one is named. origin is the flag or variable that names it.
func LoadProperties(into map[string]string, origin, file string) error {
	if file == "" {
		return nil
	}
	text, err := os.ReadFile(filepath.Clean(file)) //nolint:gosec // the user names the file
	if err != nil {
		return fmt.Errorf("%s: %w", origin, err)
	}
	values, err := textfile.Properties(file, text)
	maps.Copy(into, values)
	return err
}

// Cluster returns the cluster that a command connects to. It reads the files once, because a pipe is empty the second time.
func (c *CLI) Cluster() (kafka.Cluster, error) {
	if c.cluster != nil {
		return *c.cluster, nil
	}
	properties, err := c.Properties()
	if err != nil {
		return kafka.Cluster{}, err
	}
	c.warnOfMisspelledKeys(properties)
	cluster, err := kafka.FromProperties(properties, os.ReadFile)
	if err != nil {
		if c.commandConfig == "" && os.Getenv(config.EnvCommandConfig) != "" {
			return cluster, fmt.Errorf("%s: %w", config.EnvCommandConfig, err)
		}
		return cluster, fmt.Errorf("--command-config: %w", err)
	}
	cluster.ClientID = cmp.Or(cluster.ClientID, "weir")
	if len(cluster.Brokers) == 0 {
		return cluster, Usagef("--brokers: want host:port")
	}
	c.cluster, c.clusterProperties = &cluster, properties
	return cluster, nil
}

// warnOfMisspelledKeys looks for the keys without which a connection fails. Others are ignored, since the file may be a Java client's.
func (c *CLI) warnOfMisspelledKeys(properties map[string]string) {
	known := strings.Fields(bootstrapKey + " " + registryKey + ` security.protocol sasl.mechanism sasl.jaas.config sasl.username sasl.password
		ssl.truststore.location ssl.truststore.password ssl.keystore.location ssl.keystore.password ssl.key.password`)
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		c.WarnOfTypo("client property", key, config.DidYouMean(key, known))
	}
}

// ClusterProperties returns the properties from which [CLI.Cluster] was made.
func (c *CLI) ClusterProperties() (map[string]string, error) {
	_, err := c.Cluster()
	return c.clusterProperties, err
}

// ConnectTimeout is how long a command tries to connect to a broker before it gives up.
const ConnectTimeout = 10 * time.Second

// Client connects to the brokers of --brokers, and fails if none responds within ConnectTimeout. The caller must close
// the client.
func (c *CLI) Client(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	cluster, err := c.Cluster()
	if err != nil {
		return nil, err
	}
	client, err := cluster.Client(context.WithoutCancel(ctx), append([]kgo.Opt{
		kgo.RequestRetries(3), kgo.RetryTimeout(ConnectTimeout),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
	}, opts...)...)
	if err != nil {
		return nil, usageError{err}
	}
	connectCtx, cancel := context.WithTimeout(ctx, ConnectTimeout)
	defer cancel()
	if err := connect(connectCtx, client, cluster.Brokers); err != nil {
		client.Close()
		at := strings.Join(cluster.Brokers, ",")
		if !c.flagSet("brokers") && slices.Equal(cluster.Brokers, config.SplitList(os.Getenv(config.EnvBrokers))) {
			at += " (from " + config.EnvBrokers + ")"
		}
		return nil, connectError(at, c.clusterProperties["security.protocol"], err)
	}
	return client, nil
}

// Admin connects an admin client and runs f with it.
func (c *CLI) Admin(cmd *cobra.Command, f func(*kadm.Client) error) error {
	return c.WithClient(cmd, func(client *kgo.Client) error { return f(kadm.NewClient(client)) })
}

// WithClient runs f with a client, and closes it.
func (c *CLI) WithClient(cmd *cobra.Command, f func(*kgo.Client) error) error {
	client, err := c.Client(cmd.Context())
	if err != nil {
		return err
	}
	defer client.Close()
	return f(client)
}

// Ping returns an error if no broker responds within ConnectTimeout.
func (c *CLI) Ping(ctx context.Context) error {
	client, err := c.Client(ctx)
	if err == nil {
		client.Close()
	}
	return err
}
