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

// embeddedService creates a service that runs in a broker's process. It connects to the broker like any other client.
type embeddedService func(c *cli.CLI, broker string, hosts []string, log *slog.Logger) (run func(context.Context) error, err error)

// embeddedAPIService is an embeddedService with a REST API on listen, or none if listen is empty.
type embeddedAPIService func(c *cli.CLI, broker, listen string, hosts []string, log *slog.Logger) (func(context.Context) error, error)

// optionalAPI adapts a service that is useful without its REST API. No flag changes that API's address, so a port that
// is in use is only a warning. Otherwise only one broker per machine could run the service.
func optionalAPI(addr string, start embeddedAPIService) embeddedService {
	return func(c *cli.CLI, broker string, hosts []string, log *slog.Logger) (func(context.Context) error, error) {
		run, err := start(c, broker, addr, hosts, log)
		if !errors.Is(err, syscall.EADDRINUSE) {
			return run, err
		}
		log.Warn("running an embedded service without its REST API: the port is in use", slog.String("address", addr))
		return start(c, broker, "", hosts, log)
	}
}

// runWithServices runs a node and its embedded services. The services stop first, so that they can commit their work.
func runWithServices(ctx context.Context, c *cli.CLI, node *broker.Node, services []embeddedService, hosts []string, log *slog.Logger) error {
	nodeCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	nodeDone := make(chan error, 1)
	servicesCtx, stopServices := context.WithCancel(ctx)
	defer stopServices()
	go func() {
		defer stopServices()
		nodeDone <- node.Run(nodeCtx)
	}()
	select {
	case <-node.Ready():
	case <-servicesCtx.Done():
		stop()
		return <-nodeDone
	}
	group, servicesCtx := errgroup.WithContext(servicesCtx)
	for _, start := range services {
		run, err := start(c, dialAddr(node.ClientAddr()), hosts, log)
		if err != nil {
			stopServices()
			err = errors.Join(err, group.Wait())
			stop()
			return errors.Join(err, <-nodeDone)
		}
		group.Go(func() error { return run(servicesCtx) })
	}
	err := group.Wait()
	stop()
	return errors.Join(err, <-nodeDone)
}
