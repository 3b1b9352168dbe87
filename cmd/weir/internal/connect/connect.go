// Package connect has the commands that run connect workers and call their REST API.
package connect

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/config"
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

// readConnector reads a connector from a file: JSON, flat or with name and config, or
// properties.
func readConnector(file string) (name string, values map[string]string, err error) {
	text, err := os.ReadFile(filepath.Clean(file))
	if err != nil {
		return "", nil, err
	}
	text = bytes.TrimPrefix(text, []byte("\xef\xbb\xbf"))
	values = map[string]string{}
	if trimmed := bytes.TrimSpace(text); len(trimmed) == 0 || trimmed[0] != '{' {
		layer, err := config.ParseFile(file, text)
		if err != nil {
			return "", nil, err
		}
		values = layer.Values
	} else {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		var body map[string]any
		if err := d.Decode(&body); err != nil {
			return "", nil, fmt.Errorf("%s: %w", file, err)
		}
		if inner, ok := body["config"].(map[string]any); ok {
			name, _ = body["name"].(string)
			body = inner
		}
		for key, value := range body {
			switch value.(type) {
			case string, json.Number, bool:
				values[key] = fmt.Sprint(value)
			default:
				return "", nil, fmt.Errorf("%s: %s: want text, a number or a boolean", file, key)
			}
		}
	}
	if name == "" {
		name = values["name"]
	}
	if name == "" {
		return "", nil, fmt.Errorf("%s names no connector; add name=NAME", file)
	}
	if values["connector.class"] == "" {
		return "", nil, fmt.Errorf("%s has no connector.class", file)
	}
	values["name"] = name
	return name, values, nil
}
