// Package alerts has the alert rules and the dashboard for those who run Weir.
package alerts

import (
	_ "embed" // the files
	"io"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

//go:embed rules.yml
var rules string

//go:embed dashboard.json
var dashboard string

// Command returns weir alerts.
func Command(c *cli.CLI) *cobra.Command {
	var board bool
	cmd := &cobra.Command{
		Use: "alerts", Short: "Print alert rules for Prometheus, or a dashboard for Grafana", Args: cli.Args(cobra.NoArgs),
		Example: "  weir alerts >weir.rules.yml\n  weir alerts --dashboard >weir.json",
		RunE: func(*cobra.Command, []string) error {
			text := rules
			if board {
				text = dashboard
			}
			_, err := io.WriteString(c.Out, text)
			return err
		},
	}
	cmd.Flags().BoolVar(&board, "dashboard", false, "print a dashboard for Grafana")
	return cmd
}
