package binlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/logevent"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// randomSteps returns the steps of a transaction, and the captured rows that it leaves.
func randomSteps(r *rand.Rand) (steps, rows []string) {
	var savepoints []int
	for range r.IntN(10) {
		switch a, b, n := fmt.Sprint(r.IntN(1e5)), fmt.Sprint(r.IntN(1e5)), r.IntN(6); {
		case n == 0:
			steps, savepoints = append(steps, fmt.Sprint("SAVEPOINT s", len(savepoints))), append(savepoints, len(rows))
		case n == 1 && len(savepoints) > 0:
			to := r.IntN(len(savepoints))
			steps, rows, savepoints = append(steps, fmt.Sprint("ROLLBACK TO S", to)), rows[:savepoints[to]], savepoints[:to+1]
		case n == 2:
			steps = append(steps, "x:"+a)
		default:
			steps, rows = append(steps, fmt.Sprintf("%c:%s,%s", 'a'+n, a, b)), append(rows, a, b)
		}
	}
	return steps, rows
}

func writeRandomHistory(r *rand.Rand, s *fakeServer) (want []string) {
	undecided := map[string][]string{}
	for range 30 {
		steps, rows := randomSteps(r)
		xid := fmt.Sprint("x", r.IntN(3))
		switch held, isPrepared := undecided[xid]; {
		case r.IntN(4) == 0:
			s.commit(steps...)
			want = append(want, rows...)
		case r.IntN(8) == 0:
			s.write(slices.Concat([]string{"BEGIN"}, steps, []string{"ROLLBACK"})...)
		case r.IntN(8) == 0:
			s.write("TRUNCATE t")
			want = append(want, "TRUNCATE t")
		case r.IntN(4) == 0:
			s.restart()
		case !isPrepared:
			s.prepare(xid, steps...)
			undecided[xid] = rows
		case r.IntN(3) == 0:
			s.write("XA ROLLBACK " + xid)
			delete(undecided, xid)
		default:
			s.write("XA COMMIT " + xid)
			delete(undecided, xid)
			want = append(want, held...)
		}
	}
	return want
}

func TestRandomHistoriesWithRestarts(t *testing.T) {
	for seed := range testkit.Size[uint64](40, 5000) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r, s := rand.New(rand.NewPCG(seed, 0)), newServer([]string{"ON", "OFF"}[seed%2])
			at := s.oldest(t)
			for want := writeRandomHistory(r, s); len(want) > 0; {
				n := min(1+r.IntN(8), len(want))
				s.want(t, at, n, want[:n]...)
				want = want[n:]
			}
			s.want(t, at, all)
			end, err := (&session{query: (&fakeConn{fakeServer: s}).Query}).current()
			if err != nil || at.Partial() || !at.Covers(end) {
				t.Errorf("the reader is at %v, and the binlog ends at %v, %v", at.Offset(), end, err)
			}
		})
	}
}

func TestFailureOfEachCall(t *testing.T) {
	s, broken := newServer("ON"), errors.New("broken")
	start := s.oldest(t)
	s.prepare("p", "t:3")
	s.want(t, start, all)
	s.rotate()
	s.commit("t:1,2")
	s.write("XA COMMIT p")
	for failing := 1; ; failing++ {
		calls, at := 0, *start
		s.intercept = func(string) error {
			if calls++; calls == failing {
				return broken
			}
			return nil
		}
		got, err := read(t, s.options(), &at, all)
		if calls < failing {
			return
		}
		if !errors.Is(err, broken) || errors.Is(err, ErrLost) || s.open != 0 {
			t.Fatalf("call %d: got %q, %v, and %d open connections", failing, got, err, s.open)
		}
		s.want(t, &at, all, []string{"1", "2", "3"}[len(got):]...)
	}
}

func TestLargeTransactionsAreReadAgain(t *testing.T) {
	s, half := newServer("ON"), "t:large"+strings.Repeat(".", maxBuffered/2)
	at := s.oldest(t)
	s.prepare("p", half)
	s.prepare("q", half, "t:3")
	s.commit("t:1", "SAVEPOINT s", half, "ROLLBACK TO s", half, "t:2")
	s.write("XA COMMIT q")
	starts := 0
	s.intercept = func(call string) error {
		if call == "start" {
			starts++
		}
		return nil
	}
	s.want(t, at, all, "1", "large", "2", "large", "3")
	if starts != 4 {
		t.Errorf("got %d streams, want one to verify, one to follow, and two to read again", starts)
	}
}

func TestFiltersChangeInsideATransaction(t *testing.T) {
	s := newServer("OFF")
	at, o := s.oldest(t), s.options()
	s.commit("x:1,2", "t:3,4")
	o.Captures = func(string, string) bool { return true }
	if got, err := read(t, o, at, 3); err != nil || !at.Partial() {
		t.Fatalf("got %q, %v at %v", got, err, at.Offset())
	}
	s.want(t, at, all, "4")
}

func TestFailoverInsideATransaction(t *testing.T) {
	primary, replica := newServer("ON"), newServer("ON")
	at := primary.oldest(t)
	primary.commit("t:1,2,3")
	primary.want(t, at, 2, "1", "2")
	replica.id, replica.last = replicaID, 1
	replica.commit("t:4,5") // in another order
	if _, err := Verify(t.Context(), replica.options(), *at); !errors.Is(err, ErrLost) {
		t.Fatalf("without the unfinished transaction: got %v", err)
	}
	replica.last = 0
	replica.commit("t:1", "t:2,3") // in other events
	replica.want(t, at, 1, "4")
	replica.want(t, at, all, "5", "3")
}

func TestUnreadable(t *testing.T) {
	damage := func(edit func(rows []byte)) func(*fakeServer) {
		return func(s *fakeServer) {
			s.commit("t:secret")
			edit(s.events[len(s.events)-2].Body)
		}
	}
	for want, write := range map[string]func(*fakeServer){
		"table d.t: " + ErrStatement.Error(): func(s *fakeServer) { s.commit("DELETE FROM x", "UPDATE t SET c = 'secret'", "DELETE FROM t") },
		"stored function":                    func(s *fakeServer) { s.write("BEGIN", "SELECT f('secret')", "ROLLBACK") },
		"incident":                           func(s *fakeServer) { s.append(replication.INCIDENT_EVENT, "", "") },
		"unknown type 99":                    func(s *fakeServer) { s.commit("#99") },
		"without their table map":            func(s *fakeServer) { s.commit("#30") },
		"savepoint":                          func(s *fakeServer) { s.commit("SAVEPOINT e", "t:1", "ROLLBACK TO é") },
		"its end":                            func(s *fakeServer) { s.write("BEGIN", "t:1") },
		"XA transaction p":                   func(s *fakeServer) { s.write("XA COMMIT p") },
		"binlog_row_image":                   damage(func(rows []byte) { rows[9] = 0 }),
		"malformed":                          damage(func(rows []byte) { rows[11]++ }),
	} {
		s := newServer("ON")
		at := s.oldest(t)
		write(s)
		s.commit("t:next")
		first, _ := read(t, s.options(), at, 1)
		if len(first) != 1 || !strings.Contains(first[0], want) || strings.Contains(first[0], "secret") {
			t.Fatalf("got %q, want %q", first, want)
		}
		s.want(t, at, all, first[0], "next")
	}
}

func TestTransactionCutOffByACrash(t *testing.T) {
	s := newServer("OFF")
	at := s.oldest(t)
	s.write("BEGIN", "t:1")
	s.restart()
	s.write("BEGIN", "t:2", "COMMIT")
	s.want(t, at, all, "2")
}

func TestStreamErrors(t *testing.T) {
	for _, c := range []struct {
		event int
		err   error
		want  string
	}{
		{1, &mysql.MyError{Code: 1236}, ErrLost.Error()},
		{2, &mysql.MyError{Code: 1236}, "If this persists"},
		{2, logevent.ErrMalformed, "If this persists"},
		{2, &mysql.MyError{Code: 4052}, "database.server.id"},
	} {
		s, events := newServer("ON"), 0
		s.commit("t:1")
		s.intercept = func(call string) error {
			if call == "next 7" {
				if events++; events == c.event {
					return c.err
				}
			}
			return nil
		}
		if _, err := read(t, s.options(), s.oldest(t), all); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func TestResetUnderAnOpenStream(t *testing.T) {
	idle := func(s *fakeServer) {
		for range 30 {
			s.append(replication.HEARTBEAT_EVENT, "", "")
		}
	}
	for _, wait := range []func(*fakeServer){idle, (*fakeServer).rotate} {
		s := newServer("ON")
		wait(s)
		s.commit("t:1")
		s.intercept = func(call string) error {
			if call == "next 7" {
				s.resets = 1
			}
			return nil
		}
		if got, err := read(t, s.options(), s.oldest(t), all); len(got) > 0 || !errors.Is(err, errChanged) {
			t.Errorf("got %q, %v", got, err)
		}
	}
}
