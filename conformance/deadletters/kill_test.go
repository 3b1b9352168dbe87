package deadletters

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"

	"github.com/weirstream/weir/conformance/rig"
)

// deadLetterCount returns the number of dead letters to test with.
func deadLetterCount(t *testing.T) int {
	t.Helper()
	n, err := strconv.Atoi(os.Getenv("CONFORMANCE_LETTERS"))
	if err != nil {
		return 20_000
	}
	return n
}

// fill writes n dead letters with five kinds of error. The first half all have the first kind.
func (fx *fixture) fill(n int) {
	fx.t.Helper()
	fx.createTopics(4, "dlq.billing", "billing.retry", "orders", "shipping.retry")
	kinds := []dlqheaders.Error{
		{Class: "TimeoutError", Message: "no response after 5s"},
		{Class: "ParseError", Message: "no number"},
		{Class: "RangeError", Message: "too large"},
		{Class: "StateError", Message: "order is closed"},
		{Class: "AuthError", Message: "unknown user"},
	}
	for i := range n {
		kind := kinds[0]
		if i >= n/2 {
			kind = kinds[1+i%4]
		}
		fx.cl.Produce(fx.t.Context(), newDeadLetter(fmt.Sprintf(`{"order": %d, "note": %q}`, i, strings.Repeat("tea ", 100)), kind), func(_ *kgo.Record, err error) {
			if err != nil {
				fx.t.Error(err)
			}
		})
	}
	if err := fx.cl.Flush(fx.t.Context()); err != nil {
		fx.t.Fatal(err)
	}
}

// recordCount returns the number of records in a topic, including transaction markers.
func (fx *fixture) recordCount(topic string) (n int64) {
	ends, err := fx.adm.ListEndOffsets(fx.t.Context(), topic)
	if err != nil {
		fx.t.Fatal(err)
	}
	ends.Each(func(o kadm.ListedOffset) { n += o.Offset })
	return n
}

// TestReplayIsKilled replays half of the dead letters by a filter and kills the replay five times. Each must reach
// the group that failed exactly once, and no other group. Before that, it checks that queries take at most a second.
func TestReplayIsKilled(t *testing.T) {
	n := deadLetterCount(t)
	fx := newFixture(t)
	fx.fill(n)
	url := fx.serve()
	fx.checkQueries(url, n)

	args := []string{"dlq", "replay", "dlq.billing", "--text", "no response", "-b", fx.addr}
	began, kills := time.Now(), 0
	for kills < 5 {
		cmd := exec.Command(rig.Binary(), args...)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 1)
		go func() { done <- cmd.Wait() }()
		before := fx.recordCount("billing.retry")
		for enough := before + int64(n/2/8); fx.recordCount("billing.retry") < enough; {
			select {
			case err := <-done:
				t.Fatalf("the replay ended before it was killed %d times: %v", kills+1, err)
			case <-time.After(time.Millisecond):
			}
		}
		<-time.After(time.Duration(rand.IntN(10)) * time.Millisecond) // anywhere within a transaction
		if err := cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err == nil {
			t.Fatal("the replay had ended")
		}
		kills++
	}
	out, err := exec.Command(rig.Binary(), append(args, "-o", "json")...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Logf("%d dead letters replayed with %d kills in %v", n/2, kills, time.Since(began))

	seen := make([]int, n)
	fx.read("billing.retry", func(r *kgo.Record) {
		i := 0
		if _, err := fmt.Sscanf(string(r.Value), `{"order": %d,`, &i); err != nil {
			t.Fatal(err)
		}
		seen[i]++
	})
	for i, times := range seen {
		if want := map[bool]int{true: 1}[i < n/2]; times != want {
			t.Fatalf("order %d arrived %d times, want %d", i, times, want)
		}
	}
	if others := fx.recordCount("orders") + fx.recordCount("shipping.retry"); others != 0 {
		t.Errorf("%d records went elsewhere", others)
	}
	var groups struct{ Kinds, Letters int }
	if get(t, url+"/api/groups", &groups); groups.Kinds != 4 || groups.Letters != n-n/2 {
		t.Errorf("%+v are left", groups)
	}
}

// checkQueries expects correct responses within a second.
func (fx *fixture) checkQueries(url string, n int) {
	fx.t.Helper()
	var groups struct{ Kinds, Letters int }
	get(fx.t, url+"/api/groups", &groups) // returns once all dead letters are loaded
	if groups.Kinds != 5 || groups.Letters != n {
		fx.t.Fatalf("%+v", groups)
	}
	var found struct{ Total int }
	for name, path := range map[string]string{"groups": "/api/groups", "search": "/api/letters?text=ORDER%22:+" + strconv.Itoa(n-1)} {
		fastest := time.Hour
		for range 3 { // the machine may be busy
			began := time.Now()
			get(fx.t, url+path, &found)
			fastest = min(fastest, time.Since(began))
		}
		fx.t.Logf("%s of %d letters: %v", name, n, fastest)
		if fastest > time.Second {
			fx.t.Errorf("%s took %v", name, fastest)
		}
	}
	if found.Total > 1 {
		fx.t.Errorf("found %d letters", found.Total)
	}
	began := time.Now()
	if out, err := exec.Command(rig.Binary(), "dlq", "groups", "-b", fx.addr).CombinedOutput(); err != nil {
		fx.t.Errorf("%v: %s", err, out)
	}
	fx.t.Logf("weir dlq groups reads %d letters and counts them in %v", n, time.Since(began))
}
