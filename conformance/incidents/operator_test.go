package incidents

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// condition is one of a connector's status.
type condition struct {
	Code, Table, Severity, Text, Remedy string

	connector string
}

// concerns reports whether the condition names a table, its topic, or nothing.
func (c *condition) concerns(table string) bool {
	return c.Table == "" || c.Table == table || strings.HasSuffix(c.Table, "."+table)
}

// status returns the conditions of both connectors, and why a task does not run.
func (r *run) status() (all []condition, trouble string) {
	for _, name := range []string{"source", "sink"} {
		var s struct {
			Tasks      []struct{ State, Trace string }
			Conditions []condition
		}
		if json.Unmarshal([]byte(r.worker.Status(name)), &s) != nil || len(s.Tasks) == 0 || s.Tasks[0].State != "RUNNING" {
			trouble += fmt.Sprintf("%s: %+v\n", name, s.Tasks)
		}
		for _, c := range s.Conditions {
			c.connector = name
			all = append(all, c)
		}
	}
	return all, trouble
}

func (r *run) await(problem func() string) {
	r.t.Helper()
	tick, deadline := time.NewTicker(200*time.Millisecond), time.Now().Add(*patience)
	defer tick.Stop()
	for text := problem(); text != ""; text = problem() {
		if now := <-tick.C; now.After(deadline) {
			conditions, trouble := r.status()
			r.t.Fatalf("%s\n%sconditions: %+v", text, trouble, conditions)
		}
	}
}

// awaitCaughtUp waits until the sink has written all that the source has done so far.
func (r *run) awaitCaughtUp() {
	r.t.Helper()
	id := r.source.insert()
	r.await(func() string {
		for _, c := range columns {
			if !slices.Contains(strings.Split(r.target.rows(c.table, "concat(id, '')"), ", "), fmt.Sprint(id)) {
				return fmt.Sprintf("the copy of %s lacks the new row %d", c.table, id)
			}
		}
		return r.sinkLag()
	})
}

func (r *run) sinkLag() (lag string) {
	ctx := r.t.Context()
	starts, _ := r.admin.ListStartOffsets(ctx, r.topics()...) // an offset that is missing counts as a lag
	committed, _ := r.admin.FetchOffsets(ctx, "connect-sink")
	ends, err := r.admin.ListCommittedOffsets(ctx, r.topics()...)
	if err != nil {
		return err.Error()
	}
	ends.Each(func(end kadm.ListedOffset) {
		start, _ := starts.Lookup(end.Topic, end.Partition)
		if at, _ := committed.Lookup(end.Topic, end.Partition); max(at.At, start.Offset) < end.Offset {
			lag = fmt.Sprintf("the sink is at %d of %d in %s-%d", at.At, end.Offset, end.Topic, end.Partition)
		}
	})
	return lag
}

// compare waits until each table is equal and says so. It follows the remedies of the conditions, and knows nothing else of what has happened.
func (r *run) compare() {
	r.t.Helper()
	r.awaitCaughtUp()
	rebuilt := map[string]bool{}
	r.await(func() string {
		conditions, problems := r.status()
		for _, c := range columns {
			got, want := r.target.rows(c.table, c.text), r.source.rows(c.table, c.text)
			own := slices.DeleteFunc(slices.Clone(conditions), func(x condition) bool { return !x.concerns(c.table) })
			differs := slices.IndexFunc(own, func(x condition) bool { return x.Severity == "data_differs" })
			switch {
			case differs >= 0 && !r.mayDiffer[c.table]:
				r.t.Fatalf("table %s has had no incident, but the status says: %+v", c.table, own[differs])
			case (differs >= 0 || got != want && len(own) > 0) && r.mayDiffer[c.table] && !rebuilt[c.table]:
				r.rebuild(c.table, own)
				rebuilt[c.table] = true
				return "table " + c.table + " is being rebuilt"
			case got != want:
				problems += fmt.Sprintf("table %s differs:\ncopy:   %s\nsource: %s\n", c.table, got, want)
			case differs >= 0:
				problems += fmt.Sprintf("table %s is equal, but the status says: %+v\n", c.table, own[differs])
				r.dismiss(&own[differs])
			}
		}
		return problems
	})
}

// rebuild removes what a condition blames, empties the copy of a table, and has its rows sent again.
func (r *run) rebuild(table string, conditions []condition) {
	remedies := ""
	for _, c := range conditions {
		r.count("remedy: " + c.Code)
		remedies += c.Remedy
		if strings.Contains(c.Text, "trigger") && !r.target.isPostgres() {
			r.target.run("DROP TRIGGER IF EXISTS stamp")
		}
	}
	r.await(r.sinkLag)
	r.target.empty(table, remedies)
	r.source.run(`INSERT INTO signals VALUES ('%d', 'execute-snapshot', '{"data-collections": ["%s.%s"]}')`, r.source.newID(), r.namespace(), table)
}

// dismiss does that only where the remedy says so. The connector must withdraw the others itself.
func (r *run) dismiss(c *condition) {
	if strings.Contains(c.Remedy, "dismiss") {
		r.worker.Request(http.MethodDelete, "/connectors/"+c.connector+"/conditions?"+url.Values{"code": {c.Code}, "table": {c.Table}}.Encode(), nil)
	}
}
