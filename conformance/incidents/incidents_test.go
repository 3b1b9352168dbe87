package incidents

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

var (
	first    = flag.Uint64("seed", 1, "the first seed")
	seeds    = flag.Uint64("seeds", 6, "how many seeds run for each kind of source")
	only     = flag.String("steps", "", "the steps that a seed may choose, separated by commas")
	patience = flag.Duration("patience", 2*time.Minute, "how long the copy may take to equal its source")
)

var postgres, mysql = rig.PostgreSQL("wal_level=logical", "max_replication_slots=200"), rig.BinlogServer("--group-concat-max-len=1000000")

func TestMain(m *testing.M) {
	testkit.SmallFlags(map[string]string{"seeds": "1"})
	os.Exit(rig.Main(m, postgres, mysql))
}

// The seeds of one kind run in turn, since a purged binlog is lost to all of them.
func TestCopyIsEqualOrSaysSo(t *testing.T) {
	t.Parallel()
	for kind, servers := range map[string][2]*rig.Server{"postgres": {postgres, mysql}, "mysql": {mysql, postgres}} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			counts := map[string]int{}
			for seed := *first; seed < *first+*seeds; seed++ {
				t.Run(fmt.Sprint(seed), func(t *testing.T) {
					start(t, fmt.Sprint(kind, seed), seed, servers, func(what string) { counts[what]++ }).takeSteps()
				})
			}
			var lines []string
			for _, what := range slices.Sorted(maps.Keys(counts)) {
				lines = append(lines, fmt.Sprint(what, " ", counts[what]))
			}
			t.Log(strings.Join(lines, ", "))
		})
	}
}

// run is one seed.
type run struct {
	t      *testing.T
	rand   *rand.Rand
	count  func(what string)
	script []string

	source *shop
	target *database
	worker *cdc.Worker
	admin  *kadm.Client

	mayDiffer map[string]bool // the tables with an incident that no record can make good
}

// start begins a copy. servers has the source's, and one of the other kind.
func start(t *testing.T, name string, seed uint64, servers [2]*rig.Server, count func(string)) *run {
	t.Helper()
	r := &run{t: t, rand: rand.New(rand.NewPCG(seed, 80)), count: count, mayDiffer: map[string]bool{}}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(strings.Join(r.script, ";\n"))
		}
	})
	r.source = &shop{database: newDatabase(t, servers[0], name, &r.script), rand: r.rand}
	r.source.createSchema()
	kind := []string{"created by the sink", "with the source's schema", "on another kind of server"}[seed%3]
	r.target = newDatabase(t, servers[seed%3/2], name+"_copy", &r.script)
	sink := map[string]any{
		"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics.regex": `db\..*`, "collection.name.format": "${source.table}",
		"connection.url": fmt.Sprintf("jdbc:%s://127.0.0.1:%s/%s", r.target.server.Scheme, r.target.server.Port, r.target.name), "connection.username": r.target.server.Admin,
		"insert.mode": "upsert", "primary.key.mode": "record_key", "delete.enabled": true, "truncate.enabled": true, "schema.evolution": "basic",
	}
	if count("copy " + kind); seed%3 == 1 {
		r.target.copySchema(r.source.database)
		sink["write.as.replica"], r.mayDiffer["customers"] = true, !r.target.isPostgres() // MySQL's triggers run for a replica too
	}
	r.source.write()
	r.worker = cdc.StartWorker(t)
	r.admin = kadm.NewClient(rig.NewClient(t, []string{r.worker.Broker}))
	r.worker.Create("source", r.sourceConfig(seed))
	r.worker.Create("sink", sink)
	r.awaitCaughtUp()
	return r
}

func (r *run) namespace() string { return r.source.either("public", r.source.name) }

func (r *run) topics() (all []string) {
	for _, c := range columns {
		all = append(all, "db."+r.namespace()+"."+c.table)
	}
	return all
}

func (r *run) sourceConfig(seed uint64) map[string]any {
	c := map[string]any{
		"database.hostname": "127.0.0.1", "database.port": r.source.server.Port, "database.user": r.source.server.Admin, "topic.prefix": "db",
		"table.include.list": r.namespace() + `\.(customers|orders|prices|events)`, "signal.data.collection": r.namespace() + ".signals",
		"skipped.operations": "none", "snapshot.mode": "when_needed",
		"topic.creation.default.partitions": 1 + 2*r.rand.IntN(2), "topic.creation.default.replication.factor": 1,
	}
	if r.source.isPostgres() {
		c["connector.class"], c["publish.via.partition.root"] = "io.debezium.connector.postgresql.PostgresConnector", true
		c["database.dbname"], c["slot.name"] = r.source.name, r.source.name
	} else {
		c["connector.class"], c["database.server.id"] = "io.debezium.connector.mysql.MySqlConnector", 7000+seed
	}
	return c
}

func (r *run) takeSteps() {
	steps := slices.DeleteFunc(allSteps(), func(s step) bool { return *only != "" && !slices.Contains(strings.Split(*only, ","), s.name) })
	r.rand.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	for _, s := range steps[:min(len(steps), 4)] {
		r.script = append(r.script, "-- "+s.name)
		s.take(r)
		if r.count(s.name); r.rand.IntN(3) == 0 {
			r.compare()
		}
	}
	r.compare()
}
