// Package dlq implements the dead-letter commands. They call the API of package deadletter, in this process or on a
// server.
package dlq

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// Command returns weir dlq. Its commands connect to the brokers unless --url is given.
func Command(c *cli.CLI) *cobra.Command {
	d := &apiClient{cli: c, api: c.APIClient("dead-letter server")}
	var form cli.ReadableFlags
	cmds := []*cobra.Command{list(d), show(d), search(d), watch(d)}
	for _, cmd := range cmds {
		form.Add(cmd)
	}
	cmds = append(cmds, topics(d), groups(d), edit(d), replay(d), resolve(d), purge(d), export(d))
	for _, cmd := range cmds {
		cmd.Flags().StringVar(&d.url, "url", "", "URL of a weir dlq serve instance to use instead of the brokers")
		cmd.PreRunE = func(cmd *cobra.Command, _ []string) (err error) {
			if d.readable, err = form.Choose(c); err != nil {
				return err
			}
			return checkExclusive(cmd, "url", "registry") // a server has its own
		}
	}
	cmds = append(cmds, serve(d))
	c.BrokersFlag(cmds...)
	c.RegistryFlag(cmds...)
	return cli.Group("dlq", "Inspect, edit and replay dead letters", cmds...)
}

// exactArgs requires n arguments, which what describes.
func exactArgs(n int, what string) cobra.PositionalArgs {
	return func(_ *cobra.Command, given []string) error {
		if len(given) != n {
			return cli.Usagef("want %s, got %d arguments", what, len(given))
		}
		return nil
	}
}

// checkExclusive returns an error if more than one of flags is set.
func checkExclusive(cmd *cobra.Command, flags ...string) error {
	var given []string
	for _, name := range flags {
		if cmd.Flags().Changed(name) {
			given = append(given, "--"+name)
		}
	}
	if len(given) > 1 {
		return cli.Usagef("%s: use only one of them", strings.Join(given, " and "))
	}
	return nil
}
