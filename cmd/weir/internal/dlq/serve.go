package dlq

import (
	"context"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/deadletter"
	"github.com/weirstream/weir/internal/httpapi/login"
)

func serve(c *apiClient) *cobra.Command {
	var level, listen string
	var hosts []string
	var needLogin bool
	cmd := &cobra.Command{
		Use: "serve [TOPIC...]", Short: "Serve the dead-letter web UI and API",
		Long: "Serves a web UI, its API and metrics. Without --login, anyone who can connect can read and change\n" +
			"dead letters, so by default it listens only on the loopback interface.",
		Example: "  weir dlq serve\n  weir dlq serve --listen 0.0.0.0:8085 --host letters.example.com",
		RunE: func(cmd *cobra.Command, topics []string) error {
			properties, err := c.cli.Properties()
			if err != nil {
				return err
			}
			if needLogin {
				properties[login.Key] = "true"
			}
			if strings.EqualFold(properties[login.Key], "true") && !cmd.Flags().Changed("log-level") {
				level = "info" // the level of the audit log
			}
			log, err := c.cli.Logger(level)
			if err != nil {
				return err
			}
			s, err := deadletter.New(cmd.Context(), deadletter.Config{Properties: properties, Topics: topics, Listen: listen, Hosts: hosts, Logger: log})
			if err != nil {
				return err
			}
			c.cli.Noticef("dead letters: %s\n", s.URL())
			return s.Run(cmd.Context())
		},
	}
	cmd.Flags().StringVar(&listen, "listen", Address, "host:port or https://host:port of the web UI and API")
	cli.HostsFlag(cmd, &hosts)
	cli.LoginFlag(cmd, &needLogin)
	cmd.Flags().StringVar(&level, "log-level", "warn", "debug, info, warn or error")
	return cmd
}

// Address is the default address of the web UI and API.
const Address = "127.0.0.1:8085"

// Embedded creates a dead-letter server that runs in a broker's process.
func Embedded(c *cli.CLI, e cli.Embedding) (cli.Service, error) {
	s, err := deadletter.New(context.Background(), deadletter.Config{Properties: e.Properties, Listen: e.Listen, Hosts: e.Hosts, Logger: e.Log})
	if err != nil {
		return cli.Service{}, err
	}
	c.Noticef("dead letters: %s, or %s dlq groups\n", s.URL(), os.Args[0])
	return cli.Service{Run: s.Run, Handler: s.Handler(), URL: s.URL()}, nil
}
