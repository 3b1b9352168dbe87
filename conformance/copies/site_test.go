package copies

import (
	"cmp"
	"database/sql"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/weirstream/weir/registry/registrytest"

	"github.com/weirstream/weir/conformance/rig"
)

// site is a database with its connectors and their copies.
type site struct {
	*database
	*bench

	target      *rig.Server
	copies      map[string]*sql.Conn // by the name of their sink; nil in MongoDB
	registry    http.Handler
	registryURL string
	decoders    map[int]func([]byte) map[string]field

	listed        []string        // the tables that were added to the include list
	events        int             // in the outbox
	snapshotAgain bool            // the user has asked for a second snapshot, which PostgreSQL takes with a new slot
	handled       map[string]bool // the stops whose remedies were followed since the last comparison
	written       kadm.Offsets    // where the topics ended when the copy was equal
}

// startSite starts the connectors on a worker, which runs from a binary, or from today's for "". The copies are on target.
func startSite(d *database, target *rig.Server, binary string) *site {
	s := &site{
		database: d, bench: startBench(d.t, binary, d.partitions), target: target, copies: map[string]*sql.Conn{},
		registry: registrytest.New(), decoders: map[int]func([]byte) map[string]field{}, handled: map[string]bool{},
	}
	registry := httptest.NewServer(s.registry)
	d.t.Cleanup(registry.Close)
	s.registryURL, s.explain = registry.URL, s.latestRecords
	if d.outbox {
		s.createOutbox()
	}
	s.configure("source", s.sourceConfig())
	if !d.schemaless {
		s.addSink("sink", nil)
	}
	for _, step := range d.steps() {
		d.count(step)
	}
	return s
}

// addSink adds a sink with a database of its own. A key that is nil in changes is left out.
func (s *site) addSink(name string, changes config) {
	if s.copies[name] = nil; !s.documents {
		s.copies[name] = s.createDatabase(s.target, s.copyName(name))
		s.changeDefaults(s.copies[name], s.copyName(name))
	}
	c := s.sinkConfig(name)
	maps.Copy(c, changes)
	maps.DeleteFunc(c, func(_ string, value any) bool { return value == nil })
	s.configure(name, c)
}

// copyName returns the name of a sink's database. The SQL servers share MongoDB.
func (s *site) copyName(sink string) string { return s.server.Scheme + "_" + s.name + "_" + sink }

// copyRows returns the rows that a sink has written for a table.
func (s *site) copyRows(sink string, t *table) ([]row, error) {
	if s.documents {
		return s.documentRows(sink, t)
	}
	return s.query(s.copies[sink], s.sql("SELECT * FROM `%s`", t.name))
}

func (s *site) copyDifference() string {
	for sink := range s.copies {
		for _, t := range s.tables {
			rows, err := s.copyRows(sink, t)
			if err != nil {
				return fmt.Sprintf("table %s of the %s: %v", t.name, sink, err)
			}
			if difference := s.differenceOf(t, "copy of the "+sink, rows); difference != "" {
				return difference
			}
		}
	}
	return ""
}

// awaitEqual waits until the copies and the topics equal the source, and all tasks run. It changes no table.
func (s *site) awaitEqual() {
	s.t.Helper()
	s.await(func() string {
		for _, problem := range []func() string{s.followRemedies, s.copyDifference, s.topicDifference, s.outboxDifference} {
			if text := problem(); text != "" {
				return cmp.Or(s.topicDifference(), text) // a wrong topic explains a wrong copy
			}
		}
		return ""
	})
	clear(s.handled)
	s.script = append(s.script, "-- all is equal")
	s.unchecked = nil
}

var retried = regexp.MustCompile(`Next retry|Retrying now`)

// followRemedies restarts the tasks that have stopped for a reason, and names one that does not run.
func (s *site) followRemedies() (problem string) {
	for _, name := range slices.Sorted(maps.Keys(s.connectors)) {
		task := s.task(name)
		if task.State != "RUNNING" {
			problem = name + " does not run: " + task.Trace
		}
		stop := fmt.Sprint(name, task.Failure)
		if task.State != "FAILED" || s.handled[stop] { // the status may be older than the restart
			continue
		}
		s.handled[stop] = true
		s.script = append(s.script, fmt.Sprintf("-- %s has stopped: %+v", name, task))
		switch {
		case task.Failure.Code != "" && name == "source" && refusedSubject.MatchString(task.Trace):
			s.relaxCompatibility(task)
		case task.Failure.Repair == "rebuild" && name != "source":
			s.rebuildCopy(name, task)
		case retried.MatchString(task.Trace): // it must recover by itself
			s.count("retried: " + cmp.Or(task.Failure.Code, "no code"))
			continue
		default:
			s.t.Fatalf("%s should not have stopped: %+v", name, task)
		}
		s.count("stop: " + task.Failure.Code)
		s.request(http.MethodPost, name+"/restart?includeTasks=true&onlyFailed=true", nil)
	}
	return problem
}

// checkStop fails the test unless a migration of the table has allowed the stop.
func (s *site) checkStop(name string, kind stop, t task) {
	if s.stops[strings.ToLower(name[strings.LastIndexByte(name, '.')+1:])]&kind == 0 {
		s.t.Fatalf("all migrations of table %s should have been followed, but: %+v", name, t)
	}
}

var refusedSubject = regexp.MustCompile(`weir schema compatibility (\S+\.(\w+)-(?:key|value)) --set NONE`)

func (s *site) relaxCompatibility(t task) {
	m := refusedSubject.FindStringSubmatch(t.Trace)
	s.checkStop(m[2], refusedSchema, t)
	request := httptest.NewRequest(http.MethodPut, "/config/"+m[1], strings.NewReader(`{"compatibility": "NONE"}`))
	request.Header.Set("Content-Type", "application/json")
	response := httptest.NewRecorder()
	if s.registry.ServeHTTP(response, request); response.Code != http.StatusOK {
		s.t.Fatal(response.Body)
	}
}

// rebuildCopy drops a copy that cannot take a record. The sink must fill it again.
func (s *site) rebuildCopy(sink string, t task) {
	name := strings.Trim(t.Failure.Table[strings.LastIndexByte(t.Failure.Table, '.')+1:], "`\"")
	s.checkStop(name, otherShape, t)
	s.runOn(s.copies[sink], "DROP TABLE IF EXISTS `%s`", name)
}
