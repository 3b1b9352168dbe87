package verify

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// fixture compares two files of SQLite, in simulated time.
type fixture struct {
	t        *testing.T
	from, to *sqldb.DB
	Options
}

func simulate(t *testing.T, test func(*fixture), statements ...string) {
	t.Helper()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, Options: Options{MaxLag: 30 * time.Second, Clock: env.RealClock(), Say: t.Logf}}
		for name, db := range map[string]**sqldb.DB{"from": &f.from, "to": &f.to} {
			var err error
			if *db, err = sqldb.Open(t.Context(), sqldb.Endpoint{Kind: sqldb.SQLite, Database: filepath.Join(dir, name)}, sqldb.Write); err != nil {
				t.Fatal(err)
			}
			defer (*db).Close(t.Context())
			f.exec(*db, append([]string{"PRAGMA synchronous = OFF"}, statements...)...)
		}
		test(f)
	})
}

func (f *fixture) exec(db *sqldb.DB, statements ...string) {
	f.t.Helper()
	if err := db.Exec(f.t.Context(), statements...); err != nil {
		f.t.Fatal(err)
	}
}

// each calls a function between the samples of a verification, with the time since its start. The function plays the copy.
func (f *fixture) each(step func(elapsed time.Duration) Progress) {
	start := time.Now()
	f.Progress = func(context.Context) Progress { return step(time.Since(start)) }
}

// expect verifies, and compares a summary of the first table.
func (f *fixture) expect(want string) *TableReport {
	f.t.Helper()
	report, err := Run(f.t.Context(), f.from, f.to, f.Options)
	if err != nil {
		f.t.Fatal(err)
	}
	r := report.Tables[0]
	got := []string{report.Result}
	for _, row := range slices.Concat(r.Different, r.Undecided) {
		got = append(got, row.Kind+" "+row.Key)
	}
	if text := strings.TrimSuffix(strings.Join(append(got, r.Reason), "; "), "; "); text != want {
		f.t.Errorf("got %q, want %q", text, want)
	}
	return r
}

const stock = "CREATE TABLE stock (id INTEGER PRIMARY KEY, n INT); INSERT INTO stock VALUES (1, 0), (2, 0), (3, 0)"

func TestDifferencesAreFoundAndCanBeSelected(t *testing.T) {
	t.Parallel()
	simulate(t, func(f *fixture) {
		f.expect("equal")
		f.exec(f.to, "UPDATE stock SET n = NULL WHERE id = 1", "UPDATE stock SET id = 4 WHERE id = 2")
		r := f.expect("different; changed id=1; missing id=2; extra id=4")
		if got := fmt.Sprint(r.Remedy(false, 1)); got != `{["id" = '4'] ["id" IN ('1', '2', '4')] delete 1 row from the copy, and send 2 rows again}` {
			t.Error(got)
		}
	}, stock)
}

func TestLagIsNoDifferenceWhileRowsArrive(t *testing.T) {
	t.Parallel()
	simulate(t, func(f *fixture) {
		f.exec(f.from, "UPDATE stock SET n = 1")
		f.each(func(elapsed time.Duration) Progress {
			f.exec(f.to, fmt.Sprint("UPDATE stock SET n = 1 WHERE id <= ", int(elapsed/(25*time.Second))))
			return Progress{}
		})
		f.expect("equal")
	}, stock)
}

func TestKnownLagDecides(t *testing.T) {
	t.Parallel()
	simulate(t, func(f *fixture) {
		f.exec(f.from, "UPDATE stock SET n = 1 WHERE id < 3")
		f.each(func(time.Duration) Progress { return Progress{Tables: []string{"stock"}} })
		f.expect("undecided; changed id=1; changed id=2; the copy is behind, and makes no progress")
		f.each(func(elapsed time.Duration) Progress {
			p := Progress{Tables: []string{"stock"}, Moved: time.Now()}
			if elapsed > time.Minute {
				f.exec(f.to, "UPDATE stock SET n = 1 WHERE id = 1")
				p.Until = time.Now()
			}
			return p
		})
		f.expect("different; changed id=2")
	}, stock)
}

func TestRowThatKeepsChanging(t *testing.T) {
	t.Parallel()
	simulate(t, func(f *fixture) {
		f.exec(f.from, "UPDATE stock SET n = 100 WHERE id < 3")
		f.each(func(time.Duration) Progress { // the first row is seen with an earlier value of the source, and the second never
			f.exec(f.from, "UPDATE stock SET n = n + 2 WHERE id < 3")
			f.exec(f.to, "UPDATE stock SET n = max(n + 2, 97 + id) WHERE id < 3")
			return Progress{}
		})
		f.expect("undecided; changed id=2; the rows keep changing")
	}, stock)
}

func TestMigrationsDuringAVerification(t *testing.T) {
	t.Parallel()
	simulate(t, func(f *fixture) {
		f.exec(f.from, "ALTER TABLE stock ADD note TEXT", "UPDATE stock SET n = 1 WHERE id = 1")
		steps := [][2]string{{"", "ALTER TABLE stock ADD note TEXT"}, {"ALTER TABLE stock RENAME TO gone", ""}}
		f.exec(f.from, "CREATE TABLE zones (id INT PRIMARY KEY)")
		f.each(func(time.Duration) Progress {
			if len(steps) > 0 {
				f.exec(f.from, steps[0][0])
				f.exec(f.to, steps[0][1])
				steps = steps[1:]
			}
			return Progress{}
		})
		if r := f.expect("different"); r.Table != "zones" || !r.MissingTable {
			t.Errorf("%+v", r)
		}
	}, stock)
}

func TestRowsWithoutAUsableKey(t *testing.T) {
	t.Parallel()
	simulate(t, func(f *fixture) {
		f.exec(f.to, "INSERT INTO a VALUES (NULL, 1), ('x', 2)")
		f.expect("different; extra k='x'; extra k=NULL")
	}, "CREATE TABLE a (k TEXT PRIMARY KEY, n INT)")
	simulate(t, func(f *fixture) {
		f.exec(f.to, "INSERT INTO a VALUES (1, '')")
		f.expect("different; repeated k='1', n=''")
	}, "CREATE TABLE a (k, n); INSERT INTO a VALUES (1, ''), (1, NULL)")
}

func TestKeyThatIsStoredAsAnotherType(t *testing.T) {
	t.Parallel()
	for declared, value := range map[string]string{"BLOB": "'x'", "TEXT": "X'78'"} {
		simulate(t, func(f *fixture) {
			f.exec(f.to, "INSERT INTO a VALUES ("+value+")")
			r := f.expect("different; extra k=" + map[string]string{"BLOB": `'\x78'`, "TEXT": "'x'"}[declared])
			for _, condition := range r.Remedy(false, 1).Deletions {
				f.exec(f.to, "DELETE FROM a WHERE "+condition)
			}
			f.expect("equal")
		}, "CREATE TABLE a (k "+declared+" PRIMARY KEY)")
	}
}

// Each page has one row. The column takes two of its keys for equal, so the next page skips one of them.
func TestQuietTableIsCounted(t *testing.T) {
	t.Parallel()
	simulate(t, func(f *fixture) {
		f.Quiet, f.Rate = true, 4
		f.expect("equal")
		f.exec(f.to, "INSERT INTO a VALUES ('a')")
		f.expect("different; extra k='a'")
	}, "CREATE TABLE a (k TEXT COLLATE NOCASE, PRIMARY KEY (k COLLATE BINARY)); INSERT INTO a VALUES ('A'), ('B')")
}

func TestQuietTableIsEqualOnlyByAScan(t *testing.T) {
	t.Parallel()
	simulate(t, func(f *fixture) {
		f.Quiet = true
		f.exec(f.to, "UPDATE stock SET n = 1 WHERE id = 1")
		f.each(func(time.Duration) Progress { // the difference moves on before each sample
			f.exec(f.to, "UPDATE stock SET n = 1 - n WHERE id < 3")
			return Progress{}
		})
		f.expect("undecided; its rows differ in each scan, but not when they are read again")
	}, stock)
}

func TestEarlierResultLastsUntilTheSourceChanges(t *testing.T) {
	t.Parallel()
	simulate(t, func(f *fixture) {
		f.Quiet = true
		f.Earlier = &Report{Tables: []*TableReport{f.expect("equal")}}
		f.exec(f.to, "DELETE FROM stock WHERE id = 3")
		f.expect("equal")
		f.exec(f.from, "UPDATE stock SET n = 1 WHERE id = 1")
		f.expect("different; changed id=1; missing id=3")
	}, stock)
}

// The rows are in opposite orders. At full size, they are too many for the memory of the matcher.
func TestTableWithoutAKeyIsAMultiset(t *testing.T) {
	t.Parallel()
	simulate(t, func(f *fixture) {
		rows := fmt.Sprintf(`WITH RECURSIVE s(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s WHERE n < 79)
			INSERT INTO a SELECT n / 2, hex(zeroblob(%d)) FROM s ORDER BY n `, testkit.Size(1, 1<<19))
		f.exec(f.from, rows+"ASC", "INSERT INTO a VALUES (-1, ''), (-1, ''), (-2, '')")
		f.exec(f.to, rows+"DESC", "INSERT INTO a VALUES (-1, ''), (-1, ''), (-2, '')")
		f.expect("equal")
		f.exec(f.from, "DELETE FROM a WHERE n >= 0")
		f.exec(f.to, "DELETE FROM a", "INSERT INTO a VALUES (-1, ''), (-2, ''), (-2, '')")
		f.expect("different; repeated n=-1, s=''; repeated n=-2, s=''")
	}, "CREATE TABLE a (n INT, s TEXT)")
}

func TestPendingTableIsUndecided(t *testing.T) {
	t.Parallel()
	simulate(t, func(f *fixture) {
		f.Pending = map[string]string{"stock": "it is copied later"}
		f.expect("undecided; it is copied later")
	}, stock)
}

func TestChunksAndRate(t *testing.T) {
	t.Parallel()
	simulate(t, func(f *fixture) {
		f.Rate = 20
		start := time.Now()
		if r := f.expect("equal"); r.Rows != 100 || time.Since(start) != 5*time.Second {
			t.Errorf("%d rows in %v", r.Rows, time.Since(start))
		}
	}, `CREATE TABLE a (k TEXT, n INT, PRIMARY KEY (k, n));
		WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 100) INSERT INTO a SELECT 'it''s ' || (n % 7), n FROM s`)
}

func TestNothingToCompareIsAnError(t *testing.T) {
	t.Parallel()
	simulate(t, func(f *fixture) {
		if _, err := Run(f.t.Context(), f.from, f.from, f.Options); !errors.Is(err, ErrSameDatabase) {
			t.Error(err)
		}
		f.Selection.Tables = []string{"stok"}
		if _, err := Run(f.t.Context(), f.from, f.to, f.Options); err == nil {
			t.Error("no error")
		}
	}, stock)
}

func TestMatcherEqualsCounting(t *testing.T) {
	t.Parallel()
	for _, maxBytes := range []int{1 << 20, 20_000, 500} {
		random, m, want := rand.New(rand.NewPCG(uint64(maxBytes), 0)), newMatcher(maxBytes, 0), map[string]int{}
		for range 3000 {
			n, side := random.Uint64N(700), random.IntN(2)
			want[fmt.Sprint(n)] += 1 - 2*side
			if err := m.add(combine(n, 0), unmatched{side, 1, fmt.Append(nil, n)}); err != nil {
				t.Fatal(err)
			}
		}
		if err := m.finish(func(u unmatched) { want[string(u.key)] -= u.count * (1 - 2*u.side) }); err != nil {
			t.Fatal(err)
		}
		m.close()
		for key, n := range want {
			if n != 0 {
				t.Errorf("with %d bytes, %s is off by %d", maxBytes, key, n)
			}
		}
	}
}

func TestMatcherWithoutSpace(t *testing.T) {
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	m := newMatcher(1, 0)
	if err := errors.Join(m.add(1, unmatched{0, 1, nil}), m.add(2, unmatched{0, 1, nil})); err == nil || !strings.Contains(err.Error(), "set TMPDIR") {
		t.Error(err)
	}
}
