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
	"github.com/weirstream/weir/internal/dlqheaders"
)

// size is how many letters there are.
func size(t *testing.T) int {
	t.Helper()
	n, err := strconv.Atoi(os.Getenv("CONFORMANCE_LETTERS"))
	if err != nil {
		return 20_000
	}
	return n
}

// fill writes n letters of five kinds. Those of the first, which are half of them, have the numbers from 0 on.
func (p *place) fill(n int) {
	p.t.Helper()
	p.topics(4, "dlq.billing", "billing.retry", "orders", "shipping.retry")
	kinds := []dlqheaders.Error{
		{Class: "TimeoutError", Message: "no answer after 5s"},
		{Class: "ParseError", Message: "no number"},
		{Class: "RangeError", Message: "too large"},
		{Class: "StateError", Message: "order is closed"},
		{Class: "AuthError", Message: "who is this"},
	}
	for i := range n {
		kind := kinds[0]
		if i >= n/2 {
			kind = kinds[1+i%4]
		}
		p.cl.Produce(p.t.Context(), letter(fmt.Sprintf(`{"order": %d, "note": %q}`, i, strings.Repeat("tea ", 100)), kind), func(_ *kgo.Record, err error) {
			if err != nil {
				p.t.Error(err)
			}
		})
	}
	if err := p.cl.Flush(p.t.Context()); err != nil {
		p.t.Fatal(err)
	}
}

// sent returns how many records a topic has, with markers.
func (p *place) sent(topic string) (n int64) {
	ends, err := p.adm.ListEndOffsets(p.t.Context(), topic)
	if err != nil {
		p.t.Fatal(err)
	}
	ends.Each(func(o kadm.ListedOffset) { n += o.Offset })
	return n
}

// TestReplayIsKilled replays half of the letters by a filter, and kills that five times. Each comes to the group that
// failed exactly once, and to nobody else. Before that, questions are answered within a second.
func TestReplayIsKilled(t *testing.T) {
	n := size(t)
	p := newPlace(t)
	p.fill(n)
	url := p.serve()
	p.questions(url, n)

	args := []string{"dlq", "replay", "dlq.billing", "--text", "no answer", "-b", p.addr}
	began, kills := time.Now(), 0
	for kills < 5 {
		cmd := exec.Command(weir, args...)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 1)
		go func() { done <- cmd.Wait() }()
		before := p.sent("billing.retry")
		for enough := before + int64(n/2/8); p.sent("billing.retry") < enough; {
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
	out, err := exec.Command(weir, append(args, "-o", "json")...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Logf("%d letters replayed with %d kills in %v", n/2, kills, time.Since(began))

	seen := make([]int, n)
	p.read("billing.retry", func(r *kgo.Record) {
		i := 0
		if _, err := fmt.Sscanf(string(r.Value), `{"order": %d,`, &i); err != nil {
			t.Fatal(err)
		}
		seen[i]++
	})
	for i, times := range seen {
		if want := map[bool]int{true: 1}[i < n/2]; times != want {
			t.Fatalf("order %d came %d times, want %d", i, times, want)
		}
	}
	if others := p.sent("orders") + p.sent("shipping.retry"); others != 0 {
		t.Errorf("%d records went elsewhere", others)
	}
	var groups struct{ Kinds, Letters int }
	if get(t, url+"/api/groups", &groups); groups.Kinds != 4 || groups.Letters != n-n/2 {
		t.Errorf("%+v are left", groups)
	}
}

// questions wants true answers within a second.
func (p *place) questions(url string, n int) {
	p.t.Helper()
	var groups struct{ Kinds, Letters int }
	get(p.t, url+"/api/groups", &groups) // all was read then
	if groups.Kinds != 5 || groups.Letters != n {
		p.t.Fatalf("%+v", groups)
	}
	var found struct{ Total int }
	for name, path := range map[string]string{"groups": "/api/groups", "search": "/api/letters?text=ORDER%22:+" + strconv.Itoa(n-1)} {
		fastest := time.Hour
		for range 3 { // others may use the machine
			began := time.Now()
			get(p.t, url+path, &found)
			fastest = min(fastest, time.Since(began))
		}
		p.t.Logf("%s of %d letters: %v", name, n, fastest)
		if fastest > time.Second {
			p.t.Errorf("%s took %v", name, fastest)
		}
	}
	if found.Total > 1 {
		p.t.Errorf("found %d letters", found.Total)
	}
	began := time.Now()
	if out, err := exec.Command(weir, "dlq", "groups", "-b", p.addr).CombinedOutput(); err != nil {
		p.t.Errorf("%v: %s", err, out)
	}
	p.t.Logf("weir dlq groups reads %d letters and counts them in %v", n, time.Since(began))
}
