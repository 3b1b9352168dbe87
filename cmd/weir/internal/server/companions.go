package server

import (
	"context"
	"errors"
	"log/slog"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// companion makes a program that runs in the process of a broker. It reaches the broker as any
// client does.
type companion func(c *cli.CLI, broker string, hosts []string, log *slog.Logger) (run func(context.Context) error, err error)

// listeningCompanion is a companion with a REST API on listen, or none if that is empty.
type listeningCompanion func(c *cli.CLI, broker, listen string, hosts []string, log *slog.Logger) (func(context.Context) error, error)

// optionalAPI makes a companion of a program whose REST API is not its purpose. No flag moves that API, so a taken
// port is a warning: otherwise only one broker of a machine could have the companion.
func optionalAPI(addr string, start listeningCompanion) companion {
	return func(c *cli.CLI, broker string, hosts []string, log *slog.Logger) (func(context.Context) error, error) {
		run, err := start(c, broker, addr, hosts, log)
		if !errors.Is(err, syscall.EADDRINUSE) {
			return run, err
		}
		log.Warn("running a companion without its REST API: another program has the port", slog.String("address", addr))
		return start(c, broker, "", hosts, log)
	}
}

// accompany runs a node and its companions. The companions stop first, so that they can commit
// what they have.
func accompany(ctx context.Context, c *cli.CLI, node *broker.Node, companions []companion, hosts []string, log *slog.Logger) error {
	life, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	ended := make(chan error, 1)
	working, rest := context.WithCancel(ctx)
	defer rest()
	go func() {
		defer rest()
		ended <- node.Run(life)
	}()
	select {
	case <-node.Ready():
	case <-working.Done():
		stop()
		return <-ended
	}
	group, working := errgroup.WithContext(working)
	for _, start := range companions {
		run, err := start(c, nearby(node.ClientAddr()), hosts, log)
		if err != nil {
			rest()
			err = errors.Join(err, group.Wait())
			stop()
			return errors.Join(err, <-ended)
		}
		group.Go(func() error { return run(working) })
	}
	err := group.Wait()
	stop()
	return errors.Join(err, <-ended)
}
