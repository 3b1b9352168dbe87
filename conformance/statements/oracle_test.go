package statements

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/internal/tools/query"

	"github.com/weirstream/weir/conformance/rig"
)

var (
	firstSeed  = flag.Uint64("seed", 1, "the first seed")
	seeds      = flag.Uint64("seeds", 100, "how many seeds run")
	statements = flag.Int("statements", 1000, "how many statements each seed has")
	maxFaults  = flag.Int("faults", 20, "after how many wrong answers the test ends")

	postgres = rig.PostgreSQL("timezone=UTC", "jit=off", "max_parallel_workers_per_gather=0", "log_min_messages=fatal")
)

func TestMain(m *testing.M) {
	testkit.SmallFlags(map[string]string{"seeds": "4", "statements": "500"})
	os.Exit(rig.Main(m, postgres))
}

type outcome string

const (
	equal    outcome = "equal"
	bothFail outcome = "both fail"
	refused  outcome = "refused"
	differs  outcome = "differs"
	answered outcome = "answered although PostgreSQL fails"
	// lazy is the same for an error in a value that the answer may not need. SQL leaves open whether it is computed.
	lazy outcome = "answered, perhaps by lazy evaluation"
)

func TestAnswersEqualPostgres(t *testing.T) {
	postgres.Use(t)
	execute(t, connect(t, "postgres"), "drop database if exists statements with (force)")
	execute(t, connect(t, "postgres"), "create database statements template template0 lc_collate 'C' lc_ctype 'C.UTF-8'")
	addr, all := rig.StartWeir(t).Addr(), &tally{counts: map[outcome]int{}, reasons: map[outcome]map[string]*reason{}}
	t.Cleanup(func() { all.judge(t) })
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			t.Parallel()
			if !all.hasEnoughFaults() {
				runSeed(t, addr, seed, all)
			}
		})
	}
}

func runSeed(t *testing.T, addr string, seed uint64, all *tally) {
	random := rand.New(rand.NewPCG(seed, 0))
	p := pair{T: t, conn: connect(t, "statements"), options: query.Options{
		Client: rig.NewClient(t, []string{addr}), Reader: &readable.Reader{}, Limits: query.Limits{Time: time.Minute, Memory: 256 << 20, Disk: 1 << 30},
	}}
	var tables []table
	for i, hasEnvelope := range []bool{false, true, random.IntN(3) == 0} {
		tables = append(tables, randomTable(random, fmt.Sprintf("%c_%d", 'a'+i, seed), hasEnvelope))
		p.load(tables[i], random)
	}
	for i := 0; i < *statements && !all.hasEnoughFaults(); i++ {
		g := generator{Rand: rand.New(rand.NewPCG(seed, uint64(i+1))), tables: tables, hasPowers: p.hasPowers()}
		st := g.statement()
		result, detail := p.compare(st)
		if all.add(result, detail, st.sql); result == differs || result == answered {
			sql, detail := p.shrink(st, result, detail)
			t.Errorf("-seed %d, statement %d: %s\n%s\n%s", seed, i+1, result, sql, detail)
		}
	}
	for _, table := range tables { // each statement lists the topics
		_, err := kadm.NewClient(p.options.Client).DeleteTopic(t.Context(), table.name)
		must(t, err)
	}
}

// pair is Weir and PostgreSQL with the same tables.
type pair struct {
	*testing.T
	conn    *pgconn.PgConn
	options query.Options
}

// hasPowers reports whether the server gives a whole power of a numeric the scale that Weir does.
func (p pair) hasPowers() bool { return p.conn.ParameterStatus("server_version") >= "16" }

func (p pair) load(t table, random *rand.Rand) {
	execute(p.T, p.conn, t.script)
	partitions := 1 + random.Int32N(2)
	rig.CreateTopic(p.T, p.options.Client, t.name, partitions, nil)
	var records []*kgo.Record
	for _, i := range random.Perm(len(t.records)) {
		records = append(records, &kgo.Record{Topic: t.name, Partition: random.Int32N(partitions), Value: []byte(t.records[i])})
	}
	must(p.T, p.options.Client.ProduceSync(p.Context(), records...).FirstErr())
}

func (p pair) compare(st statement) (result outcome, detail string) {
	defer func() {
		if cause := recover(); cause != nil {
			panic(fmt.Sprint(cause, " in ", st.sql))
		}
	}()
	want, err := askPostgres(p.Context(), p.conn, st.sql)
	failure, fails := errors.AsType[*pgconn.PgError](err)
	if !fails {
		must(p.T, err)
	}
	got, width, refusal := askWeir(p.Context(), p.options, st.sql, want.types)
	switch {
	case fails && refusal != nil:
		return bothFail, failure.Message
	case fails && !st.isEager && strings.HasPrefix(failure.Code, "22"): // the class of errors in values
		return lazy, failure.Message
	case fails:
		return answered, failure.Message
	case refusal != nil:
		return refused, refusal.Error()
	case width != len(want.types):
		return differs, fmt.Sprintf("PostgreSQL has %d columns, and Weir %d", len(want.types), width)
	}
	if detail = want.difference(got, st.isOrdered); detail != "" {
		return differs, detail
	}
	return equal, ""
}

// shrink returns the shortest part of a statement that has its fault.
func (p pair) shrink(st statement, fault outcome, detail string) (sql, itsDetail string) {
	for _, sql := range st.smaller {
		if result, own := p.compare(statement{sql: sql, isEager: true}); result == fault && (fault == differs || own == detail) {
			return sql, own
		}
	}
	return st.sql, detail
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T, database string) *pgconn.PgConn {
	conn, err := pgconn.Connect(t.Context(), postgres.DSN(postgres.Admin, database))
	must(t, err)
	t.Cleanup(func() { conn.Close(context.WithoutCancel(t.Context())) })
	return conn
}

func execute(t *testing.T, conn *pgconn.PgConn, script string) {
	t.Helper()
	must(t, conn.Exec(t.Context(), script).Close())
}

// tally counts the outcomes of all seeds.
type tally struct {
	mu      sync.Mutex
	counts  map[outcome]int
	reasons map[outcome]map[string]*reason
}

// reason is the errors that are alike, with the shortest statement that has one.
type reason struct {
	count        int
	message, sql string
}

var particulars = regexp.MustCompile(`(?s)\n.*|"[^"]*"|'[^']*'|\d+`)

func (a *tally) add(result outcome, message, sql string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.counts[result]++
	if a.reasons[result] == nil {
		a.reasons[result] = map[string]*reason{}
	}
	alike := particulars.ReplaceAllString(message, "")
	r := cmp.Or(a.reasons[result][alike], &reason{})
	if r.count++; r.count == 1 || len(sql) < len(r.sql) {
		r.message, r.sql = message, sql
	}
	a.reasons[result][alike] = r
}

func (a *tally) hasEnoughFaults() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.counts[differs]+a.counts[answered] >= *maxFaults
}

func (a *tally) judge(t *testing.T) {
	total, report := 0, ""
	for _, count := range a.counts {
		total += count
	}
	share := func(result outcome) float64 { return 100 * float64(a.counts[result]) / float64(total) }
	for _, result := range []outcome{bothFail, lazy, refused} {
		reasons := slices.SortedFunc(maps.Values(a.reasons[result]), func(x, y *reason) int { return cmp.Or(y.count-x.count, cmp.Compare(x.sql, y.sql)) })
		for _, r := range reasons[:min(len(reasons), 25)] {
			t.Logf("%s, %d times: %s\n%.600s", result, r.count, r.message, r.sql)
		}
	}
	for _, result := range []outcome{equal, bothFail, refused, differs, answered, lazy} {
		report += fmt.Sprintf("\n%7d %5.2f %% %s", a.counts[result], share(result), result)
	}
	t.Logf("%d statements:%s", total, report)
	if share(refused) >= 5 {
		t.Errorf("%.2f %% are refused, want less than 5 %%", share(refused))
	}
	if a.counts[lazy] > 2 && share(lazy) > 0.5 {
		t.Errorf("%.2f %% are answered although PostgreSQL fails on a value, want at most 0.5 %%", share(lazy))
	}
	if valid := share(equal) + share(refused) + share(differs); total >= 500 && valid < 85 {
		t.Errorf("PostgreSQL answers %.2f %% of the statements, want at least 85 %%", valid)
	}
}
