package main

import (
	"context"
	"log/slog"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/cmd/weir/internal/console"
	"github.com/weirstream/weir/cmd/weir/internal/delay"
	"github.com/weirstream/weir/cmd/weir/internal/dlq"
	"github.com/weirstream/weir/cmd/weir/internal/mirror"
	"github.com/weirstream/weir/cmd/weir/internal/registry"
)

type serverFlags struct {
	file, data, listen, admin, logLevel string
	clusterKey, commandConfig           string
	secure                              bool
	join                                []string
	hosts, appHosts                     []string
	set                                 []string
	connect                             bool
	dlq                                 bool
	delay, mirror                       bool
	registry                            bool
	console, consoleReadOnly            bool
	registryListen, consoleListen       string
	connectListen, dlqListen            string
	delayListen, mirrorListen           string
	changed                             func(flag string) bool
}

// serverCommand returns weir server.
func serverCommand(c *cli.CLI) *cobra.Command {
	var f serverFlags
	cmd := &cobra.Command{
		Use: "server", Short: "Run a broker", Args: cli.Args(cobra.NoArgs),
		Long: "Runs one node, broker and controller in one process. Without any flag it listens on\n" +
			"127.0.0.1:9092 and keeps its data in the user's data directory. Flags override WEIR_ and\n" +
			"KAFKA_ environment variables, which override the file, which overrides the defaults of the\ncontainer image.",
		Example: "  weir server\n  weir server --secure\n  weir server --config server.properties\n" +
			"  weir server --data ./data --listen 127.0.0.1:19092 --set num.partitions=3\n  weir server --join 10.0.0.1:9092 --listen 10.0.0.2:9092",
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.changed = cmd.Flags().Changed
			return serve(cmd.Context(), c, &f)
		},
	}
	cmd.Flags().StringVarP(&f.file, "config", "c", "", "a properties file, like Kafka's server.properties")
	cmd.Flags().StringVarP(&f.data, "data", "d", "", "data directory; log.dirs")
	cmd.Flags().StringVarP(&f.listen, "listen", "l", "", "host:port for clients; listeners")
	cmd.Flags().StringSliceVar(&f.join, "join", nil, "host:port of a node of the cluster to join; controller.quorum.bootstrap.servers")
	cmd.Flags().BoolVar(&f.secure, "secure", false, "require TLS, a login and ACLs; the first start creates a CA and an admin user")
	cmd.Flags().StringVar(&f.clusterKey, "cluster-key", "", "a copy of "+keyFile+" from the first broker, to join a --secure cluster")
	cmd.Flags().StringVar(&f.admin, "admin", "", "host:port of /metrics, /healthz and /readyz, empty for none; weir.admin.listener")
	cmd.Flags().StringArrayVar(&f.set, "set", nil, "key=value of any broker key, repeatable")
	cmd.Flags().BoolVar(&f.connect, "connect", false, "also run a Connect worker, with its REST API at 127.0.0.1:8083")
	cmd.Flags().StringVar(&f.connectListen, "connect-listen", "", "run the Connect worker with its REST API at this host:port instead")
	cmd.Flags().BoolVar(&f.dlq, "dlq", false, "also serve the dead-letter web UI, at "+dlq.Address)
	cmd.Flags().StringVar(&f.dlqListen, "dlq-listen", "", "serve the dead-letter web UI at this host:port instead")
	cmd.Flags().BoolVar(&f.delay, "delay", false,
		"also run the delay service for topics such as delay-5min, with its REST API at "+delay.Address)
	cmd.Flags().StringVar(&f.delayListen, "delay-listen", "", "run the delay service with its REST API at this host:port instead")
	cmd.Flags().BoolVar(&f.mirror, "mirror", false, "also run the mirrors of the cluster, with their metrics at "+mirror.Address)
	cmd.Flags().StringVar(&f.mirrorListen, "mirror-listen", "", "run the mirrors with their metrics at this host:port instead")
	cmd.Flags().BoolVar(&f.registry, "registry", false, "also run a schema registry, at "+registry.Address)
	cmd.Flags().StringVar(&f.registryListen, "registry-listen", "", "run the schema registry at this host:port instead")
	cmd.Flags().BoolVar(&f.console, "console", false, "also serve the web console, at "+console.Address)
	cmd.Flags().StringVar(&f.consoleListen, "console-listen", "", "serve the web console at this host:port instead")
	cmd.Flags().BoolVar(&f.consoleReadOnly, "console-read-only", false, "serve the web console, and let it reject all changes")
	console.AppHostsFlag(cmd, &f.appHosts)
	cmd.Flags().StringSliceVar(&f.hosts, "host", nil,
		"additional host name, for the certificate of --secure and the APIs of --connect, --dlq, --delay, --registry and --console")
	cmd.Flags().StringVar(&f.commandConfig, "command-config", "",
		"client properties for --connect, --dlq, --delay, --mirror, --registry and --console; by default they connect as the broker")
	cmd.Flags().StringVar(&f.logLevel, "log-level", "info", "debug, info, warn or error")
	return cmd
}

// serve runs a node until ctx is done.
func serve(ctx context.Context, c *cli.CLI, f *serverFlags) error {
	logger, err := c.Logger(f.logLevel)
	if err != nil {
		return err
	}
	cfg, warnings, err := f.config(os.Environ())
	if err != nil {
		return err
	}
	for _, w := range warnings {
		logger.Warn("configuration", slog.String("warning", w))
	}
	security, err := f.applySecurity(cfg.Properties)
	if err != nil {
		return err
	}
	cfg.Logger, f.secure = logger, security != nil
	node, err := broker.New(cfg)
	if err != nil {
		return err
	}
	defer addProcessors(os.Getenv("GOMAXPROCS"))()
	done := make(chan struct{})
	defer func() { <-done }()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		defer close(done)
		select {
		case <-node.Ready():
			if security == nil {
				welcome(c, node, cfg.Properties["log.dirs"])
				return
			}
			security.welcome(c, node)
			security.checkAdmin(ctx, node, logger)
		case <-ctx.Done():
		}
	}()
	if f.addresses() == (addresses{}) {
		return node.Run(ctx)
	}
	return runWithServices(ctx, node, func(ctx context.Context, group *errgroup.Group) error {
		properties, err := f.serviceProperties(node, cfg.Properties, logger)
		if err == nil {
			_, err = f.addresses().start(ctx, c, group, cli.Embedding{
				Properties: properties, Hosts: f.hosts, AppHosts: f.appHosts, ReadOnly: f.consoleReadOnly, Log: logger,
			})
		}
		return err
	})
}
