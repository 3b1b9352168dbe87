package cluster

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/cmd/weir/internal/localcluster"
)

func clusterStart(c *cli.CLI) *cobra.Command {
	var port int
	cmd := &cobra.Command{
		Use: "start NODES DIR", Short: "Run a cluster on this machine, to try things", Args: cli.Args(cobra.ExactArgs(2)),
		Long: "Runs each node as a process of its own, with a properties file and its data below DIR. Kill one and\n" +
			"start it again, and see what happens. The cluster stops with this command, and is there again the next time.",
		RunE: func(cmd *cobra.Command, args []string) error {
			n, err := strconv.Atoi(args[0])
			if err != nil || n < 1 || n > 9 {
				return cli.Usagef("start %s: want 1 to 9 nodes", args[0])
			}
			return localcluster.Run(cmd.Context(), n, args[1], port, c.Say)
		},
	}
	cmd.Flags().IntVar(&port, "port", 9092, "port of the first node; the others take those behind it")
	return cmd
}
