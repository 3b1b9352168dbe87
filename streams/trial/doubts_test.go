//go:build integration

package trial_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/objectstore"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/tools/admin/inspect"
	"github.com/weirstream/weir/internal/tools/backup"
	"github.com/weirstream/weir/internal/tools/reset"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/trial"
)

// copying copies the purchases from an amount on. All its versions are one build.
func copying(minimum int64) *streams.Topology {
	return till(func(in purchases) {
		copyTo(in.Filter(func(_ string, p purchase) bool { return p.Cents >= minimum }), "copy")
	})
}

// counting counts the purchases of each minute. Its grace period is a setting.
func counting(grace time.Duration) *streams.Topology {
	return till(func(in purchases) { countPer(in, streams.Tumbling(time.Minute).Grace(grace), streams.OnWindowUpdate) })
}

// buyEachMinute writes purchases of a cent, in the minutes after a time.
func (a *tillApp) buyEachMinute(after time.Time, n int) {
	for i := range n {
		a.buy("k", purchase{"c", 1}, after.Add(time.Duration(i+1)*time.Minute))
	}
}

// editOffsets commits production's offsets again, with a change.
func (a *tillApp) editOffsets(edit func(*kadm.Offset)) {
	admin := kadm.NewClient(a.client)
	offsets := mustValue(admin.FetchOffsets(a.Context(), "till")).Offsets()
	for _, partitions := range offsets {
		for index, o := range partitions {
			edit(&o)
			partitions[index] = o
		}
	}
	mustValue(kafka.Check(admin.CommitOffsets(a.Context(), "till", offsets)))
}

func TestChangeOfRowsInDoubtDoesNotPass(t *testing.T) {
	a, old := newTill(t), time.Now().Add(-time.Hour)
	a.buy("k", purchase{"c", 0}, old)
	a.catchUp(till(func(in purchases) { copyTo(in.Filter(func(string, purchase) bool { return true }), "copy") }))
	for i := range 2 {
		a.buyEachMinute(old.Add(time.Duration(i)*10*time.Minute), 10)
		a.catchUp(copying(0))
		a.takePoint()
	}
	for _, o := range []trial.Options{{}, {Backup: a.backupDir}} {
		a.expect(copying(0), o, "verdict: equal")
		a.expect(copying(1), o, "verdict: cannot tell", "1 differ, but can without a change: production has run another version")
	}
}

func TestLaterStartAfterADeployThatChangedRows(t *testing.T) {
	a := newTill(t)
	a.sell(200)
	a.catchUp(till(func(in purchases) { copyTo(doubled(in), "copy") }))
	for range 2 {
		a.sell(20)
		a.catchUp(copying(0))
		a.takePoint()
	}
	rebuilt := till(func(in purchases) { copyTo(in, "copy") })
	a.expect(rebuilt, trial.Options{}, "verdict: cannot tell")
	a.expect(rebuilt, trial.Options{Backup: a.backupDir}, "verdict: equal", "copy all records 20 0 0 0 0", "from the state of")
}

func TestProductionOfAnEarlierRelease(t *testing.T) {
	a, old := newTill(t), time.Now().Add(-time.Hour)
	a.buy("k", purchase{"c", 0}, old)
	a.catchUp(copying(1)) // that release does not say that it has had other code
	a.editOffsets(func(o *kadm.Offset) {
		m := commit.Decode(o.Metadata)
		m.Marks = nil
		o.Metadata = m.Encode()
	})
	a.expect(copying(0), trial.Options{}, "verdict: cannot tell", "another version")
	a.buyEachMinute(old, 3)
	a.catchUp(copying(0))
	a.expect(copying(0), trial.Options{}, "verdict: cannot tell", "another version")
	a.expect(copying(2), trial.Options{}, "verdict: differs")
}

func TestRestartWithOtherSettings(t *testing.T) {
	a, old := newTill(t), time.Now().Add(-time.Hour).Truncate(time.Minute)
	a.buyEachMinute(old, 2)
	a.buyEachMinute(old, 1)
	a.catchUp(counting(0))
	a.buyEachMinute(old.Add(10*time.Minute), 2)
	a.catchUp(counting(time.Minute))
	a.expect(counting(time.Minute), trial.Options{}, "verdict: cannot tell", "another version")
}

func TestOffsetsThatWereSetByHand(t *testing.T) {
	a, old := newTill(t), time.Now().Add(-time.Hour)
	a.buyEachMinute(old, 2)
	a.catchUp(copying(0))
	a.buyEachMinute(old.Add(10*time.Minute), 2)
	a.editOffsets(func(o *kadm.Offset) {
		if o.At > 0 {
			o.At, o.Metadata = o.At+1, ""
		}
	})
	a.catchUp(copying(0))
	a.expect(copying(0), trial.Options{}, "verdict: cannot tell", "skipped")
}

func TestRecordsOfOtherProducersAreLeftOut(t *testing.T) {
	a := newTill(t)
	version := func(change func(purchases) purchases) *streams.Topology {
		return till(func(in purchases) {
			copyTo(change(in), "copy")
			writeTotals(sumSpending(change(in)))
		})
	}
	same := version(func(in purchases) purchases { return in })
	write := func(client *kgo.Client) {
		for _, topic := range []string{"copy", "totals"} {
			must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte("c1"), Value: []byte("{}")}).FirstErr())
		}
	}
	a.sell(10)
	a.catchUp(same)
	write(a.client)
	start := trial.Options{Backup: a.backupDir, From: trial.Point{Number: a.takePoint()}}
	a.sell(10)
	a.catchUp(same)
	write(a.client)
	a.takePoint()
	a.expect(same, start, "verdict: equal", "copy all records 10 0 0 0 0")

	other := mustValue(kgo.NewClient(kgo.SeedBrokers(a.cfg.Brokers...), kgo.TransactionalID("other")))
	defer other.Close()
	must(t, other.BeginTransaction())
	write(other)
	must(t, other.EndTransaction(t.Context(), kgo.TryCommit))
	a.expect(same, trial.Options{}, "verdict: equal", "copy all records 20 0 0 0 0", "totals last of each key 20 0 0 0 0")
	a.expect(version(doubled), trial.Options{}, "!verdict: equal")
}

func TestOwnRecordsWithoutTransactions(t *testing.T) {
	a := newTill(t)
	a.cfg.DisableTransactions = true
	a.sell(10)
	a.catchUp(copying(0))
	must(t, a.client.ProduceSync(t.Context(), &kgo.Record{Topic: "copy", Key: []byte("k"), Value: []byte("{}")}).FirstErr())
	a.expect(copying(0), trial.Options{}, "verdict: cannot tell", "may be repeated, or another producer's")
	a.cfg.DisableTransactions = false
	a.expect(copying(0), trial.Options{}, "verdict: cannot tell")
}

func TestGracePeriodBehindAnotherApp(t *testing.T) {
	a, old, text := newTill(t), time.Now().Add(-time.Hour).Truncate(time.Minute), serde.String()
	a.create("carts", 1, nil)
	for i := range 20 {
		r := &kgo.Record{Topic: "carts", Key: fmt.Append(nil, i), Value: []byte(`{"Customer":"c"}`), Timestamp: old.Add(time.Duration(i-i%2*3) * time.Minute)}
		must(t, a.client.ProduceSync(t.Context(), r).FirstErr())
	}
	b := streams.NewBuilder()
	streams.SelectKey(streams.From(b, "carts", text, text), func(string, string) string { return "all" }).To("purchases", text, text)
	a.cfg.ApplicationID = "checkout"
	a.catchUp(mustValue(b.Build()))
	a.cfg.ApplicationID = "till"
	a.catchUp(counting(time.Hour))
	a.expect(counting(time.Hour), trial.Options{}, "verdict: equal")
	a.expect(counting(0), trial.Options{}, "!verdict: equal")
}

func TestWriterOfTheInputIsNotVisible(t *testing.T) {
	a, old, text := newTill(t), time.Now().Add(-time.Hour).Truncate(time.Minute), serde.String()
	a.create("carts", 2, nil)
	b := streams.NewBuilder()
	streams.SelectKey(streams.From(b, "carts", text, text), func(string, string) string { return "all" }).To("purchases", text, text)
	for i := range 20 {
		r := &kgo.Record{Topic: "carts", Key: fmt.Append(nil, i), Value: []byte(`{"Customer":"c"}`), Timestamp: old.Add(time.Duration(i) * time.Minute)}
		must(t, a.client.ProduceSync(t.Context(), r).FirstErr())
	}
	a.buy("all", purchase{"c", 1}, old.Add(30*time.Minute)) // as if a task were ahead
	a.cfg.ApplicationID = "checkout"
	a.catchUp(mustValue(b.Build()))
	a.cfg.ApplicationID = "till"
	a.catchUp(counting(0))
	must(t, mustValue(kadm.NewClient(a.client).DeleteGroup(t.Context(), "checkout")).Err)
	a.expect(counting(0), trial.Options{}, "verdict: cannot tell", "the app that writes purchases")
}

func TestKeysThatAreComputedFromValues(t *testing.T) {
	a := newTill(t)
	version := func(key func(string, spending) string, change func(purchases) purchases) *streams.Topology {
		return till(func(in purchases) {
			streams.ToStreamBy(sumSpending(change(in)), key).To("totals", serde.String(), serde.JSON[spending]())
		})
	}
	byCents, same := func(_ string, s spending) string { return fmt.Sprint(s.Cents) }, func(in purchases) purchases { return in }
	for range 3 {
		a.buy("k", purchase{"c", 1}, time.Now())
		a.catchUp(version(byCents, same))
	}
	a.expect(version(byCents, same), trial.Options{}, "verdict: cannot tell", "keys are computed from the values")
	a.expect(version(func(customer string, _ spending) string { return customer }, same), trial.Options{}, "verdict: differs")
}

func TestAppWithoutOutputs(t *testing.T) {
	a := newTill(t)
	a.sell(10)
	a.catchUp(till(func(in purchases) { sumSpending(in) }))
	a.expect(till(func(in purchases) { sumSpending(doubled(in)) }), trial.Options{}, "verdict: cannot tell")
}

func TestWindowsFromBeforeTheStartAreNoEvidence(t *testing.T) {
	a, old := newTill(t), time.Now().Add(-time.Hour).Truncate(time.Minute)
	version := func(minimum int64) *streams.Topology {
		return till(func(in purchases) {
			countPer(in.Filter(func(_ string, p purchase) bool { return p.Cents >= minimum }), streams.Tumbling(time.Minute), streams.OnWindowClose)
		})
	}
	a.buyEachMinute(old, 1)
	a.catchUp(version(0))
	start := trial.Options{Backup: a.backupDir, From: trial.Point{Number: a.takePoint()}}
	a.buyEachMinute(old.Add(2*time.Minute), 1)
	a.buy("k", purchase{"c", 2}, old.Add(3*time.Minute))
	a.catchUp(version(0))
	a.takePoint()
	a.expect(version(2), start, "verdict: cannot tell", "counts all records 1 0 0 0 0")
	a.buy("k", purchase{"c", 2}, old.Add(5*time.Minute))
	a.catchUp(version(0))
	a.takePoint()
	a.expect(version(0), start, "verdict: equal")
	a.expect(version(2), start, "verdict: differs")
}

func TestAppThatWasResized(t *testing.T) {
	a := newTill(t)
	version := func(change func(purchases) purchases) *streams.Topology {
		return till(func(in purchases) {
			streams.GroupByKey(change(in), streams.ValueSerde(serde.JSON[purchase]())).
				Reduce(func(a, b purchase) purchase { return purchase{a.Customer, a.Cents + b.Cents} }, streams.Store("sums")).ToStream().
				To("sums", serde.String(), serde.JSON[purchase]())
		})
	}
	same := version(func(in purchases) purchases { return in })
	sellAgain := func() {
		a.sold = 0
		a.sell(20)
		a.catchUp(same)
		a.takePoint()
	}
	sellAgain()
	mustValue(mustValue(streams.NewApp(same, a.cfg)).Resize(t.Context(), streams.ResizeOptions{Partitions: map[string]int32{"purchases": 6}}))
	a.client = mustValue(kgo.NewClient(kgo.SeedBrokers(a.cfg.Brokers...)))
	defer a.client.Close()
	sellAgain()
	sellAgain()
	a.expect(same, trial.Options{}, "verdict: cannot tell", "partition")
	a.expect(same, trial.Options{Backup: a.backupDir}, "verdict: equal", "from the state of")
	a.expect(version(doubled), trial.Options{Backup: a.backupDir}, "verdict: differs")
}

func TestStoresThatATrialCannotRepeat(t *testing.T) {
	a := newTill(t)
	unlogged := till(func(in purchases) { writeTotals(sumSpending(in, streams.NoChangelog())) })
	a.sell(300)
	a.catchUp(unlogged)
	start := trial.Options{Backup: a.backupDir, From: trial.Point{Number: a.takePoint()}}
	a.sell(10)
	a.catchUp(unlogged)
	a.takePoint()
	a.expect(unlogged, start, "verdict: cannot tell", "has a store without a changelog")

	a.cfg.IdleTime = time.Hour
	a.expect(till(func(in purchases) { writeTotals(sumSpending(doubled(in), streams.TTL(time.Hour))) }), trial.Options{},
		"verdict: cannot tell", "IdleTime expires by the wall clock")
}

func TestShorterGracePeriodAfterOvertakenRecords(t *testing.T) {
	a, old := newTill(t), time.Now().Add(-time.Hour).Truncate(time.Minute)
	version := func(grace time.Duration) *streams.Topology {
		return till(func(in purchases) {
			w := streams.Tumbling(time.Minute).Grace(grace)
			streams.GroupBy(in, func(_ string, p purchase) string { return p.Customer }, serde.String()).WindowedBy(w).
				Reduce(func(a, b purchase) purchase { return purchase{a.Customer, a.Cents + b.Cents} }).ToStream().
				To("sums", streams.WindowedSerde(serde.String(), w), serde.JSON[purchase]())
		})
	}
	a.buy("1", purchase{"c", 1}, old.Add(2*time.Minute))
	a.buy("2", purchase{"c", 1}, old.Add(3*time.Minute))
	a.catchUp(version(time.Hour))
	a.buy("1", purchase{"c", 1}, old)
	a.catchUp(version(time.Hour))
	a.expect(version(time.Hour), trial.Options{}, "verdict: equal")
	a.expect(version(0), trial.Options{}, "verdict: differs")
}

func TestRestoredRecordsAreTheAppsOwn(t *testing.T) {
	a := newTill(t)
	a.sell(10)
	a.catchUp(copying(0))
	a.takePoint()
	a.cfg.Brokers = testcluster.Start(t)
	catalog := mustValue(backup.ReadCatalog(t.Context(), objectstore.Dir{FS: env.RealFS(), Path: a.backupDir}))
	restore := mustValue(backup.PlanRestore(t.Context(), kafka.Cluster{Brokers: a.cfg.Brokers}, catalog, backup.RestoreOptions{Whole: true, Selects: func(string) bool { return true }}))
	defer restore.Close()
	mustValue(restore.Run(t.Context(), func(backup.Stage, int64, int64) {}))
	a.expect(copying(0), trial.Options{}, "verdict: equal")
	a.expect(copying(5), trial.Options{}, "verdict: differs")
}

func (a *tillApp) reset(o *reset.Options) {
	app := &saved.App{ID: "till", Cluster: kafka.Cluster{Brokers: a.cfg.Brokers}, Client: a.client}
	must(a.T, app.RemoveMembers(a.Context(), 0))
	must(a.T, mustValue(reset.NewPlan(a.Context(), app, o)).Apply(a.Context()))
}

func TestSecondCopiesOfAResetAreEqual(t *testing.T) {
	a, old := newTill(t), time.Now().Add(-time.Hour).Truncate(time.Minute)
	app := till(func(in purchases) {
		copyTo(in, "copy")
		countPer(in, streams.Tumbling(time.Minute), streams.OnWindowClose)
	})
	a.buyEachMinute(old, 10)
	a.catchUp(app)
	for _, to := range []inspect.Position{{After: old.Add(5 * time.Minute)}, {Start: true}} {
		a.reset(&reset.Options{To: to})
		a.catchUp(app)
		a.expect(app, trial.Options{}, "verdict: equal", "copy all records 10 0 0 0 0", "counts all records 8 0 0 0 0")
	}
}

func TestTotalsThatHaveStartedOver(t *testing.T) {
	a := newTill(t)
	a.sell(300)
	a.catchUp(plainTill())
	a.reset(&reset.Options{To: inspect.Position{End: true}, StartOver: true})
	a.sell(10)
	a.catchUp(plainTill())
	a.expect(plainTill(), trial.Options{}, "verdict: cannot tell", "started over")
}

func TestSessionsAfterInputHasExpired(t *testing.T) {
	a, old := newTill(t), time.Now().Add(-10*time.Hour)
	version := func(minimum int64) *streams.Topology {
		return till(func(in purchases) {
			in = in.Filter(func(_ string, p purchase) bool { return p.Cents >= minimum })
			streams.GroupBy(in, func(_ string, p purchase) string { return p.Customer }, serde.String()).WindowedBySession(streams.Sessions(2*time.Minute)).
				Count().ToStream().To("sessions", serde.SessionWindowed(serde.String()), serde.JSON[int64]())
		})
	}
	a.buyEachMinute(old, 5)
	a.catchUp(version(0))
	a.expire("purchases")
	a.buyEachMinute(old.Add(5*time.Minute), 10) // the session goes on
	a.catchUp(version(0))
	a.expect(version(0), trial.Options{}, "verdict: cannot tell")
	a.buy("k", purchase{"c", 0}, old.Add(time.Hour))
	a.buyEachMinute(old.Add(2*time.Hour), 1)
	a.buyEachMinute(old.Add(3*time.Hour), 1)
	a.catchUp(version(0))
	a.expect(version(0), trial.Options{}, "verdict: equal")
	a.expect(version(1), trial.Options{}, "verdict: differs")
}

func TestRecordsThatAreSkippedInPlaceOfDeadLetters(t *testing.T) {
	a, decision := newTill(t), streams.DeadLetter
	a.cfg.OnError = func(streams.ErrorEvent) streams.Decision { return decision }
	failing := till(func(in purchases) {
		copyTo(in.Filter(func(_ string, p purchase) bool { return 10/(p.Cents-7) < 100 }), "copy")
	})
	a.sell(10)
	a.catchUp(failing)
	a.expect(failing, trial.Options{}, "verdict: equal")
	decision = streams.Continue
	a.expect(failing, trial.Options{}, "verdict: differs", "dlq.till all records 0 0 0 1 0")
}

func TestProductionThatIsRecomputing(t *testing.T) {
	a := newTill(t)
	a.sell(10)
	a.catchUp(plainTill())
	a.reset(&reset.Options{To: inspect.Position{Start: true}})
	a.expect(plainTill(), trial.Options{}, "verdict: cannot tell", "has not caught up")
	a.catchUp(plainTill())
	a.expect(plainTill(), trial.Options{}, "verdict: equal")
	a.expect(till(func(in purchases) { writeTotals(sumSpending(doubled(in))) }), trial.Options{}, "verdict: differs")
}

func TestGroupThatHasBecomeEmpty(t *testing.T) {
	a := newTill(t)
	version := func(opts ...streams.Option) *streams.Topology {
		return till(func(in purchases) {
			byCustomer := func(_ string, p purchase) (string, int64) { return p.Customer, p.Cents }
			groups := streams.GroupTableBy(in.ToTable(), byCustomer, serde.String(), serde.JSON[int64]())
			groups.Count(opts...).ToStream().To("totals", serde.String(), serde.JSON[int64]())
		})
	}
	for _, customer := range []string{"a", "b"} {
		a.buy("k", purchase{customer, 1}, time.Now())
		a.catchUp(version())
	}
	a.expect(version(), trial.Options{}, "verdict: cannot tell", "DeleteWhen")
	a.expect(version(streams.DeleteWhen(func(n int64) bool { return n == 0 })), trial.Options{}, "verdict: differs")
}
