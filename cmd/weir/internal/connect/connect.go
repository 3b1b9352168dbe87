// Package connect implements the commands that run Connect workers and call their REST API.
package connect

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

// commands is the state that this package's commands share.
type commands struct {
	*cli.CLI
	worker string   // URL of a connect worker
	hosts  []string // the values of --host
	login  bool
	api    rest.Client
}

// Command returns weir connect.
func Command(shared *cli.CLI) *cobra.Command {
	c := &commands{CLI: shared, api: shared.APIClient("worker")}
	clientCmds := []*cobra.Command{
		connectList(c), connectShow(c), connectCreate(c),
		connectState(c, "pause", "Pause connectors and their tasks", http.MethodPut),
		connectState(c, "resume", "Resume paused or stopped connectors", http.MethodPut),
		connectState(c, "stop", "Stop a connector, so that its offsets can be changed", http.MethodPut),
		connectRestart(c), connectDismiss(c), connectDelete(c), connectOffsets(c), connectPlugins(c), connectValidate(c),
	}
	for _, cmd := range clientCmds {
		cmd.Flags().StringVar(&c.worker, "url", defaultURL, "REST API of a Weir or Kafka Connect worker")
	}
	c.CommandConfigFlag(clientCmds...)
	return cli.Group("connect", "Run and manage connectors for databases and files",
		append([]*cobra.Command{connectWorker(c), connectRun(c), connectDoctor(c)}, clientCmds...)...)
}

// Address is the default address of a worker's REST API.
const Address = "127.0.0.1:8083"

// defaultURL is the default of --url.
const defaultURL = "http://" + Address

// requestTimeout bounds a request to a worker, which may query a database before it responds.
const requestTimeout = 90 * time.Second

// call sends a request to a worker and decodes the response into to, unless to is nil.
func (c *commands) call(ctx context.Context, method, path string, body, to any) error {
	client := c.api
	client.URL, client.Timeout, client.Advice = c.worker, requestTimeout, "start one with: weir connect worker, or specify another with --url"
	header, err := client.Call(ctx, method, path, body, to)
	if leftovers := header.Get("Weir-Remains"); leftovers != "" {
		c.Noticef("%s\n", leftovers)
	}
	if failed, ok := errors.AsType[*rest.Error](err); ok && failed.Status == http.StatusNotFound {
		if hint := suggestConnector(ctx, client, path); hint != "" {
			return fmt.Errorf("%w; %s", err, hint)
		}
	}
	return err
}

// suggestConnector returns a hint if the path of a request has a misspelled connector name. The worker's own message is Kafka
// Connect's, which tools match on.
func suggestConnector(ctx context.Context, client rest.Client, path string) string {
	below, ok := strings.CutPrefix(path, "/connectors/")
	name, err := url.PathUnescape(below[:strings.IndexAny(below+"/", "/?")])
	if !ok || err != nil {
		return ""
	}
	var names []string
	if _, err := client.Call(ctx, http.MethodGet, "/connectors", nil, &names); err != nil {
		return ""
	}
	return config.DidYouMean(name, names)
}

func connectorPath(name, suffix string) string { return "/connectors/" + rest.Segment(name) + suffix }

// connectorArgs checks arguments that are connector names.
func connectorArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, names []string) error {
		if slices.Contains(names, "") {
			return cli.Usagef(`the connector name must not be empty`)
		}
		return cli.Args(check)(cmd, names)
	}
}
