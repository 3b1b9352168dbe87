package httpsource

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/env"
)

const (
	keyHeader = "Idempotency-Key"
	once      = `{"events":1}`
	again     = `{"events":1,"duplicate":true}`
)

func TestRequestsShareACommitAndWaitForIt(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		began := time.Now()
		a := r.start(`{"a":1}`)
		first := r.read()
		b, c := r.start(`{"b":1}`), r.start(`[{"c":1},{"c":2}]`)
		a.wantWaiting()
		r.commit(first)
		a.want(200, once)
		b.wantWaiting()
		r.commit(r.read())
		b.want(200, once)
		c.want(200, `{"events":2}`)
		r.wantValues(`{"a":1} {"b":1} {"c":1} {"c":2}`)
		if waited := time.Since(began); waited > 0 || len(r.journal.entries) > 0 {
			t.Errorf("waited for %s, and stored the keys %x", waited, r.journal.entries)
		}
	})
}

func TestSendersThatWaitForTheirResponsesShareTheNextCommit(t *testing.T) {
	for _, c := range []struct {
		commit, pause, wantWait time.Duration
		wantRecords             int
	}{
		{8 * time.Millisecond, time.Millisecond, time.Millisecond, 2},
		{8 * time.Millisecond, 5 * time.Millisecond, 4 * time.Millisecond, 1},
		{10 * time.Second, time.Second, maxLinger, 1},
	} {
		simulate(t, "", func(t *testing.T, r *rig) {
			r.start(`{"a":1}`)
			b := r.read()
			r.start(`{"b":1}`)
			time.Sleep(c.commit)
			began := time.Now()
			next := time.AfterFunc(c.pause, func() { r.source.queue.add(&request{events: []event{{}}}) })
			defer next.Stop()
			if r.commit(b); len(r.read().Records) != c.wantRecords || time.Since(began) != c.wantWait {
				t.Errorf("%+v: waited for %s", c, time.Since(began))
			}
		})
	}
}

func TestABatchIsLimited(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		for range 3 {
			r.start(`{"a":"` + strings.Repeat("x", 900<<10) + `"}`)
		}
		for _, want := range []int{2, 1} {
			b := r.read()
			if r.commit(b); len(b.Records) != want {
				t.Errorf("a batch has %d records, want %d", len(b.Records), want)
			}
		}
	})
}

func TestARetryIsStoredOnce(t *testing.T) {
	simulate(t, "", func(_ *testing.T, r *rig) {
		first, queued := r.start(`{"n":1}`, keyHeader, "k"), r.start(`{"n":1}`, keyHeader, `"k"`)
		b := r.read()
		inFlight := r.start(`{"n":1}`, keyHeader, "k")
		r.start(`{"n":2}`, keyHeader, "k").want(422, "another body")
		queued.wantWaiting()
		inFlight.wantWaiting()
		r.commit(b)
		first.want(200, once)
		queued.want(200, again)
		inFlight.want(200, again)
		for range 2 {
			r.post(`{"n":1}`, keyHeader, "k").want(200, again)
			r.post(`{"n":2}`, keyHeader, "k").want(422, "another body")
			r.restart()
		}
		r.post(`{"n":1}`, keyHeader, "other").want(200, once)
		r.wantValues(`{"n":1} {"n":1}`)
	})
}

func TestACommitOfUnknownOutcomeIsDecidedByTheRetry(t *testing.T) {
	for _, isCommitted := range []bool{true, false} {
		simulate(t, "", func(t *testing.T, r *rig) {
			first := r.start(`{"n":1}`, keyHeader, "k")
			b, want := r.read(), once
			twin, queued := r.start(`{"n":1}`, keyHeader, "k"), r.start(`{"n":2}`)
			if isCommitted {
				r.write(b)
				want = again
			}
			r.restart()
			for _, c := range []*call{first, twin, queued} {
				if c.want(503, "retry with the same idempotency key"); c.header.Get("Retry-After") != "1" {
					t.Errorf("got the headers %v", c.header)
				}
			}
			r.post(`{"n":1}`, keyHeader, "k").want(200, want)
			r.wantValues(`{"n":1}`)
		})
	}
}

func TestASlowCommitKeepsItsKeyAndDropsTheQueue(t *testing.T) {
	simulate(t, "", func(_ *testing.T, r *rig) {
		first := r.start(`{"n":1}`, keyHeader, "1")
		b := r.read()
		queued := r.start(`{"n":2}`, keyHeader, "2")
		time.Sleep(commitTimeout)
		first.want(503, "not confirmed")
		queued.want(503, "not confirmed")
		retry := r.start(`{"n":1}`, keyHeader, "1")
		retry.wantWaiting()
		r.commit(b)
		retry.want(200, again)
		r.post(`{"n":2}`, keyHeader, "2").want(200, once)
		r.wantValues(`{"n":1} {"n":2}`)
	})
}

func TestARefusedRequestStoresNothingAndHoldsNobodyUp(t *testing.T) {
	simulate(t, "", func(_ *testing.T, r *rig) {
		a, bad, c := r.start(`{"a":1}`, keyHeader, "a"), r.start(`{"b":1} {"b":2}`, keyHeader, "b"), r.start(`{"c":1}`, keyHeader, "c")
		r.read()
		late := r.start(`{"d":1}`)
		r.source.Refuse(map[int]error{2: errors.New("too ugly")})
		bad.want(422, "event 2 cannot be stored: too ugly")
		a.wantWaiting()
		r.commit(r.read())
		a.want(200, once)
		c.want(200, once)
		late.wantWaiting()
		r.restart()
		r.post(`{"b":3}`, keyHeader, "b").want(200, once)
		r.post(`{"c":1}`, keyHeader, "c").want(200, again)
		r.wantValues(`{"a":1} {"c":1} {"b":3}`)
	})
}

func TestARequestWhoseRecordsAreAllDroppedIsConfirmed(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		c := r.start(`{}`)
		r.read()
		b := r.read()
		if c.wantWaiting(); len(b.Records) > 0 || len(b.Positions) == 0 {
			t.Fatalf("got %+v, want only a position", b)
		}
		r.commit(b)
		c.want(200, once)
	})
}

func TestKeysExpireAndAreLimited(t *testing.T) {
	simulate(t, "idempotency.max.keys=100", func(t *testing.T, r *rig) {
		post := func(n int) *call { return r.post(`{}`, keyHeader, fmt.Sprint(n)) }
		sweep := func(after time.Duration, wantConditions int) {
			t.Helper()
			if r.idle(after); len(r.conditions.All()) != wantConditions {
				t.Errorf("the conditions are %v", r.conditions.All())
			}
		}
		for round := range 3 {
			for n := range 100 {
				post(n).want(200, once)
			}
			post(100).want(429, "no more idempotency keys")
			r.post(`{}`).want(200, once)
			sweep(keyWindow-time.Millisecond, 1)
			if round == 1 {
				r.restart()
			}
			post(0).want(200, again)
			sweep(sweepInterval+time.Second, 0)
			if size := r.source.queue.memory.size; size > 0 {
				t.Fatalf("%d keys are left in memory", size)
			}
		}
	})
}

// steppedClock is a wall clock that can be set.
type steppedClock struct {
	env.Clock

	step atomic.Int64
}

func (c *steppedClock) Now() time.Time { return c.Clock.Now().Add(time.Duration(c.step.Load())) }

func TestAStepOfTheClockDoesNotChangeTheWindow(t *testing.T) {
	for _, step := range []time.Duration{2 * keyWindow, -2 * keyWindow} {
		simulate(t, "", func(_ *testing.T, r *rig) {
			clock := &steppedClock{Clock: r.env.Clock}
			r.env.Clock = clock
			r.restart()
			r.post(`{}`, keyHeader, "before").want(200, once)
			clock.step.Store(int64(step))
			r.post(`{}`, keyHeader, "after").want(200, once)
			for _, want := range []string{again, once} {
				time.Sleep(keyWindow - time.Second)
				r.post(`{}`, keyHeader, "before").want(200, want)
				r.post(`{}`, keyHeader, "after").want(200, want)
			}
		})
	}
}

func TestKeysFromAClockThatWasAheadExpire(t *testing.T) {
	simulate(t, "", func(_ *testing.T, r *rig) {
		r.journal.entries = entry{digestOf([]byte("k")), 1, secondsOf(time.Now().AddDate(1, 0, 0))}.appendTo(nil)
		r.restart()
		r.post(`{}`, keyHeader, "k").want(422, "another body")
		time.Sleep(keyWindow + time.Second)
		r.post(`{}`, keyHeader, "k").want(200, once)
	})
}

func TestAFieldThatNoEventHasIsACondition(t *testing.T) {
	simulate(t, "key.field=user time.field=at", func(t *testing.T, r *rig) {
		for _, step := range [][2]string{{`[]`, ""}, {`{"usr":1}`, "at user"}, {`{} {"user":1}`, "at"}, {`{"at":1700000000}`, ""}, {`{}`, ""}} {
			r.post(step[0]).want(200, "")
			r.idle(sweepInterval)
			var missing []string
			for _, c := range r.conditions.All() {
				missing = append(missing, c.Column)
			}
			if got := strings.Join(missing, " "); got != step[1] {
				t.Errorf("after %s, the missing fields are %q, want %q", step[0], got, step[1])
			}
		}
	})
}

func TestAWindowOfZeroStoresEachRetry(t *testing.T) {
	simulate(t, "idempotency.window.ms=0", func(_ *testing.T, r *rig) {
		r.post(`{}`, keyHeader, "k").want(200, once)
		r.post(`{}`, keyHeader, "k").want(200, once)
	})
}

func TestFailuresOfTheTask(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		wantOpenError := func(config, want string) {
			t.Helper()
			r.config = parseConfig(config)
			if _, err := r.tryOpen(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", config, err, want)
			}
		}
		wantOpenError("", "choose a free port")
		wantOpenError("http.auth=bearer", "needs http.auth.secret")
		wantOpenError("http.listen=https://127.0.0.1:1 ssl.keystore.location=missing.pem", "missing.pem")
		r.journal.err = errors.New("no topic")
		wantOpenError("", "idempotency keys: no topic")
		stopped, stop := context.WithCancel(t.Context())
		stop()
		if _, err := r.source.Read(stopped); !errors.Is(err, context.Canceled) {
			t.Errorf("a stopped task reads %v", err)
		}
		r.source.Close()
		if _, err := r.source.Read(t.Context()); err == nil || !strings.Contains(err.Error(), "HTTP listener") {
			t.Errorf("a task without a listener reads %v", err)
		}
		if _, err := r.source.queue.add(&request{}); err == nil {
			t.Error("a closed queue takes a request")
		}
	})
}

func TestCheck(t *testing.T) {
	for config, want := range map[string]string{
		"":                        "",
		"http.auth=":              "http.auth: want bearer",
		"http.auth=github":        "http.auth: github needs http.auth.secret",
		"http.auth.secret=s3cret": "http.auth: none would not check",
		"http.auth=standard-webhooks http.auth.secret=whsec_s3cret!": "http.auth: http.auth.secret must be",
		"topic=a/b":                                 "topic: ",
		"http.listen=":                              "http.listen: want host:port",
		"http.listen=8088":                          "http.listen: want host:port",
		"http.listen=https://localhost:1":           "http.listen: TLS needs",
		"ssl.keystore.location=a.pem":               "http.listen: TLS needs",
		"http.listen=https://:1 ssl.keystore.key=k": "http.listen: TLS needs",
		"http.path=events":                          "http.path: ",
		"http.cors.origins=example.com":             "http.cors.origins: ",
		"http.cors.origins=https://example.com/a":   "http.cors.origins: ",
		"http.cors.origins=https://*.example.com":   "http.cors.origins: ",
		"http.trusted.proxies=proxy":                "http.trusted.proxies: ",
		"http.headers=authorization":                "http.headers: ",
		"http.max.body.bytes=60000000":              "http.max.body.bytes: ",
		"transaction.boundary=interval":             "transaction.boundary: ",
		"tasks.max=2":                               "warning tasks.max: ",
		"errors.tolerance=all":                      "warning errors.tolerance: ",
	} {
		got := ""
		for _, p := range Source(env.Env{}).Check(t.Context(), parseConfig(config)) {
			got += map[bool]string{true: "warning "}[p.Warning] + p.Key + ": " + p.Text
		}
		if !strings.HasPrefix(got, want) || want == "" && got != "" || strings.Contains(got, "s3cret") {
			t.Errorf("%s: got %q, want %q", config, got, want)
		}
	}
}
