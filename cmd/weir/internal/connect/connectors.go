package connect

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka/condition"
)

// connectorStatus is a worker's status response for a connector.
type connectorStatus struct {
	Name      string `json:"name"`
	Type      string `json:"type"`
	Connector struct {
		State  string `json:"state"`
		Worker string `json:"worker_id"`
		Trace  string `json:"trace,omitempty"`
	} `json:"connector"`
	Tasks []struct {
		ID     int    `json:"id"`
		State  string `json:"state"`
		Worker string `json:"worker_id"`
		Trace  string `json:"trace,omitempty"`

		Failure  *condition.Failure `json:"failure,omitempty"`
		Progress *taskProgress      `json:"progress,omitempty"`
		Backlog  *taskBacklog       `json:"backlog,omitempty"`
	} `json:"tasks"`
	Conditions []condition.Condition `json:"conditions,omitempty"`
	Former     map[string]string     `json:"former_defaults,omitempty"`
}

// taskBacklog is the data that the source system retains for a task. Only Weir's workers report it.
type taskBacklog struct {
	Bytes int64 `json:"bytes"`
}

func (b *taskBacklog) String() string {
	if b == nil {
		return ""
	}
	return fmt.Sprintf("backlog of %.1f MiB in the source's log", float64(b.Bytes)/(1<<20))
}

// taskProgress is a task's progress in a long operation, such as a snapshot. Only Weir's workers report it.
type taskProgress struct {
	What  string `json:"what"`
	Done  int64  `json:"done"`
	Total int64  `json:"total,omitempty"` // 0 if it is not known
}

func (p *taskProgress) String() string {
	if p == nil {
		return ""
	}
	if p.Total == 0 {
		return fmt.Sprintf("%s: %d", p.What, p.Done)
	}
	return fmt.Sprintf("%s: %d of %d, %d %%", p.What, p.Done, p.Total, 100*p.Done/p.Total)
}

func (s *connectorStatus) running() string {
	n := 0
	for _, t := range s.Tasks {
		if t.State == "RUNNING" {
			n++
		}
	}
	return fmt.Sprintf("%d/%d", n, len(s.Tasks))
}

// connectorReason returns why the connector itself failed or has no tasks, or "".
func (s *connectorStatus) connectorReason() string {
	if s.Connector.Trace == "" && s.Connector.State == "RUNNING" && len(s.Tasks) == 0 {
		return "no tasks yet" // Kafka Connect gives no reason
	}
	return firstLine(s.Connector.Trace)
}

// reason is the first explanation that the connector or one of its tasks gives, or else the first warning.
func (s *connectorStatus) reason() string {
	reason := s.connectorReason()
	for _, t := range s.Tasks {
		if reason == "" && t.Trace != "" {
			reason = fmt.Sprintf("task %d: %s", t.ID, firstLine(t.Trace))
		}
	}
	return cmp.Or(reason, summarizeConditions(s.Conditions))
}

func connectList(c *commands) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List connectors and their states", Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			all := map[string]struct {
				Status connectorStatus `json:"status"`
			}{}
			if err := c.call(cmd.Context(), http.MethodGet, "/connectors?expand=status", nil, &all); err != nil {
				return err
			}
			list, rows := []connectorStatus{}, [][]string{}
			for _, x := range all {
				list = append(list, x.Status)
			}
			slices.SortFunc(list, func(a, b connectorStatus) int { return strings.Compare(a.Name, b.Name) })
			header := []string{"NAME", "TYPE", "STATE", "TASKS RUNNING"}
			if slices.ContainsFunc(list, func(s connectorStatus) bool { return s.reason() != "" }) {
				header = append(header, "DETAILS")
			}
			for i := range list {
				row := []string{list[i].Name, list[i].Type, list[i].Connector.State, list[i].running(), list[i].reason()}
				rows = append(rows, row[:len(header)])
			}
			if err := c.Print(list, header, rows); err != nil {
				return err
			}
			return c.appendConditions(list...)
		},
	}
}

func connectShow(c *commands) *cobra.Command {
	return &cobra.Command{
		Use: "show NAME", Short: "Show a connector, its tasks and their errors", Args: connectorArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, names []string) error {
			var shown struct {
				Config map[string]string `json:"config"`
				Status connectorStatus   `json:"status"`
			}
			if err := c.call(cmd.Context(), http.MethodGet, connectorPath(names[0], "/config"), nil, &shown.Config); err != nil {
				return err
			}
			if err := c.call(cmd.Context(), http.MethodGet, connectorPath(names[0], "/status"), nil, &shown.Status); err != nil {
				return err
			}
			rows := [][]string{{"connector", shown.Status.Connector.State, shown.Status.Connector.Worker, shown.Status.connectorReason()}}
			for _, t := range shown.Status.Tasks {
				reason := firstLine(t.Trace)
				if t.State == "RUNNING" { // a line for each warning
					reason = strings.ReplaceAll(t.Trace, "\n", "; ")
				}
				rows = append(rows, []string{fmt.Sprint("task ", t.ID), t.State, t.Worker, cmp.Or(reason, t.Progress.String(), t.Backlog.String())})
			}
			for _, key := range slices.Sorted(maps.Keys(shown.Status.Former)) {
				rows = append(rows, []string{"former default", "", "", key + "=" + shown.Status.Former[key]})
			}
			if err := c.Print(shown, []string{"WHAT", "STATE", "WORKER", "DETAILS"}, rows); err != nil {
				return err
			}
			return c.appendConditions(shown.Status)
		},
	}
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

func connectCreate(c *commands) *cobra.Command {
	return &cobra.Command{
		Use: "create FILE...", Short: "Create or update connectors from files", Args: cli.Args(cobra.MinimumNArgs(1)),
		Long: "Creates connectors from JSON or properties files in Kafka Connect's format. An existing\n" +
			"connector gets the configuration of its file. Keys that have no effect, missing topics and tables,\n" +
			"and a sink that would lose every record are reported as warnings.",
		RunE: func(cmd *cobra.Command, files []string) error {
			for _, file := range files {
				if err := c.create(cmd.Context(), file); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// create sends the configuration of one file. With -o json it prints one object.
func (c *commands) create(ctx context.Context, file string) error {
	f, err := c.readConnector(file)
	if err != nil {
		return err
	}
	var result struct {
		Name     string   `json:"name"`
		Warnings []string `json:"warnings"` // Kafka Connect ignores the query, and sends none
	}
	if err := c.call(ctx, http.MethodPut, connectorPath(f.Name, "/config?warnings=true"), f.Values, &result); err != nil {
		return err
	}
	c.warn(f.Name, result.Warnings)
	at := ""
	if c.worker != defaultURL {
		at = " --url " + c.worker
	}
	c.Noticef("%s is configured; see it with: %s connect show %s%s\n", f.Name, os.Args[0], f.Name, at)
	if !c.JSON() {
		return nil
	}
	result.Warnings = append(append([]string{}, f.Warnings...), result.Warnings...)
	return c.Print(result, nil, nil)
}

// connectState returns a command that changes the target state of connectors.
func connectState(c *commands, verb, short, method string) *cobra.Command {
	return &cobra.Command{
		Use: verb + " NAME...", Short: short, Args: connectorArgs(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, names []string) error {
			for _, name := range names {
				if err := c.call(cmd.Context(), method, connectorPath(name, "/"+verb), nil, nil); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

func connectRestart(c *commands) *cobra.Command {
	var onlyFailed bool
	cmd := &cobra.Command{
		Use: "restart NAME...", Short: "Restart connectors and their tasks", Args: connectorArgs(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, names []string) error {
			for _, name := range names {
				if err := c.call(cmd.Context(), http.MethodPost, connectorPath(name, fmt.Sprintf("/restart?includeTasks=true&onlyFailed=%v", onlyFailed)), nil, nil); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&onlyFailed, "only-failed", false, "restart only the tasks that have failed")
	return cmd
}

func connectDelete(c *commands) *cobra.Command {
	var cleanup bool
	cmd := &cobra.Command{
		Use: "delete NAME...", Short: "Delete connectors, keeping their offsets", Args: connectorArgs(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, names []string) error {
			for _, name := range names {
				if err := c.call(cmd.Context(), http.MethodDelete, connectorPath(name, fmt.Sprintf("?cleanup=%v", cleanup)), nil, nil); err != nil {
					return err
				}
				if !cleanup {
					c.Noticef("%s is deleted; its offsets are kept, so a connector with the same name resumes from them. --cleanup removes them too\n", name)
				}
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&cleanup, "cleanup", false,
		"also remove its offsets, and the tables and replication slot that it created for its own use")
	return cmd
}

func connectOffsets(c *commands) *cobra.Command {
	var reset bool
	var set string
	cmd := &cobra.Command{
		Use: "offsets NAME", Short: "Show or change the offsets of a connector", Args: connectorArgs(cobra.ExactArgs(1)),
		Example: "  weir connect offsets my-source\n  weir connect offsets my-source --reset\n" +
			`  weir connect offsets my-source --set '{"offsets":[{"partition":{"filename":"a.log"},"offset":{"position":0}}]}'`,
		RunE: func(cmd *cobra.Command, names []string) error {
			path := connectorPath(names[0], "/offsets")
			if reset || set != "" {
				method, body := http.MethodDelete, any(nil)
				if set != "" {
					method, body = http.MethodPatch, json.RawMessage(set)
					if !json.Valid([]byte(set)) {
						return cli.Usagef("--set: want JSON as weir connect offsets NAME -o json prints it")
					}
				}
				var resp struct {
					Message string `json:"message"`
				}
				err := c.call(cmd.Context(), method, path, body, &resp)
				if err == nil {
					c.Noticef("%s\n", resp.Message)
				}
				return err
			}
			var shown struct {
				Offsets []struct {
					Partition json.RawMessage `json:"partition"`
					Offset    json.RawMessage `json:"offset"`
				} `json:"offsets"`
			}
			if err := c.call(cmd.Context(), http.MethodGet, path, nil, &shown); err != nil {
				return err
			}
			rows := [][]string{}
			for _, o := range shown.Offsets {
				rows = append(rows, []string{string(o.Partition), string(o.Offset)})
			}
			return c.Print(shown, []string{"PARTITION", "OFFSET"}, rows)
		},
	}
	cmd.Flags().BoolVar(&reset, "reset", false, "delete the offsets, so that it starts from scratch; the connector must be stopped")
	cmd.Flags().StringVar(&set, "set", "", "new offsets as JSON; the connector must be stopped")
	cmd.MarkFlagsMutuallyExclusive("reset", "set")
	return cmd
}

func connectPlugins(c *commands) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use: "plugins [CLASS]", Short: "List the connectors that a worker can run, or the keys of one",
		Args: cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, class []string) error {
			if len(class) == 0 {
				var list []struct {
					Class   string `json:"class"`
					Type    string `json:"type"`
					Version string `json:"version"`
					Name    string `json:"name,omitempty"`
					Doc     string `json:"documentation,omitempty"`
				}
				path := fmt.Sprintf("/connector-plugins?connectorsOnly=%v&describe=true", !all)
				if err := c.call(cmd.Context(), http.MethodGet, path, nil, &list); err != nil {
					return err
				}
				rows := [][]string{}
				for _, p := range list {
					rows = append(rows, []string{p.Class, p.Type, p.Version, p.Name, p.Doc})
				}
				return c.Print(list, []string{"CLASS", "TYPE", "VERSION", "NAME", "WHAT IT DOES"}, rows)
			}
			var keys []struct {
				Name     string  `json:"name"`
				Type     string  `json:"type"`
				Required bool    `json:"required"`
				Default  *string `json:"default_value"`
				Doc      string  `json:"documentation"`
			}
			if err := c.call(cmd.Context(), http.MethodGet, "/connector-plugins/"+class[0]+"/config", nil, &keys); err != nil {
				return err
			}
			rows := [][]string{}
			for _, k := range keys {
				value := "-"
				if k.Required {
					value = "required"
				} else if k.Default != nil && *k.Default != "" {
					value = *k.Default
				}
				rows = append(rows, []string{k.Name, strings.ToLower(k.Type), value, k.Doc})
			}
			return c.Print(keys, []string{"KEY", "TYPE", "DEFAULT", "WHAT IT IS"}, rows)
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "converters, transforms and predicates too")
	return cmd
}

func connectValidate(c *commands) *cobra.Command {
	return &cobra.Command{
		Use: "validate FILE", Short: "Validate a connector file on a worker", Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, files []string) error {
			f, err := c.readConnector(files[0])
			if err != nil {
				return err
			}
			var report validation
			path := "/connector-plugins/" + rest.Segment(shortClass(f.Values["connector.class"])) + "/config/validate"
			if err := c.call(cmd.Context(), http.MethodPut, path, f.Values, &report); err != nil {
				return err
			}
			return c.printValidation(files[0], report)
		},
	}
}

func shortClass(class string) string { return class[strings.LastIndexByte(class, '.')+1:] }

// validation is a worker's response to a validation request.
type validation struct {
	Errors  int `json:"error_count"`
	Configs []struct {
		Value struct {
			Name   string   `json:"name"`
			Errors []string `json:"errors"`
		} `json:"value"`
	} `json:"configs"`
	Warnings []string `json:"warnings"`
}

func (c *commands) printValidation(file string, v validation) error {
	rows := [][]string{}
	for _, x := range v.Configs {
		for _, text := range x.Value.Errors {
			rows = append(rows, []string{"error", x.Value.Name, text})
		}
	}
	for _, text := range v.Warnings {
		rows = append(rows, []string{"warning", "", text})
	}
	if err := c.Print(v, []string{"WHAT", "KEY", "WHY"}, rows); err != nil {
		return err
	}
	return invalidFileError(file, v.Errors)
}

// invalidFileError returns the error for a file with n errors, or nil if n is 0.
func invalidFileError(file string, n int) error {
	switch n {
	case 0:
		return nil
	case 1:
		return fmt.Errorf("%s has 1 error", file)
	}
	return fmt.Errorf("%s has %d errors", file, n)
}
