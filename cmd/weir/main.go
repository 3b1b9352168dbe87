// Command weir is the whole of Weir in one binary: the broker and the tools
// that speak to it or to any other Kafka.
//
// Exit codes: 0 done, 1 something failed, 2 the command line is wrong.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/alerts"
	"github.com/weirstream/weir/cmd/weir/internal/bench"
	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/cmd/weir/internal/cluster"
	"github.com/weirstream/weir/cmd/weir/internal/connect"
	"github.com/weirstream/weir/cmd/weir/internal/delay"
	"github.com/weirstream/weir/cmd/weir/internal/dlq"
	"github.com/weirstream/weir/cmd/weir/internal/group"
	"github.com/weirstream/weir/cmd/weir/internal/log"
	"github.com/weirstream/weir/cmd/weir/internal/pages"
	"github.com/weirstream/weir/cmd/weir/internal/records"
	"github.com/weirstream/weir/cmd/weir/internal/server"
	"github.com/weirstream/weir/cmd/weir/internal/streams"
	"github.com/weirstream/weir/cmd/weir/internal/topic"
	"github.com/weirstream/weir/cmd/weir/internal/txn"
)

func main() {
	ends := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup has it ignored
		ends = append(ends, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), ends...)
	defer stop()
	os.Exit(cli.Run(ctx, os.Args[1:], cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}, commands))
}

// commands lists every command; each noun has a package.
func commands(c *cli.CLI) []*cobra.Command {
	return []*cobra.Command{
		server.Command(c),
		server.Health(),
		cluster.Command(c),
		topic.Command(c),
		records.Produce(c),
		records.Consume(c),
		group.Command(c),
		txn.Command(c),
		streams.Command(c),
		connect.Command(c),
		dlq.Command(c),
		alerts.Command(c),
		delay.Command(c),
		log.Command(c),
		versionCommand(c),
		bench.Command(c),
		pages.Command(),
	}
}
