//go:build integration

package retries_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/internal/tools/admin/inspect"
	"github.com/weirstream/weir/internal/tools/reset"
	"github.com/weirstream/weir/streams"
)

// wantStop runs a version that must not start, and returns its error.
func (r *rig) wantStop(v version, cause string) error {
	r.t.Helper()
	i := r.start(func(b *streams.Builder, c *streams.Config) {
		c.StopAtEnd, c.KeepWindowsOpen = true, true
		v(b, c)
	})
	if <-i.ended; i.err == nil || !strings.Contains(i.err.Error(), cause) {
		r.t.Fatalf("the app has ended with %v, want %q", i.err, cause)
	}
	return i.err
}

// deadlines reports an order that is not paid within a minute, and whether each payment has come in time.
func deadlines(b *streams.Builder, in words) words {
	type (
		context = streams.Context[string, string]
		record  = streams.Record[string, string]
	)
	due := streams.NewTimers(b, "due", streams.WatermarkTime, text, text)
	return streams.ProcessFunc(in, func(ctx context, r record) error {
		timers := must(due.Open(ctx))
		_, _, isOpen, err := timers.Get(r.Key)
		switch r.Value {
		case "order":
			return errors.Join(err, timers.Set(r.Key, "unpaid", time.UnixMilli(r.Timestamp).Add(time.Minute)))
		case "bad payment":
			r.Value = fmt.Sprint("paid in time: ", isOpen)
			return errors.Join(err, timers.Cancel(r.Key), ctx.Forward(r))
		default:
			return err
		}
	}, streams.OnTimer(due, func(ctx context, timer record) error { return ctx.Forward(timer) }))
}

// The timer fires by the records of another partition, so no record of its own task comes between it and the return.
func TestTimerThatHasFiredBeforeAReturnDoesAgain(t *testing.T) {
	t.Parallel()
	ways := map[string]func(in words, check func(words) words) words{
		"in the task that fails": func(in words, check func(words) words) words { return check(moved(in)) },
		"in a later task":        func(in words, check func(words) words) words { return moved(check(in)) },
	}
	for name, way := range ways {
		t.Run(name, func(t *testing.T) {
			r, began := newRig(t, 2, "out"), time.Now().Add(-24*time.Hour)
			v := func(broken bool) version {
				return func(b *streams.Builder, c *streams.Config) {
					simple(broken, func(in words, check func(words) words) { deadlines(b, way(in, check)).To("out", text, text) })(b, c)
				}
			}
			r.put("orders", "a", "order", began)
			r.put("orders", "a", "bad payment", began.Add(time.Second))
			r.put("orders", "d", "other", began.Add(time.Hour))
			r.run(v(true))
			r.want("before the replay", r.records("out"), "a=unpaid")
			r.replay(r.wantLetter("bad order"))
			r.run(v(false))
			r.put("orders", "a", "order", began.Add(2*time.Hour))
			r.put("orders", "a", "bad payment", began.Add(2*time.Hour+time.Second))
			r.run(v(false))
			want := []string{"a=unpaid", "a=paid in time: false", "a=paid in time: true"}
			r.want("after the replay", r.records("out"), want...)
			r.reset()
			r.run(v(false))
			r.want("after a reset", r.records("out"), want...)
		})
	}
}

func TestVersionThatWouldNotFindADecidedRecordIsRefused(t *testing.T) {
	r, began := newRig(t, 2, "out"), time.Now().Add(-24*time.Hour)
	once := simple(true, func(in words, check func(words) words) { plain(moved(in), check) })
	twice := simple(false, func(in words, check func(words) words) { plain(moved(in.Repartition()), check) })
	r.put("orders", "k", "bad", began)
	r.put("orders", "k", "a", began.Add(2*time.Hour))
	r.run(once)
	r.replay(r.edit(r.wantLetter("bad order"), `"value": "good"`))
	r.run(once)

	r.reset()
	_ = r.wantStop(twice, "--start-over")
	_ = r.wantStop(simple(false, plain), "--start-over")
	r.run(once)
	r.want("the old version", r.stream("out"), "k=a", "k=good")

	r.resetTo(inspect.Position{After: began.Add(time.Hour)})
	r.run(twice)
	r.want("from after the record", r.stream("out"), "k=a")

	r.resetWith(&reset.Options{To: inspect.Position{Start: true}, StartOver: true})
	r.run(simple(false, plain))
	r.want("starting over", r.stream("out"), "k=a", "k=bad")
}

func TestAppStopsIfItsRetryLogHasLostWhatItNeeds(t *testing.T) {
	t.Parallel()
	const log = "app-weir-retries"
	expire := func(r *rig) {
		must(kafka.Check(r.admin.DeleteRecords(r.ctx, must(kafka.Check(r.admin.ListEndOffsets(r.ctx, log))).Offsets())))
	}
	losses := map[string]func(*rig){
		"a delayed record has expired": func(r *rig) {
			r.run(delaying(true))
			expire(r)
		},
		"a replay has expired": func(r *rig) {
			r.run(simple(true, plain))
			r.replay(r.wantLetter("bad order"))
			expire(r)
		},
		"it was deleted": func(r *rig) {
			r.run(delaying(true))
			must(kafka.Check(r.admin.DeleteTopics(r.ctx, log)))
		},
	}
	for name, lose := range losses {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, 1, "out")
			r.put("orders", "k", "bad", time.Now())
			lose(r)
			_ = r.wantStop(delaying(false), log)
			refusal, _ := errors.AsType[*topology.Error](r.wantStop(delaying(false), log))
			r.run(func(b *streams.Builder, c *streams.Config) {
				delaying(false)(b, c)
				c.AcceptChanges = []string{refusal.Changes[0].ID}
			})
			r.run(delaying(false))
		})
	}
	t.Run("nothing was waiting", func(t *testing.T) {
		r := newRig(t, 1, "out")
		r.put("orders", "k", "bad", time.Now())
		r.run(delaying(true))
		r.run(delaying(false))
		expire(r)
		r.run(delaying(false))
		r.want("out", r.stream("out"), "k=bad")
	})
}

func TestRecordThatHasReturnedThroughTheRetryTopicCountsOnce(t *testing.T) {
	r, at := newRig(t, 1, "out", "app.retry"), time.Now().Add(-time.Hour)
	r.put("orders", "k", "a", at)
	r.put("orders", "k", "b", at)
	for _, value := range []string{"b, which failed again", "b, edited"} {
		l := dlqheaders.DeadLetter{Origin: dlqheaders.Origin{Topic: "orders", Offset: 1, Timestamp: at.UnixMilli()}, Attempts: 1}
		headers := kafka.RecordHeaders(l.Append(nil, dlqheaders.Weir))
		must(0, kafka.Produce(r.ctx, r.app.Client, &kgo.Record{Topic: "app.retry", Key: []byte("k"), Value: []byte(value), Headers: headers}))
	}
	r.put("app.retry", "k", "of another program", at)
	r.run(func(b *streams.Builder, c *streams.Config) {
		c.OnError = func(streams.ErrorEvent) streams.Decision { return streams.Delay }
		streams.FromTopics(b, []string{"orders", "app.retry"}, text, text).To("out", text, text)
	})
	r.want("out", r.stream("out"), "k=a", "k=b, edited", "k=of another program")
}

// The record is read again, for its window or because it is late, and is dropped before some branches or all.
func TestRecordThatAResetLeavesAloneKeepsItsBranches(t *testing.T) {
	t.Parallel()
	for _, hasWindows := range []bool{false, true} {
		for _, fate := range []string{replayed, resolved} {
			t.Run(fmt.Sprint(fate, hasWindows), func(t *testing.T) {
				r, began := newRig(t, 1, "audit", "out", "hours"), time.Now().Add(-24*time.Hour).Truncate(time.Hour)
				define := func(in words, check func(words) words) {
					in.To("audit", text, text)
					if plain(in, check); hasWindows {
						all := streams.GroupByKey(moved(in)).WindowedBy(streams.Tumbling(time.Hour)).Reduce(concat)
						streams.ToStreamBy(all, func(w streams.Windowed[string], _ string) string { return w.Key }).To("hours", text, text)
					}
				}
				r.put("orders", "k", "a", began.Add(30*time.Minute))
				r.put("orders", "k", "bad", began.Add(time.Minute))
				r.run(simple(true, define))
				l := r.wantLetter("bad order")
				if fate == resolved {
					r.setState(l, resolved)
				}
				r.resetTo(inspect.Position{After: began.Add(20 * time.Minute)})
				r.run(simple(true, define))
				if hasWindows {
					r.want("the window", r.table("hours"), "k=a")
				}
				if fate == replayed {
					r.replay(l)
					r.run(simple(false, define))
					r.want("the branch that had the record", r.stream("audit"), "k=a")
					r.want("the branch that has failed", r.stream("out"), "k=a", "k=bad")
				}
				r.reset()
				r.run(simple(false, define))
				r.want("the branch that had the record, after a plain reset", r.stream("audit"), "k=a", "k=bad")
			})
		}
	}
}

func TestFailedRecordIsNewToTheOutputsThatAResetLeavesAlone(t *testing.T) {
	t.Parallel()
	for _, fate := range []string{delayed, replayed, open} {
		t.Run(fate, func(t *testing.T) {
			r, began := newRig(t, 1, "audit", "out", "hours"), time.Now().Add(-24*time.Hour).Truncate(time.Hour)
			v := func(broken bool) version {
				return func(b *streams.Builder, c *streams.Config) {
					simple(broken, func(in words, check func(words) words) {
						in.To("audit", text, text)
						in = moved(check(in))
						in.To("out", text, text)
						all := streams.GroupByKey(in).WindowedBy(streams.Tumbling(time.Hour)).Reduce(concat)
						streams.ToStreamBy(all, func(w streams.Windowed[string], _ string) string { return w.Key }).To("hours", text, text)
					})(b, c)
					if fate == delayed {
						c.ErrorDelay, c.OnError = time.Hour, func(streams.ErrorEvent) streams.Decision { return streams.Delay }
					}
				}
			}
			r.put("orders", "k", "bad", began.Add(time.Minute))
			r.put("orders", "k", "a", began.Add(30*time.Minute))
			r.run(v(true))
			if fate == replayed {
				r.replay(r.wantLetter("bad order"))
			}
			r.resetTo(inspect.Position{After: began.Add(20 * time.Minute)})
			r.run(v(false))
			r.replay(r.openLetters()...)
			r.run(v(false))
			r.want("the branch that had the record", r.stream("audit"), "k=a")
			r.want("the stream that lacked it", r.stream("out"), "k=a", "k=bad")
			r.want("the window", r.table("hours"), "k=bad+a")
		})
	}
}

func TestRecordThatWasReplayedWithTheKeyOfAnotherTaskKeepsItsPlace(t *testing.T) {
	r, began := newRig(t, 2, "out"), time.Now().Add(-24*time.Hour).Truncate(time.Hour)
	v := simple(true, func(in words, check func(words) words) {
		all := streams.GroupByKey(check(moved(in))).WindowedBy(streams.Tumbling(time.Hour)).Reduce(concat)
		streams.ToStreamBy(all, func(w streams.Windowed[string], _ string) string {
			return fmt.Sprint(w.Key, time.UnixMilli(w.Start).Sub(began).Hours())
		}).To("out", text, text)
	})
	r.put("orders", "d", "1", began)
	r.put("orders", "a", "bad", began.Add(time.Minute))
	r.run(v)
	r.replay(r.edit(r.wantLetter("bad order"), `"key": "d", "value": "2"`))
	r.run(v)
	r.put("orders", "d", "3", began.Add(2*time.Minute))
	r.put("orders", "d", "4", began.Add(5*time.Hour))
	for range 3 {
		r.run(v)
		r.run(v)
		r.want("out", r.table("out"), "d0=1+2+3", "d5=4")
		if letters := r.openLetters(); len(letters) > 0 {
			t.Fatalf("open dead letters: %+v", letters)
		}
		r.reset()
	}
}

func TestDeadLetterFromBeforeWhatAResetReadsCanReturn(t *testing.T) {
	r, began := newRig(t, 1, "out"), time.Now().Add(-24*time.Hour)
	define := func(in words, check func(words) words) { plain(moved(in), check) }
	r.put("orders", "k", "bad", began)
	r.put("orders", "k", "a", began.Add(2*time.Hour))
	r.run(simple(true, define))
	r.resetTo(inspect.Position{After: began.Add(time.Hour)})
	r.replay(r.wantLetter("bad order"))
	r.run(simple(false, define))
	r.want("out", r.stream("out"), "k=a", "k=bad")
}

// Either the deduplication or the table makes the recomputation read the record. Only the table takes it beyond the repartition.
func TestFailedRecordWhoseWindowAResetLeavesAloneIsADeadLetterAgain(t *testing.T) {
	for _, name := range []string{"replayed before", "replayed after", "with a table, replayed before", "with a table, replayed after"} {
		t.Run(name, func(t *testing.T) {
			r, began := newRig(t, 1, "out", "all"), time.Now().Add(-24*time.Hour).Truncate(time.Hour)
			hasTable := strings.Contains(name, "table")
			define := func(in words, check func(words) words) {
				in = moved(check(streams.Deduplicate(in, func(_, v string) string { return v }, time.Minute, streams.PerKey())))
				hours := streams.GroupByKey(in).WindowedBy(streams.Tumbling(time.Hour)).Reduce(concat)
				if streams.ToStreamBy(hours, func(w streams.Windowed[string], _ string) string { return w.Key }).To("out", text, text); hasTable {
					streams.GroupByKey(in).Reduce(concat).ToStream().To("all", text, text)
				}
			}
			r.put("orders", "k", "bad", began)
			r.put("orders", "k", "a", began.Add(5*time.Hour))
			r.run(simple(true, define))
			if r.resetTo(inspect.Position{After: began.Add(4 * time.Hour)}); strings.HasSuffix(name, "after") {
				r.run(simple(false, define))
			}
			r.replay(r.wantLetter("bad order"))
			r.run(simple(false, define))
			r.wantLetter("after its window had closed")
			if r.want("out", r.stream("out"), "k=a"); hasTable {
				r.want("the table", r.table("all"), "k=bad+a")
			}
		})
	}
}

// The corrected version passes on a record that is later than any which the task had got before the return.
func TestReturnFollowsItsRowInAVersionThatPassesMoreRecords(t *testing.T) {
	r, began := newRig(t, 1, "out"), time.Now().Add(-time.Hour)
	v := func(broken bool) version {
		return func(b *streams.Builder, c *streams.Config) {
			simple(broken, func(in words, check func(words) words) {
				joined := streams.LeftJoinTable(moved(check(in)), streams.TableFrom(b, "products", text, text), func(_, _ string, row *string) *string { return row })
				streams.TryMapValues(joined, func(_ string, row *string) (string, error) {
					if row == nil {
						return "", errors.New("no row")
					}
					return *row, nil
				}).To("out", text, text)
			})(b, c)
		}
	}
	r.put("products", "j", "old", began)
	r.put("orders", "k", "a", began.Add(time.Minute))
	r.run(v(true))
	first := r.wantLetter("no row")
	r.put("orders", "j", "b", began.Add(90*time.Second))
	r.put("orders", "j", "bad", began.Add(2*time.Minute))
	r.put("products", "k", "new", began.Add(3*time.Minute))
	r.replay(first)
	r.run(v(true))
	r.want("out", r.stream("out"), "j=old", "k=new")
	r.reset()
	r.run(v(false))
	r.want("out after a reset", r.stream("out"), "j=old", "j=old", "k=new")
}
