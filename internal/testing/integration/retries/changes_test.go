//go:build integration

package retries_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/tools/admin/inspect"
	"github.com/weirstream/weir/internal/tools/reset"
	"github.com/weirstream/weir/streams"
)

type words = *streams.Stream[string, string]

// simple returns a version whose orders are words. check fails for those that begin with "bad", if broken is set.
func simple(broken bool, define func(in words, check func(words) words)) version {
	return func(b *streams.Builder, c *streams.Config) {
		c.OnError = func(streams.ErrorEvent) streams.Decision { return streams.DeadLetter }
		define(streams.From(b, "orders", text, text), func(in words) words {
			return streams.TryMapValues(in, func(_, v string) (string, error) {
				if broken && strings.HasPrefix(v, "bad") {
					return "", errors.New("bad order")
				}
				return v, nil
			})
		})
	}
}

func concat(a, b string) string { return a + "+" + b }

func moved(in words) words {
	return streams.SelectKey(in, func(key, _ string) string { return key }).Repartition(streams.Named("moved"))
}

func plain(in words, check func(words) words) { check(in).To("out", text, text) }

func delaying(broken bool) version {
	return func(b *streams.Builder, c *streams.Config) {
		simple(broken, plain)(b, c)
		c.ErrorDelay, c.OnError = time.Millisecond, func(streams.ErrorEvent) streams.Decision { return streams.Delay }
	}
}

// wantLetter returns the only open dead letter, whose error must have a text.
func (r *rig) wantLetter(cause string) letter {
	r.t.Helper()
	letters := r.openLetters()
	if len(letters) != 1 || !strings.Contains(letters[0].Title, cause) {
		r.t.Fatalf("got the dead letters %+v, want one with %q", letters, cause)
	}
	return letters[0]
}

func (r *rig) wantRefusal(l letter, more, cause string) {
	r.t.Helper()
	if err := r.tryReplay([]letter{l}, more); err == nil || !strings.Contains(err.Error(), cause) {
		r.t.Errorf("got %v, want a refusal with %q", err, cause)
	}
}

func TestClosedWindows(t *testing.T) {
	r, began := newRig(t, 2, "out"), time.Now().Add(-24*time.Hour).Truncate(time.Hour)
	define := func(in words, check func(words) words) {
		all := streams.GroupByKey(moved(check(in))).WindowedBy(streams.Tumbling(time.Hour)).Reduce(concat)
		streams.ToStreamBy(all, func(w streams.Windowed[string], _ string) string { return time.UnixMilli(w.Start).Sub(began).String() }).To("out", text, text)
	}
	for i, value := range []string{"a", "bad1", "bad2", "b"} {
		r.put("orders", "k", value, began.Add(time.Duration(i)*time.Minute))
	}
	r.put("orders", "k", "c", began.Add(5*time.Hour))
	r.run(simple(true, define))
	letters := r.openLetters()
	if letters[0].Value != "bad1" {
		letters[0] = letters[1]
	}
	r.replay(letters[0])
	r.run(simple(false, define))
	r.want("the windows", r.table("out"), "0s=a+b", "5h0m0s=c")

	r.reset()
	r.run(simple(false, define))
	r.want("the windows with the record of the open dead letter", r.table("out"), "0s=a+bad2+b", "5h0m0s=c")
	r.replay(r.openLetters()...)
	r.run(simple(false, define))
	r.wantLetter("after its window had closed")
	r.want("the windows after its replay", r.table("out"), "0s=a+bad2+b", "5h0m0s=c")

	r.setState(letters[0], "open")
	r.reset()
	r.run(simple(false, define))
	r.want("the windows with the record of the reopened dead letter", r.table("out"), "0s=a+bad1+bad2+b", "5h0m0s=c")
}

func TestDeployThatChangesTheBranches(t *testing.T) {
	r := newRig(t, 1, "audit", "out")
	both := func(in words, check func(words) words) {
		in.To("audit", text, text)
		plain(in, check)
	}
	r.put("orders", "k", "bad", time.Now())
	r.run(simple(true, both))
	r.replay(r.wantLetter("bad order"))
	r.run(simple(false, func(in words, _ func(words) words) { in.To("audit", text, text) }))
	r.replay(r.wantLetter("branches that had processed the record have changed"))
	r.run(func(b *streams.Builder, _ *streams.Config) { simple(false, both)(b, new(streams.Config)) }) // without a handler
	r.want("audit", r.stream("audit"), "k=bad")
	r.want("out", r.stream("out"), "k=bad")
}

func TestResetThatMovesTheFailure(t *testing.T) {
	r := newRig(t, 2, "out", "more")
	r.put("orders", "k", "bad", time.Now())
	r.run(simple(true, func(in words, check func(words) words) { plain(moved(in), check) }))
	r.reset()
	more := simple(false, func(in words, check func(words) words) { check(moved(in)).To("more", text, text) })
	r.run(more)
	r.replay(r.wantLetter("bad order"))
	r.run(more)
	l := r.wantLetter("has not come across it again")
	r.want("more", r.stream("more"), "k=bad")

	r.resetWith(&reset.Options{To: inspect.Position{Start: true}, StartOver: true})
	r.replay(l)
	r.run(simple(false, plain))
	r.wantLetter("no longer reads app-moved-repartition")
	r.want("out without the repartition", r.stream("out"), "k=bad")
}

func TestDecisionsHoldWhenOutputsAreAdded(t *testing.T) {
	r := newRig(t, 2, "out", "more")
	define := func(filtered bool, outputs ...string) func(words, func(words) words) {
		return func(in words, check func(words) words) {
			if filtered { // renames the repartition topics
				in = in.Filter(func(string, string) bool { return true })
			}
			in = check(moved(in.Repartition()))
			for _, topic := range outputs {
				in.To(topic, text, text)
			}
		}
	}
	r.put("orders", "k", "bad1", time.Now())
	r.run(simple(true, define(false, "out")))
	r.replay(r.edit(r.wantLetter("bad order"), `"value": "good1"`))
	r.put("orders", "k", "bad2", time.Now())
	r.run(simple(true, define(false, "out")))
	r.setState(r.wantLetter("bad order"), "resolved")
	for _, filtered := range []bool{false, true} {
		r.reset()
		r.run(simple(false, define(filtered, "out", "more")))
		r.want("out", r.stream("out"), "k=good1")
		r.want("more", r.stream("more"), "k=good1")
	}
}

func TestResetToATime(t *testing.T) {
	r, began := newRig(t, 1, "out"), time.Now().Add(-24*time.Hour)
	for i, value := range []string{"bad1", "bad2", "a", "bad3"} {
		r.put("orders", "k", value, began.Add(time.Duration(i)*time.Hour))
	}
	r.run(simple(true, plain))
	var kept letter
	for _, l := range r.openLetters() {
		if l.Value == "bad2" {
			kept = l
		} else {
			r.replay(r.edit(l, `"value": "good`+l.Value[3:]+`"`))
		}
	}
	r.run(simple(true, plain))
	r.resetTo(inspect.Position{After: began.Add(2 * time.Hour)})
	r.replay(kept)
	r.run(simple(false, plain))
	r.want("out", r.stream("out"), "k=a", "k=bad2", "k=good3")
}

func TestDeadLetterOfARecordThatAResetLeavesAloneStillCounts(t *testing.T) {
	r, began := newRig(t, 1, "out"), time.Now().Add(-24*time.Hour)
	r.put("orders", "k", "a", began.Add(2*time.Hour))
	r.put("orders", "k", "bad", began) // the recomputation reads it, since it is late
	r.run(simple(true, plain))
	r.resetTo(inspect.Position{After: began.Add(time.Hour)})
	r.run(simple(false, plain))
	r.replay(r.wantLetter("bad order"))
	r.run(simple(false, plain))
	r.want("out", r.stream("out"), "k=a", "k=bad")
}

func TestResize(t *testing.T) {
	r := newRig(t, 1, "out")
	define := func(in words, check func(words) words) {
		streams.GroupByKey(check(moved(in))).Reduce(concat).ToStream().To("out", text, text)
	}
	for _, key := range []string{"a", "b", "c", "d"} {
		r.put("orders", key, "1", time.Now())
		r.put("orders", key, "bad", time.Now())
	}
	r.run(simple(true, define))
	must(r.newInstance(simple(true, define)).Resize(r.ctx, streams.ResizeOptions{Partitions: map[string]int32{"orders": 3}, Force: true}))
	r.replay(r.openLetters()...)
	r.run(simple(false, define))
	r.want("out", r.table("out"), "a=1+bad", "b=1+bad", "c=1+bad", "d=1+bad")
}

func TestOtherWaysToHandleADeadLetter(t *testing.T) {
	r := newRig(t, 1, "out")
	for _, value := range []string{"bad1", "bad2", "bad3", "bad4"} {
		r.put("orders", "k", value, time.Now())
	}
	r.run(simple(true, plain))
	byValue := map[string]letter{}
	for _, l := range r.openLetters() {
		byValue[l.Value] = l
	}
	must(0, r.tryReplay([]letter{byValue["bad1"]}, `, "to_origin": true`))
	must(0, r.tryReplay([]letter{byValue["bad2"]}, `, "to_group": "app"`))
	r.setState(byValue["bad3"], "resolved")
	r.setState(byValue["bad3"], "open")
	r.run(simple(false, plain))
	r.want("out", r.stream("out"), "k=bad1", "k=bad2")

	r.reset()
	r.run(simple(false, plain))
	r.replay(byValue["bad3"], r.edit(byValue["bad4"], `"value": "good4"`))
	r.run(simple(false, plain))
	r.want("out after a reset", r.stream("out"), "k=bad1", "k=bad2", "k=bad3", "k=bad4")
	r.wantRefusal(r.wantLetter("this edit would count twice"), "", "cannot return")
}

func TestRejectedResultReturnsWithoutTransactions(t *testing.T) {
	r := newRig(t, 1, "audit", "out", "last")
	limit := func(bytes string) {
		must(r.admin.AlterTopicConfigs(r.ctx, []kadm.AlterConfig{{Name: "max.message.bytes", Value: &bytes}}, "out"))
	}
	v := func(b *streams.Builder, c *streams.Config) {
		c.DisableTransactions, c.CommitInterval = true, 50*time.Millisecond
		simple(false, func(in words, _ func(words) words) {
			for _, topic := range []string{"audit", "out", "last"} {
				in.To(topic, text, text)
			}
		})(b, c)
	}
	limit("70")
	r.put("orders", "k", "a large order", time.Now())
	r.run(v)
	before := len(r.stream("audit")) + len(r.stream("last"))
	limit("1000")
	r.replay(r.openLetters()...)
	r.run(v)
	if r.want("out", r.stream("out"), "k=a large order"); before < 2 || len(r.stream("audit"))+len(r.stream("last")) != before {
		t.Errorf("the other outputs had %d records, and now have %v and %v", before, r.stream("audit"), r.stream("last"))
	}
}

// oldLetter writes a dead letter as the last release did: without a ticket, and with a group only if the source read its retry topic.
func (r *rig) oldLetter(origin, group string) letter {
	l := dlqheaders.DeadLetter{Origin: dlqheaders.Origin{Topic: origin, Timestamp: time.Now().UnixMilli()}, Component: "app", Group: group}
	l.Error.Message = "from " + origin
	l.Seal(l.Origin.Timestamp, [10]byte{})
	headers := kafka.RecordHeaders(l.Append(nil, dlqheaders.Streams))
	must(0, kafka.Produce(r.ctx, r.app.Client, &kgo.Record{Topic: "dlq.app", Key: []byte("k"), Value: []byte(origin), Headers: headers}))
	return r.wantLetter(origin)
}

func TestVersionThatLeavesRecordsInTheRetryTopic(t *testing.T) {
	r := newRig(t, 1, "out", "app.retry")
	reading := func(topics ...string) version {
		return func(b *streams.Builder, c *streams.Config) {
			c.OnError, c.LeaveOnStop = func(streams.ErrorEvent) streams.Decision { return streams.DeadLetter }, true
			streams.FromTopics(b, topics, text, text).To("out", text, text)
		}
	}
	wantStop := func(i *instance) {
		t.Helper()
		select {
		case <-i.ended:
		case <-time.After(20 * time.Second):
		}
		if err := i.stop(); err == nil || !strings.Contains(err.Error(), "app.retry has") {
			t.Fatalf("the app has ended with %v", err)
		}
	}
	both, one := reading("orders", "app.retry"), reading("orders")
	r.run(both)
	r.replay(r.oldLetter("orders", "app"))
	wantStop(r.start(one))
	r.run(both)

	running := r.start(one)
	<-running.Ready()
	r.replay(r.oldLetter("orders", "app"))
	wantStop(running)
	r.run(both)
	r.want("out", r.stream("out"), "k=orders", "k=orders")

	r.put("app.retry", "k", "of another program", time.Now())
	r.run(one)
}

func TestRecomputationDelaysTheRecordOfAnOpenDeadLetter(t *testing.T) {
	r := newRig(t, 1, "out")
	r.put("orders", "k", "bad", time.Now())
	r.run(simple(true, plain))
	r.reset()
	r.run(delaying(true))
	r.run(delaying(false))
	r.want("out", r.stream("out"), "k=bad")
	r.replay(r.wantLetter("bad order"))
	r.run(delaying(false))
	r.want("out after a replay", r.stream("out"), "k=bad")
}

// The store has forgotten the id when the record returns.
func TestCopyOfAFailedRecord(t *testing.T) {
	r, began := newRig(t, 1, "out"), time.Now().Add(-100*time.Hour)
	define := func(in words, check func(words) words) {
		plain(streams.Deduplicate(in, func(_, v string) string { return v }, time.Hour), check)
	}
	r.put("orders", "k", "bad", began)
	r.put("orders", "k", "bad", began.Add(time.Second))
	r.put("orders", "k", "a", began.Add(99*time.Hour))
	r.run(simple(true, define))
	r.replay(r.openLetters()...)
	r.run(simple(false, define))
	r.want("out", r.stream("out"), "k=a", "k=bad")
	r.reset()
	r.run(simple(false, define))
	r.want("out after a reset", r.stream("out"), "k=a", "k=bad")
}

// The log must say that a recomputation has counted a record for as long as its dead letter can be replayed.
func TestLogOutlivesTheDeadLetters(t *testing.T) {
	r := newRig(t, 1, "out")
	must(r.admin.AlterTopicConfigs(r.ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}, "dlq.app"))
	r.run(simple(true, plain))
	for _, c := range must(r.admin.DescribeTopicConfigs(r.ctx, "app-weir-retries"))[0].Configs {
		if c.Key == "retention.ms" && c.MaybeValue() != "-1" {
			t.Errorf("the log has the retention %s", c.MaybeValue())
		}
	}
}

// The first entries of a record expire before those of a recomputation.
func TestReturnWhoseFirstEntriesHaveExpired(t *testing.T) {
	r := newRig(t, 1, "out")
	r.put("orders", "k", "bad", time.Now())
	r.run(simple(true, plain))
	l := r.wantLetter("bad order")
	r.replay(l)
	r.run(simple(false, plain))
	first := must(kafka.Check(r.admin.ListEndOffsets(r.ctx, "app-weir-retries"))).Offsets()
	r.reset()
	r.run(simple(false, plain))
	must(kafka.Check(r.admin.DeleteRecords(r.ctx, first)))
	r.setState(l, "open")
	r.setState(l, "resolved")
	r.reset()
	r.run(simple(false, plain))
	r.want("out", r.stream("out"), "k=bad")
}

func TestBoundedRunThatClosesItsWindowsTakesAReplay(t *testing.T) {
	r, began := newRig(t, 2, "out"), time.Now().Add(-24*time.Hour).Truncate(time.Hour)
	define := func(in words, check func(words) words) {
		all := streams.GroupByKey(check(moved(in))).WindowedBy(streams.Tumbling(time.Hour)).Reduce(concat)
		streams.ToStreamBy(all, func(w streams.Windowed[string], _ string) string { return w.Key }).To("out", text, text)
	}
	r.put("orders", "k", "bad", began)
	r.run(simple(true, define))
	r.put("orders", "k", "a", began.Add(time.Minute))
	r.replay(r.wantLetter("bad order"))
	r.run(func(b *streams.Builder, c *streams.Config) {
		c.KeepWindowsOpen = false
		simple(false, define)(b, c)
	})
	r.want("out", r.table("out"), "k=a+bad")
}

func TestDeadLettersWithoutATicket(t *testing.T) {
	r := newRig(t, 1, "out", "app.retry")
	v := func(b *streams.Builder, c *streams.Config) {
		c.OnError = func(streams.ErrorEvent) streams.Decision { return streams.DeadLetter }
		moved(streams.FromTopics(b, []string{"orders", "app.retry"}, text, text)).To("out", text, text)
	}
	r.run(v)
	r.replay(r.oldLetter("orders", "app"))
	l := r.oldLetter("app-moved-repartition", "")
	r.wantRefusal(l, "", "--to-origin")
	r.wantRefusal(l, `, "to_group": "app"`, "--to-origin")
	r.wantRefusal(l, `, "to_topic": "app-weir-retries"`, "has none")
	r.run(v)
	r.want("out", r.stream("out"), "k=orders")
}

func TestBoundedRunEndsWhileARecordIsDelayed(t *testing.T) {
	r := newRig(t, 1, "out")
	r.put("orders", "k", "bad", time.Now())
	r.run(delaying(true))
	r.run(delaying(false))
	r.want("out", r.stream("out"), "k=bad")
}
