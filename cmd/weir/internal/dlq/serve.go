package dlq

import (
	"context"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/deadletter"
)

func serve(d *letters) *cobra.Command {
	var level, listen string
	var hosts []string
	cmd := &cobra.Command{
		Use: "serve [TOPIC...]", Short: "Serve the page and the API of dead letters",
		Long:    "Serves a page in the browser, the API behind it and metrics. Whoever reaches it can read and\nchange letters, so it listens on this machine alone by default.",
		Example: "  weir dlq serve\n  weir dlq serve --listen 0.0.0.0:8085 --host letters.example.com",
		RunE: func(cmd *cobra.Command, topics []string) error {
			properties, err := d.cli.Properties()
			if err != nil {
				return err
			}
			log, err := d.cli.Logger(level)
			if err != nil {
				return err
			}
			s, err := deadletter.New(cmd.Context(), deadletter.Config{Properties: properties, Topics: topics, Listen: listen, Hosts: hosts, Log: log})
			if err != nil {
				return err
			}
			d.cli.Say("dead letters: %s\n", s.URL())
			return s.Run(cmd.Context())
		},
	}
	cmd.Flags().StringVar(&listen, "listen", Address, "host:port of the page")
	cli.HostsFlag(cmd, &hosts)
	cmd.Flags().StringVar(&level, "log-level", "warn", "debug, info, warn or error")
	return cmd
}

// Address is where the page is by default.
const Address = "127.0.0.1:8085"

// Companion serves the dead letters beside a broker.
func Companion(c *cli.CLI, broker string, hosts []string, log *slog.Logger) (func(context.Context) error, error) {
	s, err := deadletter.New(context.Background(), deadletter.Config{
		Properties: map[string]string{"bootstrap.servers": broker}, Listen: Address, Hosts: hosts, Log: log,
	})
	if err != nil {
		return nil, err
	}
	c.Say("dead letters: %s, or %s dlq groups\n", s.URL(), os.Args[0])
	return s.Run, nil
}
