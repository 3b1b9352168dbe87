package dbcopy

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/telemetry"
	"github.com/weirstream/weir/internal/telemetry/metric"
	"github.com/weirstream/weir/internal/tools/admin/copystate"
	"github.com/weirstream/weir/internal/tools/dbcopy"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// printPlan says what a run will do. A dry run also has the statements and the connectors, on standard output.
func (f *runFlags) printPlan(x *dbcopy.Copy, p *dbcopy.Plan) error {
	for _, warning := range p.Warnings {
		f.say("warning: %s", warning)
	}
	if f.dryRun && f.JSON() {
		type connector struct {
			Name   string      `json:"name"`
			Config plan.Config `json:"config"`
		}
		return f.Print(struct {
			*dbcopy.Plan
			Connectors []connector `json:"connectors"`
		}{p, []connector{{x.Name.Source(), p.Connectors.Source}, {x.Name.Sink(), p.Connectors.Sink}}}, nil, nil)
	}
	if len(p.Errors) > 0 {
		return nil
	}
	if p.Continues {
		f.say("continuing copy %s of %s to %s", x.Name, x.Source.Endpoint, x.TargetURL)
	} else {
		f.sayNewCopy(x, p)
	}
	if !f.dryRun { // the first status has the tables that are set aside
		return nil
	}
	for _, a := range p.Aside {
		f.say("%s", asideText(a))
	}
	var lines []string
	for _, statement := range p.Script() {
		lines = append(lines, strings.Split(statement, "\n")...)
	}
	for _, config := range []plan.Config{p.Connectors.Source, p.Connectors.Sink} {
		lines = append(append(lines, ""), connectorFile(config)...)
	}
	return f.PrintLines(lines)
}

// connectorFile returns the lines of a file that weir connect create takes.
func connectorFile(config plan.Config) []string {
	text, _ := json.MarshalIndent(map[string]any{"name": config["name"], "config": config}, "", "  ") //nolint:errchkjson // strings always marshal
	return strings.Split(string(text), "\n")
}

func (f *runFlags) sayNewCopy(x *dbcopy.Copy, p *dbcopy.Plan) {
	f.say("copy %s of %s to %s", x.Name, x.Source.Endpoint, x.TargetURL)
	for _, t := range slices.Concat(p.Tables, p.AsideTables) {
		action := "use"
		if t.Create != nil {
			action = "create"
		}
		line := fmt.Sprintf("  %s: %s table %s", t.Name, action, t.Target)
		if t.Suspend != nil {
			line += ", and suspend its triggers " + strings.Join(t.Suspend, ", ")
		}
		f.say("%s", line)
	}
	f.say("  in the target: create table %s for the copy's position", sqldb.OffsetsTable)
	if x.Source.Kind == sqldb.PostgreSQL {
		f.say("  in the source: create publication and replication slot %s", x.Name.Slot())
	}
}

// watcher tells the user what has changed in a copy's status.
type watcher struct {
	*commands
	copy *dbcopy.Copy
	last copystate.Status

	said        map[string]string // the reasons of the tables that are set aside
	hasFollowed bool
}

func (w *watcher) show(s copystate.Status) {
	if w.JSON() {
		_ = w.Print(copystate.Copy{Name: string(w.copy.Name), Status: s}, nil, nil) // the copy goes on without a reader
	}
	w.showAside(s.Aside)
	for _, p := range s.Problems {
		if !slices.Contains(w.last.Problems, p) {
			w.say("%s", problemText(p))
		}
	}
	for _, text := range s.Warnings {
		if w.hasFollowed && !slices.Contains(w.last.Warnings, text) { // the plan has named the earlier ones
			w.say("warning: %s", text)
		}
	}
	w.hasFollowed = w.hasFollowed || s.State == copystate.Following
	if len(s.Problems) == 0 && len(w.last.Problems) > 0 {
		w.say("the problems are over")
	}
	if s.State != w.last.State && s.State == copystate.Following {
		w.say("following the changes of %s; prove the copy with: %s", english.Plural(s.Tables, "table", ""), w.commandLine(w.copy, "verify"))
	} else if s.State != w.last.State && s.State == copystate.Paused {
		w.say("a connector is paused")
	}
	w.last = s
}

// showAside names each table once, and again if its reason changes.
func (w *watcher) showAside(tables []copystate.Aside) {
	said := map[string]string{}
	for _, a := range tables {
		if said[a.Table] = a.Reason; w.said[a.Table] != a.Reason {
			w.say("%s", asideText(a))
		}
	}
	w.said = said
}

// asideText leaves the reason of a table that has stopped to its problem.
func asideText(a copystate.Aside) string {
	text := fmt.Sprintf("set aside: %s (%s) is copied during weir copy finish", a.Table, humanize.IBytes(uint64(a.Bytes)))
	switch {
	case a.Stopped:
		return text
	case a.Remedy == "":
		return text + ", because " + a.Reason
	}
	return text + ", because " + a.Reason + ". To have it followed, run in the source: " + a.Remedy
}

func problemText(p copystate.Problem) string {
	return strings.TrimSpace("problem: " + p.Text + " " + p.Advice)
}

// serveMetrics serves the metrics of a copy if --listen asks for that, until stop is called.
func (f *runFlags) serveMetrics(ctx context.Context, x *dbcopy.Copy, supervisor *dbcopy.Supervisor) (stop func(), err error) {
	if f.listen == "" {
		return func() {}, nil
	}
	ready := make(chan struct{})
	close(ready)
	listener, err := cli.ListenForMetrics(ctx, cli.Embedding{Listen: f.listen, Log: f.log}, telemetry.Collector{
		Metrics: metric.Copy(), Samples: func() metric.Samples {
			ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			return supervisor.Samples(ctx)
		},
	}, ready)
	if err != nil {
		return nil, err
	}
	f.say("metrics: %s/metrics", listener.URL())
	serving, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := listener.Run(serving); err != nil {
			f.say("problem: the metrics of copy %s are not served: %v", x.Name, err)
		}
	}()
	return func() { cancel(); <-done }, nil
}
