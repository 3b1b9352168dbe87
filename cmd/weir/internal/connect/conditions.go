package connect

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/kafka/condition"
)

// summarizeConditions returns a few words for a table's cell, or "".
func summarizeConditions(sorted []condition.Condition) string {
	switch {
	case len(sorted) == 0:
		return ""
	case sorted[0].Severity == condition.DataDiffers:
		return "data differs; see below"
	default:
		return "has advice; see below"
	}
}

// appendConditions prints the conditions of connectors below their table. In JSON, the statuses have them.
func (c *commands) appendConditions(all ...connectorStatus) error {
	var lines []string
	for _, s := range all {
		for n, x := range s.Conditions {
			lines = append(lines, "", fmt.Sprintf("%s: %s (%s): %s", s.Name, strings.ReplaceAll(x.Severity, "_", " "), x.Code, x.Text))
			if rest := s.Conditions[n+1:]; x.Remedy != "" && (len(rest) == 0 || rest[0].Remedy != x.Remedy) {
				lines = append(lines, "  "+x.Remedy)
			}
		}
	}
	if c.JSON() {
		return nil
	}
	return c.PrintLines(lines)
}

func connectDismiss(c *commands) *cobra.Command {
	var table string
	cmd := &cobra.Command{
		Use: "dismiss NAME CODE", Short: "Remove conditions of a connector that you have dealt with", Args: cli.Args(cobra.ExactArgs(2)),
		Long: "Removes the conditions with a code, for a cause whose end the connector cannot see, such as a copy that you have rebuilt.\n" +
			"The tasks restart, and raise again what still applies. weir connect show lists the conditions.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[1] == "" {
				return cli.Usagef("the code is empty")
			}
			var dismissed []condition.Condition
			query := url.Values{"code": {args[1]}, "table": {table}}
			if err := c.call(cmd.Context(), http.MethodDelete, connectorPath(args[0], "/conditions?"+query.Encode()), nil, &dismissed); err != nil {
				return err
			}
			rows := [][]string{}
			for _, x := range dismissed {
				rows = append(rows, []string{x.Code, x.Table, x.Column})
			}
			return c.Print(dismissed, []string{"DISMISSED", "TABLE", "COLUMN"}, rows)
		},
	}
	cmd.Flags().StringVar(&table, "table", "", "only those of this table, collection, index or topic")
	return cmd
}
