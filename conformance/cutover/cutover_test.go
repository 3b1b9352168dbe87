package cutover

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

var (
	first = flag.Uint64("seed", 1, "the first seed")
	seeds = flag.Uint64("seeds", 3, "how many seeds run on each pair")

	servers = map[string]*rig.Server{
		"postgres": rig.PostgreSQL("wal_level=logical", "max_replication_slots=100", "max_wal_senders=30", "max_connections=200"),
		"mysql":    rig.BinlogServer(),
	}
)

func TestMain(m *testing.M) {
	testkit.SmallFlags(map[string]string{"seeds": "1"})
	cleanUp := copycmd.Isolate()
	code := rig.Main(m, servers["postgres"], servers["mysql"])
	cleanUp()
	os.Exit(code)
}

func TestTargetTakesOver(t *testing.T) {
	pairs := []string{"postgres-postgres", "mysql-mysql", "postgres-mysql", "mysql-postgres", "postgres-sqlite", "mysql-sqlite"}
	for i, pair := range pairs[:testkit.Size(2, len(pairs))] {
		for seed := *first; seed < *first+*seeds; seed++ {
			t.Run(fmt.Sprint(pair, "/", seed), func(t *testing.T) {
				t.Parallel()
				from, to, _ := strings.Cut(pair, "-")
				name := fmt.Sprint("app", i, "_", seed)
				a := &app{
					t: t, rand: rand.New(rand.NewPCG(seed, uint64(i))), sameKind: from == to, has: map[string]bool{},
					source: side{Database: copycmd.Create(t, servers[from], name), name: "source"},
					target: side{Database: copycmd.Create(t, servers[to], name+"_next"), name: "target"},
				}
				t.Cleanup(func() {
					if t.Failed() {
						t.Log(strings.Join(a.script, ";\n"))
					}
				})
				a.install()
				u := &user{app: a, command: copycmd.New(t, a.source.URL, a.target.URL)}
				u.load()
				u.follow()
				u.finish()
				a.judge()
				t.Log(strings.Join(u.steps, ", "))
			})
		}
	}
}

// user runs the commands.
type user struct {
	*app
	command *copycmd.Copy
	process *rig.Process
	steps   []string
}

func (u *user) note(step string) {
	u.steps, u.script = append(u.steps, step), append(u.script, "-- "+step)
}

// inTarget returns the number that a query finds, or -1 if it fails.
func (u *user) inTarget(query string) (n int) {
	if u.target.QueryRowContext(u.t.Context(), query).Scan(&n) != nil {
		return -1
	}
	return n
}

// load starts the copy, and kills it when the target has its tables, and again when it has the first rows.
func (u *user) load() {
	const count = "SELECT count(*) FROM customers"
	u.process = u.command.Spawn("run", func() bool { return true })
	for _, least := range []int{0, 1} {
		rig.Wait(u.t, "the first tables and rows", func() bool {
			if _, err := u.source.ExecContext(u.t.Context(), "UPDATE bulk SET n = n + 1 WHERE id % 1000 = 40"); err != nil || u.process.HasExited() {
				u.t.Fatal("the source refuses an update, or the copy has exited: ", err)
			}
			return u.inTarget(count) >= least
		})
		u.process.Kill()
		if u.inTarget("SELECT count(*) FROM bulk") < testkit.Size(1<<12, 1<<15)/2 {
			u.note("kill during the load")
		}
		u.write(5)
		u.process.Start()
	}
}

// follow migrates while the copy loads, follows or is down. After the load, it truncates one table and rewrites another.
func (u *user) follow() {
	for i := range 16 {
		switch n := u.rand.IntN(8); {
		case i == 6:
			u.awaitFollowing()
			u.must("TRUNCATE orders")
			u.note("truncate")
		case i == 9:
			u.must(u.textOf(rewrite))
			u.note("rewrite")
		case n < 5:
			u.note(u.toggle(pick(u.rand, u.possible())))
		case n == 5:
			u.process.Kill()
			u.note("kill")
			u.note(u.toggle(pick(u.rand, u.possible())))
			u.write(10)
			u.process.Start()
		default:
			u.awaitFollowing()
		}
		u.write(10)
	}
}

// awaitFollowing waits until the target has a new row, and the status has no problem.
func (u *user) awaitFollowing() {
	u.t.Helper()
	u.must("INSERT INTO customers (id, email, name) VALUES ($id, 'c$id', 'mark')")
	marked := fmt.Sprint("SELECT count(*) FROM customers WHERE id = ", -u.lastID)
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for deadline := time.Now().Add(3 * time.Minute); ; {
		status := u.command.Status()
		if u.inTarget(marked) == 1 && status.State == "following" && len(status.Problems) == 0 {
			return
		} else if (<-tick.C).After(deadline) {
			u.t.Fatalf("the copy does not follow: %+v", status)
		}
	}
}

// finish kills a first attempt after some lines of its output, or when the target gets a foreign key. The second one must succeed.
func (u *user) finish() {
	var accepted []string
	if !u.sameKind && u.has["view"] {
		if r := u.command.Do("finish"); r.Code != 1 || !strings.Contains(r.Err, "totals") {
			u.t.Fatalf("finish has not refused for the view: %+v", r)
		}
		accepted = []string{"--accept", "*totals"}
	}
	lines, attempt := 1+u.rand.IntN(5), u.command.Spawn("finish", func() bool { return true }, accepted...)
	keys := "SELECT count(*) FROM information_schema.referential_constraints WHERE constraint_schema = " + u.textOf(text{"'public'", "database()"})
	rig.Wait(u.t, "the progress of finish", func() bool {
		return attempt.Printed("\n") >= lines || attempt.HasExited() || u.sameKind && u.inTarget(keys) > 0
	})
	if attempt.Kill(); attempt.Printed("can take over") == 0 {
		u.note("kill during finish")
		u.command.Must("finish", accepted...)
	} else {
		u.command.Do("remove") // it fails if the kill has left no trace, and the judge sees any that stays
	}
}
