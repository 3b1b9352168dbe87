package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/internal/rest"
)

// Run parses args, runs one of the commands and returns its exit code: 0 done, 1 something failed, 2 the command line is wrong.
func Run(ctx context.Context, args []string, s Streams, commands func(*CLI) []*cobra.Command) int {
	c := &CLI{Streams: s}
	root := Group("weir", "A Kafka-compatible broker and its tools in one binary", commands(c)...)
	root.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	root.SetHelpCommand(helpCommand())
	root.SilenceUsage, root.SilenceErrors = true, true
	root.Version = Version()
	root.SetArgs(args)
	root.SetIn(s.In)
	root.SetOut(s.Out)
	root.SetErr(s.Err)
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return usageError{err} })
	root.PersistentFlags().StringVarP(&c.Output, "output", "o", "text", "text for people or json for programs")
	root.PersistentPreRunE = func(*cobra.Command, []string) error {
		if c.Output != "text" && c.Output != "json" {
			return Usagef("-o %s: want text or json", c.Output)
		}
		return nil
	}
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return 0
	}
	for line := range strings.SplitSeq(err.Error(), "\n") {
		s.Say("weir: %s\n", line)
	}
	var usage usageError
	if errors.As(err, &usage) || errors.Is(err, rest.ErrURL) || strings.HasPrefix(err.Error(), "required flag") { // cobra's own refusal
		line := cmd.UseLine()
		if cmd.HasAvailableSubCommands() {
			line = cmd.CommandPath() + " COMMAND"
		}
		s.Say("usage: %s\nmore: %s --help\n", line, cmd.CommandPath())
		return 2
	}
	return 1
}

// usageError is a wrong command line; it ends with exit code 2.
type usageError struct{ error }

// Usagef returns the error of a wrong command line.
func Usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// Args wraps a check of positional arguments into a usage error.
func Args(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, given []string) error {
		if err := check(cmd, given); err != nil {
			return usageError{err}
		}
		return nil
	}
}

// Group is a command that only holds others.
func Group(use, short string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Args: noSuchCommand, SuggestionsMinimumDistance: 2,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return Usagef("%s: name what to do: %s", use, names(cmd))
		},
	}
	cmd.AddCommand(commands...)
	return cmd
}

// helpCommand is cobra's, but that to ask about what does not exist is a mistake.
func helpCommand() *cobra.Command {
	return &cobra.Command{
		Use: "help [COMMAND]", Short: "Print the help of a command",
		RunE: func(cmd *cobra.Command, path []string) error {
			of, rest, _ := cmd.Root().Find(path)
			if err := noSuchCommand(of, rest); err != nil {
				return err
			}
			return of.Help()
		},
	}
}

// noSuchCommand refuses what a group was given and is none of its commands.
func noSuchCommand(cmd *cobra.Command, given []string) error {
	if len(given) == 0 {
		return nil
	}
	if near := cmd.SuggestionsFor(given[0]); len(near) > 0 {
		return Usagef("unknown command %q for %q; did you mean %s?", given[0], cmd.CommandPath(), strings.Join(near, " or "))
	}
	return Usagef("unknown command %q for %q; there are %s", given[0], cmd.CommandPath(), names(cmd))
}

// names lists the commands of a group that its help shows.
func names(cmd *cobra.Command) string {
	var out []string
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			out = append(out, sub.Name())
		}
	}
	return strings.Join(out, ", ")
}

// KeyValues reads the values of a flag that are key=value.
func KeyValues(flag string, pairs []string) (map[string]*string, error) {
	out := map[string]*string{}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if !ok || key == "" {
			return nil, Usagef("%s %s: want key=value", flag, pair)
		}
		out[key] = &value
	}
	return out, nil
}

// HostsFlag adds --host to a command that serves an API.
func HostsFlag(cmd *cobra.Command, hosts *[]string) {
	cmd.Flags().StringSliceVar(hosts, "host", nil, "a host name under which the HTTP API is reached, beside addresses and this machine's name")
}
