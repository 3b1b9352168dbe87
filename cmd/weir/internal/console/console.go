// Package console implements the command that serves the web console.
package console

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/console"
	"github.com/weirstream/weir/internal/httpapi/login"
)

// Address is the default address of the console.
const Address = "127.0.0.1:8080"

// Command returns weir console.
func Command(c *cli.CLI) *cobra.Command {
	var cfg console.Config
	var level string
	var needLogin bool
	cmd := &cobra.Command{
		Use: "console", Short: "Serve the web console for any Kafka cluster", Args: cli.Args(cobra.NoArgs),
		Long: "Serves the web console: the flow of data, topics, records, groups, streams applications, and the services whose\n" +
			"URLs are given. Without --login, anyone who can connect has the console's own permissions in Kafka, so by\n" +
			"default it listens only on the loopback interface.",
		Example: "  weir console\n  weir console -b kafka:9092 --connect http://connect:8083 --registry http://registry:8081 --read-only\n" +
			"  weir console --listen https://0.0.0.0:8080 --host console.example.com --login --command-config console.properties",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if cfg.Listen == "" {
				return cli.Usagef("--listen is empty; want host:port")
			}
			if cfg.Properties, err = c.Properties(); err != nil {
				return err
			}
			if needLogin {
				cfg.Properties[login.Key] = "true"
			}
			if cfg.Logger, err = c.Logger(level); err != nil {
				return err
			}
			s, err := console.New(cmd.Context(), cfg)
			if err != nil {
				return err
			}
			return run(cmd.Context(), c, s)
		},
	}
	cmd.Flags().StringVar(&cfg.Listen, "listen", Address, "host:port or https://host:port of the console")
	cmd.Flags().StringVar(&cfg.Connect.URL, "connect", "", "URL of a Connect worker, to show its connectors")
	cmd.Flags().StringVar(&cfg.Delay.URL, "delay", "", "URL of a delay service, to show its pending records")
	cmd.Flags().StringVar(&cfg.DeadLetters.URL, "dlq", "", "URL of a dead-letter service, to show its dead letters")
	cmd.Flags().BoolVar(&cfg.ReadOnly, "read-only", false, "reject all changes, and hide their buttons")
	cmd.Flags().StringVar(&level, "log-level", "info", "debug, info, warn or error")
	AppHostsFlag(cmd, &cfg.AppHosts)
	cli.HostsFlag(cmd, &cfg.Hosts)
	cli.LoginFlag(cmd, &needLogin)
	c.BrokersFlag(cmd)
	c.RegistryFlag(cmd)
	return cmd
}

// AppHostsFlag adds --app-host to a command that serves the console.
func AppHostsFlag(cmd *cobra.Command, hosts *[]string) {
	cmd.Flags().StringSliceVar(hosts, "app-host", nil, "host or host:port of a streams application whose stores the console may query")
}

// run runs a console, and prints its URL once applications can report to it.
func run(ctx context.Context, c *cli.CLI, s *console.Server) error {
	return cli.RunAndAnnounce(ctx, s, func() { c.Noticef("console: %s\n", s.URL()) })
}

// Embedded creates a console that runs in a broker's process, and shows the other services of that process.
func Embedded(c *cli.CLI, e cli.Embedding) (cli.Service, error) {
	service := func(s cli.Service) console.Service { return console.Service{Handler: s.Handler, URL: s.URL} }
	s, err := console.New(context.Background(), console.Config{
		Properties: e.Properties, Listen: e.Listen, Hosts: e.Hosts, AppHosts: e.AppHosts, ReadOnly: e.ReadOnly, Logger: e.Log,
		Connect: service(e.Services.Connect), Registry: service(e.Services.Registry),
		Delay: service(e.Services.Delay), DeadLetters: service(e.Services.DeadLetters),
	})
	if err != nil {
		return cli.Service{}, err
	}
	return cli.Service{
		Run: func(ctx context.Context) error { return run(ctx, c, s) }, Handler: s.Handler(), URL: s.URL(), Ready: s.Ready(),
	}, nil
}
