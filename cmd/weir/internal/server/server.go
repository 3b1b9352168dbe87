// Package server has the command that runs a broker.
package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/cmd/weir/internal/connect"
	"github.com/weirstream/weir/cmd/weir/internal/delay"
	"github.com/weirstream/weir/cmd/weir/internal/dlq"
	"github.com/weirstream/weir/internal/config"
)

type serverFlags struct {
	file, data, listen, admin, logLevel string
	join                                []string
	set                                 []string
	connect                             bool
	dlq                                 bool
	delay                               bool
	changed                             func(flag string) bool
}

// Command returns weir server.
func Command(c *cli.CLI) *cobra.Command {
	var f serverFlags
	cmd := &cobra.Command{
		Use: "server", Short: "Run a broker", Args: cli.Args(cobra.NoArgs),
		Long: "Runs one node, broker and controller in one process. Without any flag it listens on\n" +
			"127.0.0.1:9092 and keeps its data in the user's data directory. Flags win over WEIR_ and\n" +
			"KAFKA_ environment variables, which win over the file.",
		Example: "  weir server\n  weir server --config server.properties\n  weir server --data ./data --listen 127.0.0.1:19092 --set num.partitions=3\n  weir server --join 10.0.0.1:9092 --listen 10.0.0.2:9092",
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.changed = cmd.Flags().Changed
			return serve(cmd.Context(), c, &f)
		},
	}
	cmd.Flags().StringVarP(&f.file, "config", "c", "", "a properties file, as Kafka's server.properties")
	cmd.Flags().StringVarP(&f.data, "data", "d", "", "data directory; log.dirs")
	cmd.Flags().StringVarP(&f.listen, "listen", "l", "", "host:port for clients; listeners")
	cmd.Flags().StringSliceVar(&f.join, "join", nil, "host:port of a node of the cluster to join; controller.quorum.bootstrap.servers")
	cmd.Flags().StringVar(&f.admin, "admin", "", "host:port of /metrics, /healthz and /readyz, empty for none; weir.admin.listener")
	cmd.Flags().StringArrayVar(&f.set, "set", nil, "key=value of any broker key, repeatable")
	cmd.Flags().BoolVar(&f.connect, "connect", false, "run a connect worker in the broker too, with its REST API at 127.0.0.1:8083")
	cmd.Flags().BoolVar(&f.dlq, "dlq", false, "serve the page of dead letters in the broker too, at "+dlq.Address)
	cmd.Flags().BoolVar(&f.delay, "delay", false, "run the delay service in the broker too: it sends on what waits in topics such as delay-5min; its REST API is at "+delay.Address)
	cmd.Flags().StringVar(&f.logLevel, "log-level", "info", "debug, info, warn or error")
	return cmd
}

// serve runs a node until ctx ends.
func serve(ctx context.Context, c *cli.CLI, f *serverFlags) error {
	logger, err := c.Logger(f.logLevel)
	if err != nil {
		return err
	}
	properties, warnings, err := f.properties(os.Environ())
	if err != nil {
		return err
	}
	for _, w := range warnings {
		logger.Warn("configuration", slog.String("warning", w))
	}
	node, err := broker.New(broker.Config{Properties: properties, Logger: logger})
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
			welcome(c, node, properties["log.dirs"])
		case <-ctx.Done():
		}
	}()
	var companions []companion
	if f.connect {
		companions = append(companions, connect.Companion)
	}
	if f.dlq {
		companions = append(companions, dlq.Companion)
	}
	if f.delay {
		companions = append(companions, delay.Companion)
	}
	if len(companions) > 0 {
		return accompany(ctx, c, node, companions, logger)
	}
	return node.Run(ctx)
}

// welcome says where the node is and what to type next, under the name that this program was called by.
func welcome(c *cli.CLI, node *broker.Node, dir string) {
	addr := node.ClientAddr()
	c.Say("weir is ready on %s, data in %s\n", addr, dir)
	addr = nearby(addr)
	c.Say("  echo hello | %s produce greetings -b %s\n", os.Args[0], addr)
	c.Say("  %s consume greetings -b %s\n", os.Args[0], addr)
	c.Say("  kcat -b %s -L\n", addr)
}

// nearby is how clients on this machine reach an address: that of all interfaces is none to call.
func nearby(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if ip := net.ParseIP(host); err == nil && (host == "" || ip.IsUnspecified()) {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return addr
}

// properties lays flags over the environment over the file and fills in the
// data directory and the admin listener where nobody named them.
func (f *serverFlags) properties(environ []string) (map[string]string, []string, error) {
	keys, err := broker.Keys()
	if err != nil {
		return nil, nil, err
	}
	set, err := cli.KeyValues("--set", f.set)
	if err != nil {
		return nil, nil, err
	}
	flags := config.Layer{Origin: "flag", Values: map[string]string{}}
	for key, value := range set {
		flags.Values[key] = *value
	}
	if f.changed("data") {
		flags.Values["log.dirs"] = f.data
	}
	if f.changed("listen") {
		if _, _, err := net.SplitHostPort(f.listen); err != nil {
			return nil, nil, cli.Usagef("--listen %s: want host:port, such as 127.0.0.1:9093", f.listen)
		}
		flags.Values["listeners"] = "PLAINTEXT://" + f.listen
	}
	if f.changed("join") {
		flags.Values["controller.quorum.bootstrap.servers"] = strings.Join(f.join, ",")
	}
	if f.changed("admin") {
		flags.Values["weir.admin.listener"] = f.admin
	}
	layers := append([]config.Layer{flags}, keys.ParseEnv(environ)...)
	if f.file != "" {
		text, err := os.ReadFile(f.file)
		if err != nil {
			return nil, nil, fmt.Errorf("--config: %w; name a properties file that can be read", err)
		}
		layer, err := config.ParseFile(f.file, text)
		if err != nil {
			return nil, nil, err
		}
		layers = append(layers, layer)
	}
	resolved, warnings, err := keys.Resolve(layers...)
	if err != nil {
		return nil, nil, err
	}
	properties := map[string]string{}
	for name, v := range resolved {
		properties[name] = v.Text
	}
	return properties, warnings, fillIn(keys, properties)
}

// fillIn sets what a node needs and nobody named.
func fillIn(keys *config.Set, properties map[string]string) error {
	if _, ok := properties["weir.admin.listener"]; !ok {
		key, _ := keys.Key("weir.admin.listener")
		properties["weir.admin.listener"] = key.Default
	}
	if properties["log.dirs"] == "" {
		properties["log.dirs"] = properties["log.dir"]
	}
	if properties["log.dirs"] != "" {
		return nil
	}
	dir, err := dataDir()
	properties["log.dirs"] = dir
	return err
}

// dataDir is where data lies by default: the service's state directory under
// systemd, the first where a unit names several, the user's data directory
// elsewhere; never a temporary folder.
func dataDir() (string, error) {
	if dir, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":"); dir != "" {
		return dir, nil
	}
	if dir := os.Getenv("XDG_DATA_HOME"); dir != "" {
		return filepath.Join(dir, "weir"), nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", errors.New("no home directory to keep data in; name one with --data")
	}
	return filepath.Join(home, ".local", "share", "weir"), nil
}
