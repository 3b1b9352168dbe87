package sink

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/mongodb"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/testkit"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/conformance/rig"
)

// The worker merges partitions. These tests are about the logs that an earlier release has begun, which the sink continues.

// openOn returns a task that has only one partition.
func (d *database) openOn(partition int32) *task {
	d.tb.Helper()
	k := d.open()
	k.partition = partition
	k.check()
	return k
}

// check reads the task's offset, as a worker does every few seconds.
func (k *task) check() {
	k.tb.Helper()
	var err error
	k.next, err = k.Kept(k.tb.Context(), []plugin.Place{k.place()})
	must(k.tb, err)
}

// addPartitions leaves the offsets as release e07592e2 did when it had found added partitions, and lets some tasks read them.
func (d *database) addPartitions(from, to int32, tasks ...*task) {
	for p := from; p < to; p++ {
		d.run(fmt.Sprintf(`{update: "weir_offsets", updates: [{q: {_id: {connector: "c", topic: "t", partition: %d}}, u: {$set: {added: true}}, upsert: true}]}`, p))
	}
	d.run(fmt.Sprintf(`{update: "weir_offsets", updates: [{q: {"_id.connector": "c", "_id.partition": {$lt: %d}}, u: {$set: {moves_until: %d}}, multi: true}]}`,
		from, time.Now().Add(10*time.Minute).UnixMilli()))
	for _, k := range tasks {
		k.check()
	}
}

func (d *database) countLogs() int64 {
	d.tb.Helper()
	n, err := d.Collection("weir_offsets").CountDocuments(d.tb.Context(), bson.M{"_id.recorder": "c"})
	must(d.tb, err)
	return n
}

// expectMoveCodes is expectCodes without the advice for a standalone server.
func (d *database) expectMoveCodes(want ...string) {
	d.tb.Helper()
	delete(d.conditions, [2]string{"no_transactions", ""})
	d.expectCodes(want...)
}

// sent gives a record a time relative to now.
func sent(after time.Duration, r *plugin.Record) *plugin.Record {
	if r.Time = time.Now().Add(after); r.Key.IsNull() {
		r.Key.Data = "key"
	}
	return r
}

// set returns an update of the document 1.
func set(fields string) *plugin.Record {
	return event("update", "1", `updateDescription: {updatedFields: {`+fields+`}}`)
}

// movingEvents returns the events of ten documents, during which a topic grows from two partitions to four, and the final documents.
// All have the same timestamp, so only their tokens have the order.
func movingEvents(random *rand.Rand) (partitions [4][]*plugin.Record, want []string) {
	at, count := time.Now(), 0
	for id := range 10 {
		var fields *[3]int // nil while the document does not exist
		document := func() string {
			return fmt.Sprintf(`{_id: %d, f0: %d, f1: %d, f2: %d}`, id, fields[0], fields[1], fields[2])
		}
		for _, p := range []int{random.IntN(2), random.IntN(3), random.IntN(4)} {
			for range random.IntN(6) {
				count++
				operation, rest := "update", ""
				switch kind, f := random.IntN(10), random.IntN(3); {
				case fields == nil:
					fields = &[3]int{}
					operation, rest = "insert", `fullDocument: `+document()
				case kind == 0:
					operation, fields = "delete", nil
				case kind == 1:
					fields[f] = count
					rest = `fullDocument: ` + document()
				default:
					fields[f] = count
					rest = fmt.Sprintf(`updateDescription: {updatedFields: {f%d: %d}}`, f, count)
				}
				r := event(operation, fmt.Sprint(id), fmt.Sprintf(`_id: {_data: "%08X"}, %s`, count, rest))
				r.Key.Data, r.Time = "key", at
				partitions[p] = append(partitions[p], r)
			}
		}
		if fields != nil {
			want = append(want, document())
		}
	}
	return partitions, want
}

// Each partition has a task of its own. They take turns at random, and are restarted.
func TestAddedPartitionsEndEqual(t *testing.T) {
	onBoth(t, func(t *testing.T, shared *database) {
		for seed := range uint64(testkit.Size(3, 30)) {
			d, random := use(t, shared.server, changeStream), rand.New(rand.NewPCG(seed, 0))
			partitions, want := movingEvents(random)
			tasks := []*task{d.openOn(0), d.openOn(1)}
			d.addPartitions(2, 4, tasks...)
			tasks = append(tasks, d.openOn(2), d.openOn(3))
			for len(slices.Concat(partitions[:]...)) > 0 {
				p := random.IntN(len(tasks))
				if random.IntN(8) == 0 {
					tasks[p] = d.openOn(int32(p))
				}
				if n := min(1+random.IntN(8), len(partitions[p])); n > 0 {
					tasks[p].write(partitions[p][:n]...)
					partitions[p] = partitions[p][n:]
				}
			}
			d.expect(want...)
			for _, k := range tasks {
				k.write(sent(time.Hour, event("delete", "99", "")))
			}
			tasks[0].check()
			if d.expectMoveCodes(); d.countLogs() > 0 {
				t.Errorf("seed %d: the logs have outlasted the moves", seed)
			}
		}
	})
}

func TestTasksWriteAMovedDocumentAtOnce(t *testing.T) {
	onBoth(t, func(t *testing.T, d *database) {
		const updates = 10
		tasks := []*task{d.open()}
		tasks[0].write(sent(-time.Hour, insert("1")))
		d.addPartitions(1, 2, tasks...)
		tasks = append(tasks, d.openOn(1))
		var writers sync.WaitGroup
		for p, k := range tasks {
			writers.Go(func() {
				for n := 1; n <= updates; {
					// A worker restarts a task whose transaction has had too many conflicts.
					if _, err := k.deliver(sent(time.Duration(p)*time.Minute, set(fmt.Sprintf(`n: %d, "f%d_%d": 1`, 100*p+n, p, n)))); err == nil {
						n++
					} else if t.Log(err); d.server == standalone {
						return
					}
				}
			})
		}
		writers.Wait()
		if d.count(fmt.Sprintf(`{n: %d, $expr: {$eq: [{$size: {$objectToArray: "$$ROOT"}}, %d]}}`, 100+updates, 2+2*updates)) != 1 {
			t.Errorf("got %v", d.documents("t"))
		}
	}, changeStream)
}

// lockState is the lock of the logs, on a server without transactions.
type lockState struct {
	Holder bson.Raw
	Until  time.Time
}

func (d *database) lock() (l lockState) {
	d.tb.Helper()
	must(d.tb, d.Collection("weir_offsets").FindOne(d.tb.Context(), bson.M{"_id.locker": "c"}).Decode(&l))
	return l
}

// whileWriteHangs calls do while the task of an old partition holds the lock and waits for the server. do gets the task of an added
// partition. Its tests are not parallel, because they share the failpoint.
func whileWriteHangs(t *testing.T, do func(*database, *task)) *database {
	t.Helper()
	d := use(t, standalone, changeStream)
	old := d.open()
	old.write(sent(-time.Hour, insert("1")))
	d.addPartitions(1, 2, old)
	added := d.openOn(1)
	hang := func(mode string) {
		must(t, d.Client().Database("admin").RunCommand(t.Context(), parse(t, fmt.Sprintf(
			`{configureFailPoint: "hangDuringBatchUpdate", mode: %q, data: {nss: "%s.t"}}`, mode, d.Name()))).Err())
	}
	hang("alwaysOn")
	var writer sync.WaitGroup
	defer writer.Wait()
	defer hang("off")
	writer.Go(func() {
		if _, err := old.deliver(sent(-time.Minute, set("n: 1"))); err != nil {
			t.Error(err)
		}
	})
	rig.Wait(t, "the log of the document", func() bool { return d.countLogs() > 0 })
	do(d, added)
	return d
}

func TestSlowWriteKeepsTheLock(t *testing.T) {
	var writer sync.WaitGroup
	d := whileWriteHangs(t, func(d *database, added *task) {
		taken := d.lock()
		writer.Go(func() {
			if _, err := added.deliver(sent(0, set("n: 2"))); err != nil {
				t.Error(err)
			}
		})
		rig.Wait(t, "the lock to be extended or taken", func() bool { return d.lock().Until.After(taken.Until) })
		if !slices.Equal(d.lock().Holder, taken.Holder) {
			t.Error("another task has taken the lock during the write")
		}
	})
	writer.Wait()
	d.expect(`{_id: 1, n: 2}`)
	d.expectMoveCodes()
}

// A task that is paused cannot renew its lock, and its writes may then overwrite newer ones.
func TestLostLockLeavesACondition(t *testing.T) {
	d := whileWriteHangs(t, func(d *database, _ *task) {
		d.run(`{update: "weir_offsets", updates: [{q: {"_id.locker": "c"}, u: {$set: {holder: {id: "another"}}}}]}`)
	})
	d.expectMoveCodes("partitions_added")
}

func TestFailedReleaseOfTheLockIsHarmless(t *testing.T) {
	d := whileWriteHangs(t, func(d *database, _ *task) {
		d.failOnce("update", fmt.Sprintf(`errorCode: 14031, namespace: "%s.weir_offsets"`, d.Name()))
	})
	d.expect(`{_id: 1, n: 1}`)
	d.expectMoveCodes()
}

func TestTimestampsOrderMovedDocuments(t *testing.T) {
	onBoth(t, func(t *testing.T, d *database) {
		old := d.open()
		d.addPartitions(1, 2, old)
		early := []*plugin.Record{sent(-time.Minute, record("a", `{n: 1}`)), sent(-time.Minute, record("b", `{n: 1}`))}
		late := []*plugin.Record{sent(0, record("a", `{n: 2}`)), sent(0, record("b", nil))}
		for range 2 { // the second time after a reset
			d.openOn(1).write(late...)
			old.write(early...)
			d.expect(`{_id: "a", n: 2}`)
			d.run(`{drop: "t"}`)
			must(t, mongodb.Sink().Move(t.Context(), "c", d.pluginConfig(), nil))
			old = d.open()
		}
		d.expectMoveCodes()
	}, ids+"FullKeyStrategy", deletes)
}

func TestMovedDocumentChangesTheTypeOfItsID(t *testing.T) {
	t.Parallel()
	d := use(t, replicaSet, changeStream)
	old := d.open()
	d.addPartitions(1, 3, old)
	d.openOn(2).write(sent(0, insert("NumberLong(1)")))
	d.openOn(1).write(sent(-2*time.Second, set("n: 1")), sent(-time.Second, event("delete", "1", "")))
	old.write(sent(-time.Minute, insert("1")))
	d.expect(`{_id: NumberLong(1), n: 0}`)
	d.expectCodes()
}

// An update may be ahead of its insert, so the document counts as missing only when all partitions have passed it.
func TestIdlePartitionEndsTheMoves(t *testing.T) {
	t.Parallel()
	d := use(t, replicaSet, changeStream)
	d.open()
	d.addPartitions(1, 2)
	k := d.openOn(1)
	k.write(sent(-2*time.Hour, set("n: 1")), sent(0, insert("2")))
	d.run(fmt.Sprintf(`{update: "weir_offsets", updates: [{q: {"_id.connector": "c"}, u: {$set: {moves_until: %d}}, multi: true}]}`,
		time.Now().Add(-time.Hour).UnixMilli()))
	idle := d.open()
	d.expectCodes()
	for range 20 {
		idle.check()
	}
	if d.expectCodes("update_misfit"); d.countLogs() > 0 {
		t.Error("the logs are still there")
	}
	idle.write(sent(-3*time.Hour, insert("1"))) // the partition was not idle but unavailable
	d.expectCodes("partitions_added", "update_misfit")
}

func TestLogOfADocumentIsBounded(t *testing.T) {
	t.Parallel()
	d := use(t, replicaSet, changeStream)
	old := d.open()
	old.write(sent(-time.Hour, insert("1")))
	d.addPartitions(1, 2, old)
	k := d.openOn(1)
	for i := range 6 {
		k.write(sent(0, set(fmt.Sprintf(`text: "%0*d"`, 1_000_000, i))))
	}
	d.expectCodes()
	old.write(sent(-time.Minute, set("n: 1")))
	d.expectCodes("partitions_added")
}
