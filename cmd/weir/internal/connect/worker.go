package connect

import (
	"context"
	"fmt"
	"maps"
	"os"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/connect"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/httpapi/login"
)

func connectWorker(c *commands) *cobra.Command {
	var level string
	cmd := &cobra.Command{
		Use: "worker [FILE]", Short: "Run a distributed worker", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: "Runs a worker with a properties file in the format of Kafka Connect's distributed mode.\n" +
			"Without a file its REST API is at 127.0.0.1:8083. --brokers and --command-config override\n" +
			"the file; WEIR_BROKERS and WEIR_COMMAND_CONFIG are used if it has no bootstrap.servers.",
		RunE: func(cmd *cobra.Command, files []string) error {
			own := map[string]string{}
			if len(files) > 0 {
				if err := cli.LoadProperties(own, "worker properties", files[0]); err != nil {
					return err
				}
			}
			properties, err := c.PropertiesWith(own)
			if err != nil {
				return err
			}
			delete(properties, "group.id") // the group.id in client properties is meant for consumers
			if group, ok := own["group.id"]; ok {
				properties["group.id"] = group
			}
			return c.runWorker(cmd.Context(), level, connect.Config{Properties: properties}, func(url string) {
				c.Noticef("the worker is listening on %s\n  %s connect plugins --url %s\n", url, os.Args[0], url)
			})
		},
	}
	cmd.Flags().StringVar(&level, "log-level", "info", "debug, info, warn or error")
	cli.HostsFlag(cmd, &c.hosts)
	cli.LoginFlag(cmd, &c.login)
	c.BrokersFlag(cmd)
	return cmd
}

func connectRun(c *commands) *cobra.Command {
	var level, listen string
	cmd := &cobra.Command{
		Use: "run FILE...", Short: "Run connectors in standalone mode", Args: cli.Args(cobra.MinimumNArgs(1)),
		Long: "Runs the connectors of the given files, and no others, until it is stopped. Their offsets are stored in\n" +
			"topics named after the first connector, so they resume after a restart.",
		Example: "  weir connect run orders.json\n  weir connect run orders.json copy.json --listen 127.0.0.1:8083",
		RunE: func(cmd *cobra.Command, files []string) error {
			connectors, first := map[string]map[string]string{}, ""
			for _, file := range files {
				f, err := c.readConnector(file)
				if err != nil {
					return err
				}
				if connectors[f.Name] != nil {
					return fmt.Errorf("%s: another file also defines connector %s", file, f.Name)
				}
				connectors[f.Name] = f.Values
				if first == "" {
					first = f.Name
				}
			}
			group := "connect-run-" + first
			properties, err := c.Properties()
			if err != nil {
				return err
			}
			maps.Copy(properties, map[string]string{
				"group.id": group, "listeners": "",
				"config.storage.topic": group + "-configs", "offset.storage.topic": group + "-offsets", "status.storage.topic": group + "-status",
				"offset.storage.partitions": "1", "status.storage.partitions": "1",
			})
			if listen != "" {
				properties["listeners"] = listenerURL(listen)
			}
			return c.runWorker(cmd.Context(), level, connect.Config{Properties: properties, Connectors: connectors}, func(string) {})
		},
	}
	cmd.Flags().StringVar(&level, "log-level", "info", "debug, info, warn or error")
	cli.HostsFlag(cmd, &c.hosts)
	cli.LoginFlag(cmd, &c.login)
	cmd.Flags().StringVar(&listen, "listen", "", "host:port or https://host:port of the REST API; empty disables it")
	c.BrokersFlag(cmd)
	return cmd
}

// runWorker runs a worker until ctx is done.
func (c *commands) runWorker(ctx context.Context, level string, cfg connect.Config, ready func(url string)) error {
	log, err := c.Logger(level)
	if err != nil {
		return err
	}
	cfg.Logger, cfg.Version, cfg.Plugins = log, cli.Version(), ExtraConnectors()
	AddHosts(cfg.Properties, c.hosts)
	if c.login {
		cfg.Properties[login.Key] = "true"
	}
	w, err := connect.New(cfg) //nolint:contextcheck // it listens until Run ends
	if err != nil {
		return err
	}
	if os.Getenv("GOGC") == "" { // records are short-lived: halve the number of collections, at the cost of some memory under load
		debug.SetGCPercent(200)
	}
	if w.URL() != "" {
		ready(w.URL())
	}
	return w.Run(ctx)
}

// listenerURL returns the value of listeners for an address, which may lack the scheme.
func listenerURL(listen string) string {
	if strings.Contains(listen, "://") {
		return listen
	}
	return "http://" + listen
}

// AddHosts adds the values of --host to the properties of a worker.
func AddHosts(properties map[string]string, hosts []string) {
	if len(hosts) > 0 {
		properties["rest.hosts"] = strings.Join(append(config.SplitList(properties["rest.hosts"]), hosts...), ",")
	}
}

// Embedded creates a worker that runs in a broker's process. An empty listen disables its REST API.
func Embedded(c *cli.CLI, s cli.Embedding) (cli.Service, error) {
	properties := maps.Clone(s.Properties)
	delete(properties, "ssl.truststore.type") // the broker sets it, and the worker would warn that it has no effect
	AddHosts(properties, s.Hosts)
	if properties["listeners"] = ""; s.Listen != "" {
		properties["listeners"] = listenerURL(s.Listen)
	}
	w, err := connect.New(connect.Config{Properties: properties, Plugins: ExtraConnectors(), Logger: s.Log, Version: cli.Version()})
	if err != nil {
		return cli.Service{}, err
	}
	if s.Listen != "" {
		c.Noticef("connectors: %s, or %s connect create FILE\n", w.URL(), os.Args[0])
	}
	return cli.Service{Run: w.Run, Handler: w.Handler(), URL: w.URL()}, nil
}
