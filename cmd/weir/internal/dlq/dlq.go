// Package dlq has the commands for dead letters. They ask the API of package deadletter, in this process or
// at a server.
package dlq

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// Command returns weir dlq. All of its commands speak to brokers, unless their --url is given.
func Command(c *cli.CLI) *cobra.Command {
	d := &letters{cli: c}
	ask := []*cobra.Command{
		topics(d), list(d), show(d), search(d), groups(d), edit(d), replay(d), resolve(d), purge(d), export(d), watch(d),
	}
	for _, cmd := range ask {
		cmd.Flags().StringVar(&d.url, "url", "", "ask the weir dlq serve at this address, instead of the brokers")
	}
	ask = append(ask, serve(d))
	c.BrokersFlag(ask...)
	return cli.Group("dlq", "Find dead letters, mend them and send them again", ask...)
}

// exactly wants a number of arguments.
func exactly(n int, what string) cobra.PositionalArgs {
	return func(_ *cobra.Command, given []string) error {
		if len(given) != n {
			return cli.Usagef("want %s, got %d arguments", what, len(given))
		}
		return nil
	}
}

// oneOf refuses flags that say different things.
func oneOf(cmd *cobra.Command, flags ...string) error {
	var given []string
	for _, name := range flags {
		if cmd.Flags().Changed(name) {
			given = append(given, "--"+name)
		}
	}
	if len(given) > 1 {
		return cli.Usagef("%s: give one of them", strings.Join(given, " and "))
	}
	return nil
}
