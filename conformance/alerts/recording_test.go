package alerts

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

var postgres = rig.PostgreSQL("wal_level=logical")

func TestMain(m *testing.M) { os.Exit(rig.Main(m, postgres)) }

// target returns the metrics of a process, or "" if it does not respond.
type target func() string

func listener(t *testing.T, url string) target {
	return func() string {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url+"/metrics", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return ""
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil || resp.StatusCode != http.StatusOK {
			return ""
		}
		return string(text)
	}
}

// recording is a series of scrapes, and what the rules must make of them.
type recording struct {
	t                *testing.T
	rules, dashboard string
	targets          map[string]target   // by instance
	minutes          []map[string]string // the metrics of each instance
	firing           map[int][]string    // by minute, all alerts that fire
	queries          []query             // further checks
}

// query is a case for promtool.
type query struct {
	Expr    string   `json:"expr"`
	At      string   `json:"eval_time"`
	Samples []sample `json:"exp_samples"`
}

type sample struct {
	Labels string `json:"labels"`
	Value  int    `json:"value"`
}

func newRecording(t *testing.T) *recording {
	t.Helper()
	if _, err := exec.LookPath("promtool"); err != nil {
		testkit.SkipMissing(t, "promtool is not installed: %v", err)
	}
	output := func(args ...string) string {
		text, err := exec.Command(rig.Binary(), args...).Output()
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	return &recording{t: t, rules: output("alerts"), dashboard: output("alerts", "--dashboard"), targets: map[string]target{}, firing: map[int][]string{}}
}

// await waits until a line in the metrics of some process matches a pattern.
func (r *recording) await(pattern string) {
	r.t.Helper()
	line := regexp.MustCompile("(?m)" + pattern + "$")
	rig.Wait(r.t, pattern, func() bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(r.targets)), func(scrape target) bool { return line.MatchString(scrape()) })
	})
}

// record scrapes all processes once for each minute.
func (r *recording) record(minutes int) {
	for range minutes {
		texts := map[string]string{}
		for instance, scrape := range r.targets {
			texts[instance] = scrape()
		}
		r.minutes = append(r.minutes, texts)
	}
}

// quiet records minutes in which no alert may fire.
func (r *recording) quiet(minutes int) {
	for range minutes {
		r.fires(1)
	}
}

// fires records minutes after which exactly these alerts must fire.
func (r *recording) fires(minutes int, alerts ...string) {
	r.record(minutes)
	r.firing[len(r.minutes)-1] = alerts
}

// shows requires that these panels of the dashboard now have a value above zero.
func (r *recording) shows(titles ...string) {
	r.t.Helper()
	type panel struct {
		Title   string
		Targets []struct{ Expr string }
	}
	var board struct{ Panels []panel }
	if err := json.Unmarshal([]byte(r.dashboard), &board); err != nil {
		r.t.Fatal(err)
	}
	for _, title := range titles {
		i := slices.IndexFunc(board.Panels, func(p panel) bool { return p.Title == title })
		if i < 0 {
			r.t.Fatalf("the dashboard has no panel %q", title)
		}
		r.queries = append(r.queries, query{"group((" + board.Panels[i].Targets[0].Expr + ") > 0)", fmt.Sprint(len(r.minutes)-1, "m"), []sample{{"{}", 1}}})
	}
}

// check runs promtool for two scrape configurations. With a static one, a process that is down has up == 0. With service discovery, its
// target disappears, and comes back with another address.
func (r *recording) check() {
	r.t.Helper()
	var tests []any
	for name, discovery := range map[string]bool{"static targets": false, "service discovery": true} {
		tests = append(tests, map[string]any{
			"name": name, "interval": "1m", "input_series": r.series(discovery), "promql_expr_test": slices.Concat(r.alertQueries(discovery), r.queries),
		})
	}
	cases, err := json.MarshalIndent(map[string]any{"rule_files": []string{"rules.yml"}, "tests": tests}, "", " ")
	if err != nil {
		r.t.Fatal(err)
	}
	dir := testkit.Dir(r.t)
	for name, text := range map[string][]byte{"rules.yml": []byte(r.rules), "cases.yml": cases} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			r.t.Fatal(err)
		}
	}
	if out, err := exec.Command("promtool", "test", "rules", filepath.Join(dir, "cases.yml")).CombinedOutput(); err != nil {
		r.t.Errorf("%v: %s", err, out)
	}
}

func (r *recording) alertQueries(discovery bool) (queries []query) {
	for _, minute := range slices.Sorted(maps.Keys(r.firing)) {
		q := query{Expr: `group by (alertname) (ALERTS{alertstate="firing"})`, At: fmt.Sprint(minute, "m")}
		for _, alert := range r.firing[minute] {
			if !discovery || alert != "BrokerDown" && alert != "BrokerKeepsRestarting" { // these two follow an address
				q.Samples = append(q.Samples, sample{fmt.Sprintf("{alertname=%q}", alert), 1})
			}
		}
		queries = append(queries, q)
	}
	return queries
}

// series returns the scrapes as Prometheus would have stored them, all in one job.
func (r *recording) series(discovery bool) (all []map[string]string) {
	values := map[string]map[int]string{}
	for instance := range r.targets {
		started := 0
		for minute, texts := range r.minutes {
			text, address := "up 1\n"+texts[instance], instance
			if discovery {
				address = fmt.Sprint(instance, "-", started)
			}
			if texts[instance] == "" {
				if text, started = "up 0", minute+1; discovery {
					continue
				}
			}
			for series, value := range r.parse(text, address, started) {
				if values[series] == nil {
					values[series] = map[int]string{}
				}
				values[series][minute] = value
			}
		}
	}
	for series, byMinute := range values {
		row := slices.Repeat([]string{"stale"}, len(r.minutes))
		for minute, value := range byMinute {
			row[minute] = value
		}
		all = append(all, map[string]string{"series": series, "values": strings.Join(row, " ")})
	}
	return all
}

// parse returns the values in one scrape of the series that the rules and panels use. started is the minute in which the process started.
func (r *recording) parse(text, instance string, started int) map[string]string {
	values := map[string]string{}
	for line := range strings.Lines(text) {
		i := strings.LastIndexByte(line, ' ')
		if i < 0 || line[0] == '#' {
			continue
		}
		name, labels, _ := strings.Cut(strings.TrimSuffix(line[:i], "}"), "{")
		if !strings.Contains(r.rules, name) && !strings.Contains(r.dashboard, name) {
			continue
		}
		value := strings.TrimSpace(line[i:])
		if name == "process_start_time_seconds" { // promtool's clock begins at zero
			value = strconv.Itoa(60 * started)
		}
		values[fmt.Sprintf(`%s{job="weir",instance=%q,%s}`, name, instance, labels)] = value
	}
	return values
}
