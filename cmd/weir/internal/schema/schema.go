// Package schema implements the commands that manage schemas. They work with any registry that serves Confluent's API.
package schema

import (
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

const (
	defaultURL     = "http://127.0.0.1:8081"
	requestTimeout = 60 * time.Second
	latest         = "latest"
)

// commands is the state that the subcommands share.
type commands struct {
	*cli.CLI
	api rest.Client
}

// Command returns weir schema.
func Command(shared *cli.CLI) *cobra.Command {
	c := &commands{CLI: shared, api: shared.APIClient("schema registry")}
	c.api.Timeout, c.api.Advice = requestTimeout, "start one with: weir registry run, or specify another with --url"
	cmds := []*cobra.Command{list(c), show(c), register(c), check(c), diff(c), remove(c), compatibility(c), importAll(c)}
	c.RegistryFlag(cmds...)
	for _, cmd := range cmds {
		cmd.PreRunE = func(cmd *cobra.Command, _ []string) error { return c.locate(cmd) }
		cmd.Flag("registry").Usage = "the same as --url; or set " + config.EnvRegistry
		cmd.Flags().StringVar(&c.api.URL, "url", defaultURL, "URL of Weir's or another schema registry")
	}
	c.CommandConfigFlag(cmds...)
	return cli.Group("schema", "List, register and check the schemas in a registry", cmds...)
}

// version is a schema as the API sends and takes it.
type version struct {
	Subject    string          `json:"subject,omitempty"`
	Version    int             `json:"version,omitempty"`
	ID         int             `json:"id,omitempty"`
	Type       string          `json:"schemaType,omitempty"`
	References []reference     `json:"references,omitempty"`
	Schema     string          `json:"schema,omitempty"`
	Metadata   json.RawMessage `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
	Aliases    []string        `json:"aliases,omitempty"` // only in a list that asks for them
}

func (v *version) path() string {
	return subjectPath(v.Subject) + "/versions/" + strconv.Itoa(v.Version)
}

type reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

func (r reference) String() string { return r.Name + "=" + r.Subject + ":" + strconv.Itoa(r.Version) }

func (c *commands) call(ctx context.Context, method, path string, body, to any) error {
	_, err := c.api.Call(ctx, method, path, body, to)
	return err
}

func (c *commands) get(ctx context.Context, path string, to any) error {
	return c.call(ctx, http.MethodGet, path, nil, to)
}

func subjectPath(subject string) string { return "/subjects/" + rest.Segment(subject) }

// subjectArgs checks arguments of which the first is a subject.
func subjectArgs(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 && args[0] == "" {
			return cli.Usagef("the subject must not be empty")
		}
		return cli.Args(cobra.RangeArgs(least, most))(cmd, args)
	}
}

func isVersion(arg string) bool {
	n, err := strconv.ParseInt(arg, 10, 32)
	return arg == latest || err == nil && n > 0
}

func versionPath(subject, arg string) (string, error) {
	if !isVersion(arg) {
		return "", cli.Usagef("version %q: want a positive number or latest", arg)
	}
	return subjectPath(subject) + "/versions/" + arg, nil
}
