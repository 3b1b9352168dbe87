// Package connect has the commands that run connect workers and call their REST API.
package connect

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/rest"
)

// commands is what the commands of this package share.
type commands struct {
	*cli.CLI
	worker string   // URL of a connect worker
	hosts  []string // of --host
}

// Command returns weir connect.
func Command(shared *cli.CLI) *cobra.Command {
	c := &commands{CLI: shared}
	ask := []*cobra.Command{
		connectList(c), connectShow(c), connectCreate(c),
		connectState(c, "pause", "Let a connector rest; its tasks stop", http.MethodPut),
		connectState(c, "resume", "Let a connector go on", http.MethodPut),
		connectState(c, "stop", "Stop a connector, so that its offsets can be changed", http.MethodPut),
		connectRestart(c), connectDelete(c), connectOffsets(c), connectPlugins(c), connectValidate(c),
	}
	for _, cmd := range ask {
		cmd.Flags().StringVar(&c.worker, "url", standardWorker, "REST API of a worker, also of Kafka Connect")
	}
	return cli.Group("connect", "Run connectors: databases and files in and out", append([]*cobra.Command{connectWorker(c), connectRun(c), connectDoctor(c)}, ask...)...)
}

// Address is where a worker has its REST API by default.
const Address = "127.0.0.1:8083"

// standardWorker is the one that commands ask if none is named.
const standardWorker = "http://" + Address

// askTimeout bounds a request to a worker, which may look at a database meanwhile.
const askTimeout = 90 * time.Second

// ask sends a request to a worker and reads its answer into to, unless that is nil.
func (c *commands) ask(ctx context.Context, method, path string, body, to any) error {
	client := rest.Client{
		URL: c.worker, Timeout: askTimeout, Name: "worker", Advice: "start one with: weir connect worker, or name another with --url",
	}
	header, err := client.Call(ctx, method, path, body, to)
	if left := header.Get("Weir-Remains"); left != "" {
		c.Say("%s\n", left)
	}
	return err
}

func connectorPath(name, suffix string) string { return "/connectors/" + rest.Segment(name) + suffix }

// connectorArgs wants names of connectors.
func connectorArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, names []string) error {
		if slices.Contains(names, "") {
			return cli.Usagef(`name a connector; "" is none`)
		}
		return cli.Args(check)(cmd, names)
	}
}
