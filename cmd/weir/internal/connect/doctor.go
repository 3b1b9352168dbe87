package connect

import (
	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/connect"
)

func connectDoctor(c *commands) *cobra.Command {
	return &cobra.Command{
		Use: "doctor FILE", Short: "Explain a connector file and check its database", Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Shows for each key of a configuration whether it takes effect, perhaps under another name, and\n" +
			"checks the database connection and the user's privileges. It needs no worker and\nchanges nothing.",
		RunE: func(cmd *cobra.Command, files []string) error {
			f, err := c.readConnector(files[0])
			if err != nil {
				return err
			}
			found := connect.Examine(cmd.Context(), f.Values, ExtraConnectors()...)
			rows, errors := [][]string{}, 0
			for _, f := range found {
				rows = append(rows, []string{f.Verdict, f.Key, f.Text})
				if f.Verdict == connect.Wrong {
					errors++
				}
			}
			if err := c.Print(found, []string{"VERDICT", "KEY", "WHY"}, rows); err != nil {
				return err
			}
			return invalidFileError(files[0], errors)
		},
	}
}
