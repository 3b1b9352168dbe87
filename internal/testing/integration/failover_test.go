//go:build integration

package integration_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/connect"
	"github.com/weirstream/weir/deadletter"
	"github.com/weirstream/weir/delay"
	"github.com/weirstream/weir/internal/cluster/extension"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
	"github.com/weirstream/weir/internal/redelivery/delaytopics"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/internal/tools/admin/mirrorstate"
	"github.com/weirstream/weir/internal/tools/backup"
	"github.com/weirstream/weir/internal/tools/mirror"
)

// asideOf returns the topic with the records of another that were set aside, or the name of no topic.
func asideOf(r mirror.Promotion, topic string) string {
	if i := slices.IndexFunc(r.SetAside, func(name string) bool { return strings.HasSuffix(name, "."+topic) }); i >= 0 {
		return r.SetAside[i]
	}
	return "none"
}

// stall opens a transaction, behind which a mirror copies nothing of a topic, and so reaches no later point.
func stall(t *testing.T, c kafka.Cluster, topic string) {
	t.Helper()
	cl := valueOf(c.Client(t.Context(), kgo.TransactionalID("stall"), kgo.TransactionTimeout(10*time.Minute)))
	t.Cleanup(cl.Close)
	must(t, cl.BeginTransaction())
	must(t, kafka.Produce(t.Context(), cl, &kgo.Record{Topic: topic, Key: []byte("stall")}))
}

// pastItsPoint returns a target whose point has the record a of the topic t, and the group g before it. Its copy and its group are further.
func pastItsPoint(t *testing.T) (source, target *mirrorSite, stop func()) {
	source, target = newMirrorSite(t, nil), newMirrorSite(t, nil)
	source.create("t", 1)
	source.create("stalled", 1)
	source.produce("t", "a")
	source.commit("g", "t", 0)
	target.mirrorFrom(source)
	_, stop = target.run()
	target.awaitPoint()
	stall(t, source.Cluster, "stalled")
	source.produce("t", "later")
	target.awaitEnd("t", 2)
	return source, target, stop
}

func TestAFailoverSetsLaterRecordsTopicsAndOffsetsAside(t *testing.T) {
	t.Parallel()
	source, target, _ := pastItsPoint(t)
	for _, topic := range []string{"new", mirrorstate.SchemasTopic} {
		source.create(topic, 1)
		source.produce(topic, "n")
		target.awaitEnd(topic, 1)
	}
	source.commit("g", "t", 2)
	source.commit("new", "t", 1)
	source.must(source.deleteRecords("t", 2))
	awaitMirror(t, "the later offsets", func() bool { return target.committed("g") == 2 && target.committed("new") == 1 })
	was := valueOf(kafka.LogIDs(t.Context(), source.cl, []string{"t"}))["t"]

	for range 2 { // a repetition has the same report
		r, err := target.promote(mirror.PromoteOptions{Failover: true})
		target.must(err)
		got := fmt.Sprint(target.read("t"), target.read("new"), target.read(asideOf(r, "t")), target.read(asideOf(r, "new")), target.committed("g"), target.committed("new"))
		if p := r.Partitions[3]; got != "[0:a] [] [1:later] [0:n] 0 -1" || r.Point.IsZero() || r.MaySplit != nil || p.End != 1 || p.SetAside != 1 {
			t.Fatalf("got %s, and the report %+v", got, r)
		}
		if err := target.tryProduce(asideOf(r, "t"), "x"); !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("a write to what was set aside: %v", err)
		}
	}
	target.produce("t", "own")
	wantMirrored(t, target.read("t"), "0:a 2:own")
	wantMirrored(t, target.read(mirrorstate.SchemasTopic), "0:n")
	if r, end := valueOf(kafka.Lineages(t.Context(), target.cl, []string{"t"}))["t"].Relate(was, 0, 2); r != kafka.BeyondCopy || end != 1 {
		t.Errorf("a position after the later record is %d, up to %d", r, end)
	}
}

func TestABackupHasTheRecordsThatAFailoverHasSetAside(t *testing.T) {
	t.Parallel()
	_, target, _ := pastItsPoint(t)
	r, err := target.promote(mirror.PromoteOptions{Failover: true})
	target.must(err)
	_, store := memStore()
	target.backUp(store)
	restored, aside := newMirrorSite(t, map[string]string{"log.cleanup.policy": "compact", "log.retention.bytes": "1000000"}), asideOf(r, "t")
	_, err = restored.restore(t.Context(), store, backup.RestoreOptions{Whole: true}, nil)
	if restored.must(err); !slices.Contains(valueOf(restored.adm.ListTopics(t.Context())).Names(), aside) {
		t.Fatal("the topic was not restored")
	}
	got := fmt.Sprintln(restored.read("t"), restored.read(aside),
		restored.config(aside, "cleanup.policy"), restored.config(aside, "retention.ms"), restored.config(aside, "retention.bytes"))
	if got != "[0:a] [1:later] delete -1 -1\n" {
		t.Error(got)
	}
}

func TestAFailoverKeepsTheRestOfAPartlyDeletedBatchAside(t *testing.T) {
	t.Parallel()
	source, target, stop := pastItsPoint(t)
	stop()
	source.create("new", 1)
	cl := valueOf(source.Client(t.Context(), kgo.ManualFlushing()))
	defer cl.Close()
	for value := range strings.SplitSeq("abc", "") {
		cl.Produce(t.Context(), &kgo.Record{Topic: "new", Value: []byte(value)}, nil)
	}
	source.must(cl.Flush(t.Context()))
	source.must(source.deleteRecords("new", 1))
	target.run()
	target.awaitEnd("new", 3)
	awaitMirror(t, "the deletion", func() bool { start, _ := target.bounds("new"); return start == 1 })
	r, err := target.promote(mirror.PromoteOptions{Failover: true})
	target.must(err)
	if got := fmt.Sprint(target.read("new"), target.read(asideOf(r, "new"))); got != "[] [1:b 2:c]" {
		t.Error(got)
	}
}

func TestAFailoverUntilTheEndKeepsAllRecordsAndSaysThatTransactionsMayBeSplit(t *testing.T) {
	t.Parallel()
	_, target, _ := pastItsPoint(t)
	r, err := target.promote(mirror.PromoteOptions{Failover: true, Until: mirror.UntilEnd})
	target.must(err)
	if wantMirrored(t, target.read("t"), "0:a 1:later"); !slices.Equal(r.MaySplit, []string{"stalled", "t"}) || r.SetAside != nil || !r.Point.IsZero() {
		t.Errorf("got %+v", r)
	}
}

func TestAFailoverAsksBeforeItGoesBackToAnOldPoint(t *testing.T) {
	t.Parallel()
	_, target, stop := pastItsPoint(t)
	stop()
	store := valueOf(mirrorstate.Open(t.Context(), target.Cluster, false))
	defer store.Close()
	e, _ := store.Get("m")
	old := e.Point()
	old.At = old.At.Add(-time.Hour)
	target.must(store.Write(t.Context(), e.Mirror.PutPoint(old)))
	_, err := target.promote(mirror.PromoteOptions{Failover: true})
	if wantMirrorError(t, err, "--until point"); target.tryProduce("t", "x") == nil {
		t.Fatal("the topic was promoted")
	}

	// A failover of another topic had chosen that point, and was interrupted.
	stalled := valueOf(logcopy.ReadMetadata(t.Context(), target.cl)).Topics["stalled"]
	sealed := stalled.Origin
	sealed.State = extension.Sealed
	target.must(logcopy.SetOrigins(t.Context(), target.cl, map[*logcopy.Topic]extension.Origin{stalled: sealed})["stalled"])
	target.must(store.Write(t.Context(), e.Mirror.PutFailover(old)))
	_, err = target.promote(mirror.PromoteOptions{Failover: true})
	wantMirrorError(t, err, "--until point")

	_, err = target.promote(mirror.PromoteOptions{Failover: true, Until: mirror.UntilPoint})
	target.must(err)
	wantMirrored(t, target.read("t"), "0:a")
}

func TestAFailoverMeasuresThePointAgainstTheLastGrowthOfTheCopy(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		report func(p *mirrorstate.PartitionStatus, point time.Time)
		asks   bool
	}{
		"catching up": {func(p *mirrorstate.PartitionStatus, point time.Time) { p.Synced = point }, true},
		"copied by a failed cutover": {func(p *mirrorstate.PartitionStatus, point time.Time) {
			p.Synced, p.Grown, p.Copied = point, point, 1
		}, true},
		"the source was lost an hour ago": {func(p *mirrorstate.PartitionStatus, point time.Time) {
			p.Synced, p.Grown, p.Copied = point, point, 2
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, target, stop := pastItsPoint(t)
			stop()
			store := valueOf(mirrorstate.Open(t.Context(), target.Cluster, false))
			defer store.Close()
			e, _ := store.Get("m")
			old, status := e.Point(), e.Topics["t"]
			old.At = old.At.Add(-time.Hour)
			if status.Partitions[0].Grown.IsZero() {
				t.Error("the runner has not reported when the copy grew")
			}
			c.report(&status.Partitions[0], old.At)
			target.must(store.Write(t.Context(), e.Mirror.PutPoint(old), e.Mirror.PutTopic(status)))
			if _, err := target.promote(mirror.PromoteOptions{Failover: true}); c.asks {
				wantMirrorError(t, err, "--until point")
			} else {
				target.must(err)
			}
		})
	}
}

func TestAFailoverKeepsWhatAnInterruptedCutoverHasCompared(t *testing.T) {
	t.Parallel()
	source, target := newMirrorSite(t, nil), newMirrorSite(t, nil)
	source.create("t", 1)
	source.produce("t", "a")
	source.commit("g", "t", 0)
	target.mirrorFrom(source)
	_, stop := target.run()
	target.awaitPoint()
	stop()
	source.produce("t", "last")
	source.commit("g", "t", 2)

	store := valueOf(mirrorstate.Open(t.Context(), target.Cluster, false))
	defer store.Close()
	ctx, crash := context.WithCancel(t.Context())
	defer crash()
	crashing := target.Cluster
	crashing.Options = []kgo.Opt{kgo.WithHooks(afterRequest{kmsg.Metadata, func() {
		_ = store.Refresh(ctx) // it fails only after the crash
		if e, _ := store.Get("m"); e.Mirror.State == mirrorstate.Promoted {
			crash()
		}
	}})}
	if _, err := mirror.Promote(ctx, crashing, "m", mirror.PromoteOptions{Timeout: time.Minute}); ctx.Err() == nil || target.tryProduce("t", "x") == nil {
		t.Fatalf("the cutover was not interrupted: %v", err)
	}
	_, err := target.promote(mirror.PromoteOptions{Failover: true})
	target.must(err)
	if got := fmt.Sprint(target.read("t"), target.committed("g")); got != "[0:a 1:last] 2" {
		t.Error(got)
	}
}

func TestAFailoverThatIsInterruptedAnywhereEndsAtTheSamePoint(t *testing.T) {
	t.Parallel()
	source, target, _ := pastItsPoint(t)
	source.commit("g", "t", 1)
	awaitMirror(t, "the later offset", func() bool { return target.committed("g") == 1 })
	var r mirror.Promotion
	for limit, err := int32(1), context.Canceled; err != nil; limit++ {
		ctx, crash := context.WithCancel(t.Context())
		var changes atomic.Int32
		count := func() {
			if changes.Add(1) == (limit+1)/2 { // a repetition has less to do
				crash()
			}
		}
		crashing := target.Cluster
		for _, key := range []kmsg.Key{kmsg.Produce, kmsg.CreateTopics, kmsg.IncrementalAlterConfigs, kmsg.OffsetCommit} {
			crashing.Options = append(crashing.Options, kgo.WithHooks(afterRequest{key, count}))
		}
		if r, err = mirror.Promote(ctx, crashing, "m", mirror.PromoteOptions{Failover: true}); err != nil && ctx.Err() == nil {
			t.Fatal(err)
		}
		if crash(); kafka.CheckPromoted(t.Context(), target.cl, "t") == nil && (len(target.read("t")) != 1 || target.committed("g") != 0) {
			t.Fatalf("attempt %d has opened the topic with %v, and the group at %d", limit, target.read("t"), target.committed("g"))
		}
	}
	if got := fmt.Sprint(target.read("t"), target.read(asideOf(r, "t")), target.committed("g"), r.MaySplit); got != "[0:a] [1:later] 0 []" {
		t.Error(got)
	}
}

func TestCopiesOfAMirrorDoNotKeepWhatItsFailoverSetsAside(t *testing.T) {
	t.Parallel()
	_, target, _ := pastItsPoint(t)
	third, restored := newMirrorSite(t, nil), newMirrorSite(t, nil)
	third.mirrorFrom(target)
	third.run()
	third.awaitEnd("t", 2)
	_, stored := memStore()
	target.backUp(stored)
	_, err := target.promote(mirror.PromoteOptions{Failover: true})
	target.must(err)
	target.produce("t", "own", "last")

	target.backUp(stored)
	_, err = restored.restore(t.Context(), stored, backup.RestoreOptions{}, nil)
	restored.must(err)
	wantMirrored(t, restored.read("t"), "0:a 2:own 3:last")
	third.awaitStatus("t", "the failover", stoppedFor("has set records aside"))
	third.deleteTopic("t")
	third.awaitEnd("t", 4)
	wantMirrored(t, third.read("t"), "0:a 2:own 3:last")
}

func TestTheCopyIsCompactedUpToItsPoint(t *testing.T) {
	t.Parallel()
	source, target := newMirrorSite(t, map[string]string{"log.cleaner.enable": "false"}), newMirrorSite(t, map[string]string{"log.cleaner.backoff.ms": "20"})
	source.create("t", 1, "cleanup.policy", "compact", "segment.ms", "1", "min.cleanable.dirty.ratio", "0")
	source.create("stalled", 1)
	target.mirrorFrom(source)
	_, stop := target.run()
	update := func(from, to int) {
		for i := from; i < to; i++ {
			source.must(kafka.Produce(t.Context(), source.cl, &kgo.Record{Topic: "t", Key: []byte("k"), Value: fmt.Append(nil, i), Timestamp: time.Unix(int64(i+1), 0)}))
			target.awaitEnd("t", int64(i+1))
		}
	}
	update(0, 3)
	target.awaitPoint()
	stall(t, source.Cluster, "stalled")
	update(3, 6)
	stop()
	target.run() // a new runner tells the brokers at once how far they may go
	awaitMirror(t, "compaction", func() bool { return target.read("t")[0] != "0:0" && target.read("t")[0] != "1:1" })
	_, err := target.promote(mirror.PromoteOptions{Failover: true})
	target.must(err)
	wantMirrored(t, target.read("t"), "2:2")
}

func TestAMirrorThatMayNotHoldCommitsSaysSoAndFailsOverAsItIs(t *testing.T) {
	t.Parallel()
	s := testcluster.StartSecure(t, map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"})
	properties, admin := s.AddUser(t, "reader"), s.Client(t, testcluster.Admin)
	valueOf(admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:reader").Topics("*").Groups("*").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral)))
	valueOf(admin.CreateTopic(t.Context(), 1, 1, nil, "t"))
	target := newMirrorSite(t, nil)
	target.mirrorFrom(&mirrorSite{Cluster: kafka.Cluster{Brokers: s.Brokers}}, func(m *mirrorstate.Mirror) { m.SourceConfig = writeProperties(t, properties) })
	target.run()
	awaitMirror(t, "the reason", func() bool {
		d, _ := mirror.Describe(t.Context(), target.Cluster, "m")
		return strings.Contains(d.Status.PointProblem, "Alter on the cluster") && d.Health == mirrorstate.Healthy
	})
	_, err := target.promote(mirror.PromoteOptions{Failover: true, Until: mirror.UntilPoint})
	wantMirrorError(t, err, "has no point")
	r, err := target.promote(mirror.PromoteOptions{Failover: true})
	if target.must(err); !slices.Equal(r.MaySplit, []string{"t"}) || !strings.Contains(r.SplitBecause, "Alter on the cluster") {
		t.Errorf("got %+v", r)
	}
}

// failOverBehind loses a site after work, of which the topic out has nothing in the copy, and another topic has all.
func failOverBehind(a, b *site, other string, work func()) {
	b.mirror(a, "m", ".*")
	awaitPoint(a.T, b.cluster)
	stall(a.T, a.cluster, "out")
	work()
	b.await("the copy of "+other, func() bool {
		from, _ := kadm.NewClient(a.cl).ListEndOffsets(a.Context(), other)
		to, _ := kadm.NewClient(b.cl).ListEndOffsets(a.Context(), other)
		copied := len(from[other]) > 0
		from.Each(func(o kadm.ListedOffset) {
			copied = copied && o.Err == nil && to[other][o.Partition].Offset == o.Offset
		})
		return copied
	})
	valueOf(mirror.Promote(a.Context(), b.cluster, "m", mirror.PromoteOptions{Failover: true}))
}

// awaitWritten waits until the topic out has a record behind the stalled one, and its marker.
func (s *site) awaitWritten(end int64) {
	s.await("a transaction in out", func() bool {
		return valueOf(kadm.NewClient(s.cl).ListEndOffsets(s.Context(), "out"))["out"][0].Offset >= end
	})
}

func TestAFailoverLosesNoDelayedRecord(t *testing.T) {
	t.Parallel()
	a, b := newSite(t, "out"), newSite(t)
	must(t, delaytopics.Create(t.Context(), a.cl, delayformat.Tiers()[:1], delaytopics.Options{Partitions: 1, Replicas: 1}))
	r := delay.WithID(delay.After(record("out", "due"), time.Hour), "id")
	r.Topic = delayformat.Tiers()[0].Topic
	a.put(r)
	fire := func(s *site, api http.Handler) {
		s.await("the record to be fired", func() bool {
			_, err := call(t.Context(), api, http.MethodPost, "/delay/messages/id/fire", "")
			return err == nil
		})
	}
	api, stop := delayOn(a, testkit.MemDir(t))
	failOverBehind(a, b, "__delay_state", func() {
		fire(a, api)
		a.awaitWritten(3)
		stop()
	})
	api, stop = delayOn(b, testkit.MemDir(t))
	defer stop()
	fire(b, api)
	b.awaitOutput("due")
}

func TestAFailoverShowsNoReplayWithoutItsRecord(t *testing.T) {
	t.Parallel()
	a, b := newSite(t, "dlq.g", "out"), newSite(t)
	const request = `{"to_topic": "out", "accept": true}`
	a.put(record("dlq.g", "first"))
	replayDeadLetters(t.Context(), t, a.brokers, request)
	a.put(record("dlq.g", "second"))
	failOverBehind(a, b, "__dlq.state", func() { replayDeadLetters(t.Context(), t, a.brokers, request) })
	replayDeadLetters(t.Context(), t, b.brokers, request)
	b.awaitOutput("first", "second")
}

func TestARunningDeadLetterServiceForgetsWhatAFailoverSetsAside(t *testing.T) {
	t.Parallel()
	a, b := newSite(t, "dlq.g", "out"), newSite(t)
	const request = `{"to_topic": "out", "accept": true}`
	a.put(record("dlq.g", "first"))
	replayDeadLetters(t.Context(), t, a.brokers, request)
	a.put(record("dlq.g", "second"))
	standby := valueOf(deadletter.New(t.Context(), deadletter.Config{Properties: map[string]string{"bootstrap.servers": b.brokers[0]}, Logger: b.log}))
	defer b.run(standby.Run)()
	topics := func() string {
		text, _ := call(t.Context(), standby.Handler(), http.MethodGet, "/api/topics", "")
		return strings.Join(strings.Fields(text), "")
	}
	failOverBehind(a, b, "__dlq.state", func() {
		replayDeadLetters(t.Context(), t, a.brokers, request)
		a.put(record("dlq.g", "later"))
		b.await("the later state", func() bool { return strings.Contains(topics(), `{"open":1,"replayed":2}`) })
	})
	if got := topics(); !strings.Contains(got, `{"open":1,"replayed":1}`) {
		t.Fatal(got)
	}
	valueOf(call(t.Context(), standby.Handler(), http.MethodPost, "/api/replays", request))
	b.awaitOutput("first", "second")
}

func TestAFailoverKeepsASourceConnectorsPositionWithItsRecords(t *testing.T) {
	t.Parallel()
	a, b, db := newSite(t, "out"), newSite(t), newMovedSink(t)
	insert := func(sql string) { valueOf(db.db.ExecContext(t.Context(), sql)) }
	insert("CREATE TABLE t (id INTEGER PRIMARY KEY NOT NULL); INSERT INTO t VALUES (1)")
	run := func(s *site) func() {
		return s.run(valueOf(connect.New(connect.Config{
			Logger: s.log, Properties: map[string]string{
				"bootstrap.servers": s.brokers[0], "listeners": "", "offset.storage.partitions": "1", "status.storage.partitions": "1",
				"key.converter": "org.apache.kafka.connect.storage.StringConverter", "value.converter": "org.apache.kafka.connect.json.JsonConverter",
				"value.converter.schemas.enable": "false",
			},
			Connectors: map[string]map[string]string{"source": {
				"connector.class": "JdbcSourceConnector", "connection.url": "jdbc:sqlite:" + db.file, "query": "SELECT id FROM t", "topic.prefix": "out",
				"mode": "incrementing", "incrementing.column.name": "id", "poll.interval.ms": "20",
			}},
		})).Run)
	}
	stop := run(a)
	a.awaitOutput(`{"id":1}`)
	failOverBehind(a, b, "connect-offsets", func() {
		insert("INSERT INTO t VALUES (2)")
		a.awaitWritten(5)
		stop()
	})
	insert("INSERT INTO t VALUES (3)")
	defer run(b)()
	b.await("the last row", func() bool { return slices.Contains(b.values(), `{"id":3}`) })
	expect(t, []string{`{"id":1}`, `{"id":2}`, `{"id":3}`}, b.values())
}

func writeProperties(t *testing.T, properties map[string]string) (file string) {
	var text string
	for key, value := range properties {
		text += key + "=" + strings.ReplaceAll(value, "\n", `\n`) + "\n"
	}
	file = filepath.Join(t.TempDir(), "source.properties")
	must(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func TestShareGroupsAndTieredStoragePassWhatWasSetAside(t *testing.T) {
	t.Parallel()
	source, target := newMirrorSite(t, nil), newTieredSite(t)
	target.bucket.delay.Store(0)
	source.create("t", 1)
	source.create("stalled", 1)
	source.produce("t", "a")
	var start kadm.Offsets
	start.AddOffset("t", 0, 0, -1)
	source.must(kafka.ResetShareOffsets(t.Context(), source.adm, "share", start))
	target.mirrorFrom(source)
	target.run()
	target.awaitPoint()
	stall(t, source.Cluster, "stalled")
	source.produce("t", strings.Split(strings.Repeat("x", historySize-1), "")...)
	target.awaitEnd("t", historySize)
	target.alter("t", "remote.storage.enable", "true", "local.retention.ms", "1")
	target.awaitOffloaded("t")

	r, err := target.promote(mirror.PromoteOptions{Failover: true})
	target.must(err)
	target.produce("t", "own")
	wantMirrored(t, target.read("t"), "0:a 20:own")
	if got := len(target.read(asideOf(r, "t"))); got != historySize-1 {
		t.Errorf("%d records were kept", got)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var shared []string
	for member := newClient(t, target.Brokers, kgo.ShareGroup("share"), kgo.ConsumeTopics("t")); !slices.Contains(shared, "own") && ctx.Err() == nil; {
		member.PollFetches(ctx).EachRecord(func(r *kgo.Record) { shared = append(shared, string(r.Value)) })
	}
	wantMirrored(t, shared, "a own")
}
