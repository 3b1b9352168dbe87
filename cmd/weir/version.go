package main

import (
	"runtime"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

func versionCommand(c *cli.CLI) *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version", Args: cli.Args(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			v := struct {
				Version string `json:"version"`
				Go      string `json:"go"`
			}{cli.Version(), runtime.Version()}
			return c.Print(v, []string{"VERSION", "GO"}, [][]string{{v.Version, v.Go}})
		},
	}
}
