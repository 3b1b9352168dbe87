//go:build integration

package connect

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/connect/internal/marks"
	"github.com/weirstream/weir/connect/internal/repair/repairtest"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/schema/marktopic"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/testing/testcluster/logintest"
)

// capture is a worker that captures a table of three rows.
type capture struct {
	*restClient

	db  *repairtest.Database
	cl  *kgo.Client
	adm *kadm.Client
}

func clientOf(t *testing.T, broker string) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(broker))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

func startCapture(t *testing.T, broker string, more map[string]string) *capture {
	t.Helper()
	cl := clientOf(t, broker)
	c := &capture{db: repairtest.NewDatabase(), cl: cl, adm: kadm.NewClient(cl)}
	for id := range int64(3) {
		c.db.Write(id, &repairtest.Row{Name: fmt.Sprint("row ", id)})
	}
	c.restClient = startWorker(t, broker, nil, c.db.Connector())
	config := map[string]string{"connector.class": "table"}
	maps.Copy(config, more)
	c.want(201, "PUT", "/connectors/c/config", config)
	c.waitUntil("the rows", func() bool { return len(c.keys()) == 3 })
	return c
}

// keys returns the keys of the committed records, with a minus before those of tombstones.
func (c *capture) keys() (keys []string) {
	ends, _ := c.adm.ListCommittedOffsets(c.t.Context(), repairtest.Topic)
	for partition, end := range ends[repairtest.Topic] {
		scanner := kafka.Scanner{Client: c.cl, Topic: repairtest.Topic, Partition: partition, Committed: true}
		_ = scanner.Scan(c.t.Context(), 0, end.Offset, func(r *kgo.Record) bool { // the caller polls
			keys = append(keys, map[bool]string{true: "-"}[r.Value == nil]+strings.Trim(strings.TrimPrefix(string(r.Key), "Struct{id="), "}"))
			return true
		})
	}
	return keys
}

// repair deletes row 0 and changes row 1 without records, and checks the topic after the repair.
func (c *capture) repair(want string) {
	c.t.Helper()
	before := c.db.Repairs()
	c.db.Gap(func(rows map[int64]repairtest.Row) { delete(rows, 0); rows[1] = repairtest.Row{Name: "changed"} })
	c.waitUntil("the end of the repair", func() bool { return c.db.Repairs() > before })
	c.waitUntil("the records", func() bool { return len(c.keys()) >= len(strings.Fields(want)) })
	if got := strings.Join(c.keys(), " "); got != want {
		c.t.Fatalf("the topic has %s, want %s", got, want)
	}
}

func (c *capture) marks() []marktopic.Entry { return c.readMarks().Marks(repairtest.Topic) }

func (c *capture) origin() marktopic.Origin {
	origin, _ := c.readMarks().Origin(repairtest.Topic)
	return origin
}

func (c *capture) readMarks() *marks.Reader {
	var r marks.Reader
	if err := r.Refresh(c.t.Context(), c.cl); err != nil {
		c.t.Fatal(err)
	}
	return &r
}

func (c *capture) wantSettings(want string) {
	c.t.Helper()
	described, err := c.adm.DescribeTopicConfigs(c.t.Context(), repairtest.Topic)
	if err != nil {
		c.t.Fatal(err)
	}
	got := map[string]string{}
	for _, config := range described[0].Configs {
		got[config.Key] = config.MaybeValue()
	}
	for setting := range strings.FieldsSeq(want) {
		if key, value, _ := strings.Cut(setting, "="); got[key] != value {
			c.t.Errorf("got %s=%s, want %s", key, got[key], value)
		}
	}
}

func TestARepairSendsOnlyWhatDiffersFromACompactedTopic(t *testing.T) {
	c := startCapture(t, startBroker(t), nil)
	c.wantSettings("cleanup.policy=compact min.compaction.lag.ms=604800000 delete.retention.ms=604800000")
	c.repair("0 1 2 0 -0 1")
	c.want(204, "POST", "/connectors/c/tasks/0/restart", nil)
	c.repair("0 1 2 0 -0 1")
	if found := c.marks(); len(found) > 0 {
		t.Errorf("got the marks %v", found)
	}
}

func TestTheOriginSaysBeforeEachRecordWhetherRowsAreSentAgain(t *testing.T) {
	c := startCapture(t, startBroker(t), nil)
	for i, resends := range []bool{true, false, true} {
		c.db.Unrepaired.Store(!resends)
		c.db.Write(7, &repairtest.Row{})
		c.waitUntil("the record", func() bool { return len(c.keys()) == 4+i })
		if got := c.origin(); got.Resends != resends {
			t.Errorf("got %+v, want Resends %t", got, resends)
		}
	}
}

func TestARepairWritesAMarkIfTheTopicMayLackKeys(t *testing.T) {
	for name, c := range map[string]struct {
		lose func(c *capture) error
		keys string
	}{
		"trimmed": {keys: "1 2 1 2", lose: func(c *capture) error {
			_, err := kafka.Check(c.adm.DeleteRecords(c.t.Context(), kadm.Offsets{repairtest.Topic: {0: {Topic: repairtest.Topic, At: 1}}}))
			return err
		}},
		"deleted": {keys: "1 2", lose: func(c *capture) error {
			c.want(204, "PUT", "/connectors/c/stop", nil)
			c.waitForStatus("c", `"tasks":[]`)
			_, err := c.adm.DeleteTopic(c.t.Context(), repairtest.Topic)
			c.want(202, "PUT", "/connectors/c/resume", nil)
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			u := startCapture(t, startBroker(t), map[string]string{
				"topic.creation.default.partitions": "1", "topic.creation.default.replication.factor": "1", "topic.creation.default.retention.ms": "3600000",
			})
			u.wantSettings("cleanup.policy=delete retention.ms=3600000")
			before, _ := u.adm.ListEndOffsets(t.Context(), repairtest.Topic)
			if err := c.lose(u); err != nil {
				t.Fatal(err)
			}
			u.repair(c.keys)
			start := map[string]int64{"trimmed": before[repairtest.Topic][0].Offset}[name]
			if found := u.marks(); len(found) != 1 || found[0].Table != "orders" || found[0].Shared || found[0].Start[0] != start || found[0].End[0] < start+2 {
				t.Errorf("got the marks %+v, want one around two rows from offset %d", found, start)
			}
		})
	}
}

func TestATopicWithoutASnapshotIsNotTakenToHoldEveryRow(t *testing.T) {
	c := startCapture(t, startBroker(t), map[string]string{"snapshot.mode": "no_data"})
	if c.repair("0 1 2 1 2"); len(c.marks()) != 1 {
		t.Errorf("got the marks %v, want one", c.marks())
	}
}

func TestANewTopicGetsItsOriginThoughABrokerLearnsOfItLate(t *testing.T) {
	fake, err := kfake.NewCluster()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fake.Close)
	denials := 0
	fake.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		asked := req.(*kmsg.MetadataRequest)
		if asked.UnknownTags.Len() == 0 || len(asked.Topics) != 1 || *asked.Topics[0].Topic != repairtest.Topic || denials == 3 { // only kafka.Lineages has a tag
			return nil, nil, false
		}
		denials++
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: asked.Topics[0].Topic, ErrorCode: kerr.UnknownTopicOrPartition.Code}}
		return resp, nil, true
	})
	if origin := startCapture(t, fake.ListenAddrs()[0], nil).origin(); !origin.First || !origin.Compacted {
		t.Errorf("got the origin %+v", origin)
	}
}

func TestATopicThatHadRecordsIsLeftAsItIs(t *testing.T) {
	at := startBroker(t)
	produce(t, at, repairtest.Topic, "old")
	c := &capture{db: repairtest.NewDatabase()}
	c.restClient = startWorker(t, at, nil, c.db.Connector())
	c.adm = admin(t, at)
	c.db.Write(1, &repairtest.Row{})
	c.want(201, "PUT", "/connectors/c/config", map[string]string{"connector.class": "table"})
	c.db.Gap(func(map[int64]repairtest.Row) {})
	consume(t, at, repairtest.Topic, 3) // the row is sent again
	c.wantSettings("cleanup.policy=delete")
}

func TestATableThatLosesItsKeyKeepsItsTopicAndItsRecords(t *testing.T) {
	c := startCapture(t, startBroker(t), map[string]string{
		"topic.creation.default.partitions": "2", "topic.creation.default.replication.factor": "1", "topic.creation.default.delete.retention.ms": "5",
	})
	c.wantSettings("cleanup.policy=compact min.compaction.lag.ms=604800000 delete.retention.ms=5")
	c.db.SetKey(0)
	c.db.Write(7, &repairtest.Row{})
	c.waitUntil("the record without a key", func() bool { return len(c.keys()) == 4 })
	c.wantSettings("cleanup.policy=delete retention.ms=-1")
}

func TestATopicKeepsEveryChangeAsLongAsTheBrokerWould(t *testing.T) {
	t.Parallel()
	c := startCapture(t, testcluster.StartWith(t, map[string]string{"log.retention.hours": "720"})[0], nil)
	c.wantSettings("cleanup.policy=compact min.compaction.lag.ms=2592000000 delete.retention.ms=2592000000")
}

func TestARepairComparesAfterCompaction(t *testing.T) {
	t.Parallel()
	c := startCapture(t, testcluster.StartWith(t, map[string]string{"log.cleaner.backoff.ms": "20"})[0], map[string]string{
		"topic.creation.default.partitions": "1", "topic.creation.default.replication.factor": "1", "topic.creation.default.segment.ms": "1",
		"topic.creation.default.min.compaction.lag.ms": "0", "topic.creation.default.min.cleanable.dirty.ratio": "0",
	})
	for id := range int64(3) {
		c.db.Write(id, &repairtest.Row{Name: "again"})
	}
	n := 0
	c.waitUntil("compaction", func() bool {
		n++
		c.db.Write(9, &repairtest.Row{Name: fmt.Sprint(n)}) // it closes a segment
		keys := strings.Join(c.keys(), " ")
		return strings.HasPrefix(keys, "0 1 2 9")
	})
	c.db.Gap(func(rows map[int64]repairtest.Row) { delete(rows, 2) })
	c.waitUntil("the tombstone", func() bool { return slices.Contains(c.keys(), "-2") })
	if found := c.marks(); len(found) > 0 {
		t.Errorf("got the marks %v", found)
	}
}

func TestRepairsSayWhatToGrant(t *testing.T) {
	t.Parallel()
	cluster := logintest.Start(t, "source")
	cluster.AllowGroupsAndTransactions("source")
	cluster.Allow("source", "Write", repairtest.Topic, "connect-offsets")
	properties := cluster.Broker.Properties(testcluster.Admin)
	for key, value := range cluster.Broker.Properties("source") {
		properties["producer."+key] = value
	}
	c := &capture{db: repairtest.NewDatabase(), cl: cluster.Client, adm: kadm.NewClient(cluster.Client)}
	c.restClient = startWorker(t, properties["bootstrap.servers"], properties, c.db.Connector())
	for id := range int64(2) {
		c.db.Write(id, &repairtest.Row{})
	}
	c.want(201, "PUT", "/connectors/c/config", map[string]string{"connector.class": "table"})
	c.waitUntil("the rows", func() bool { return len(c.keys()) == 2 })
	c.db.Gap(func(rows map[int64]repairtest.Row) { delete(rows, 0) })
	c.waitForStatus("c", `"code":"marks_denied"`, "Create, Read and Write")
	cluster.Allow("source", "Create Read Write", marktopic.Topic)
	c.waitUntil("the end of the repair", func() bool { return c.db.Repairs() == 1 })
	if found := c.marks(); len(found) != 1 || found[0].Open() {
		t.Errorf("got the marks %v, want a finished one", found)
	}
}

func TestOnlyAConnectorThatBeganWithItsTopicsTakesANewOneToHoldEveryRow(t *testing.T) {
	for name, c := range map[string]struct {
		change func(u *capture) // between two runs
		first  bool
	}{
		"restarted": {first: true, change: func(*capture) {}},
		"reset":     {first: true, change: func(u *capture) { u.want(200, "DELETE", "/connectors/c/offsets", nil) }},
		"set offsets": {change: func(u *capture) {
			u.want(200, "PATCH", "/connectors/c/offsets", map[string]any{"offsets": []any{
				map[string]any{"partition": map[string]any{"server": "shop"}, "offset": map[string]any{"next": 1, "gap": -1}},
			}})
		}},
		"another prefix": {change: func(u *capture) {
			u.want(200, "PUT", "/connectors/c/config", map[string]string{"connector.class": "table", "topic.prefix": "shop"})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			at := startBroker(t)
			u := &capture{db: repairtest.NewDatabase(), cl: clientOf(t, at), adm: admin(t, at)}
			u.restClient = startWorker(t, at, nil, u.db.Connector())
			u.db.SetKey(plugin.Int32) // an offset, and no record
			u.want(201, "PUT", "/connectors/c/config", map[string]string{"connector.class": "table"})
			u.waitUntil("the offset", func() bool {
				return strings.Contains(fmt.Sprint(u.want(200, "GET", "/connectors/c/offsets", nil)), `"gap":-1`)
			})
			u.want(204, "PUT", "/connectors/c/stop", nil)
			u.waitForStatus("c", `"tasks":[]`)
			c.change(u)
			before := u.db.Repairs()
			u.db.Gap(func(rows map[int64]repairtest.Row) { rows[1] = repairtest.Row{} })
			u.want(202, "PUT", "/connectors/c/resume", nil)
			u.waitUntil("the repair", func() bool { return u.db.Repairs() > before && len(u.keys()) == 1 })
			if got := u.origin(); got.Log == "" || got.First != c.first || len(u.marks()) == 0 != c.first {
				t.Errorf("got %+v and the marks %v, want first or else a mark: %t", got, u.marks(), c.first)
			}
		})
	}
}

func TestATopicThatIsDeletedDuringTheFirstRunGetsAMark(t *testing.T) {
	c := startCapture(t, startBroker(t), nil)
	if _, err := c.adm.DeleteTopic(t.Context(), repairtest.Topic); err != nil {
		t.Fatal(err)
	}
	c.db.Gap(func(rows map[int64]repairtest.Row) { clear(rows) })
	c.waitUntil("the end of the repair", func() bool { return c.db.Repairs() == 1 })
	if got := c.origin(); got.First || len(c.marks()) != 1 {
		t.Errorf("got %+v and the marks %v, want a mark", got, c.marks())
	}
}

func TestAWorkerThatMustNotCreateItsTopicsAsksForThatOfTheMarks(t *testing.T) {
	at := startBroker(t)
	first := startWorker(t, at, nil)
	first.want(200, "GET", "/connectors", nil)
	first.stop()
	c := &capture{db: repairtest.NewDatabase(), cl: clientOf(t, at), adm: admin(t, at)}
	c.restClient = startWorker(t, at, map[string]string{"internal.topics.automatic.creation.enable": "false"}, c.db.Connector())
	c.db.Write(1, &repairtest.Row{})
	c.want(201, "PUT", "/connectors/c/config", map[string]string{"connector.class": "table"})
	c.waitUntil("the row", func() bool { return len(c.keys()) == 1 })
	if got := c.origin(); got.Log != "" {
		t.Fatalf("the worker has created the topic, for %+v", got)
	}
	c.db.Gap(func(rows map[int64]repairtest.Row) { clear(rows) })
	c.waitForStatus("c", `"code":"marks_missing"`)
	if _, err := c.adm.CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, marktopic.Topic); err != nil {
		t.Fatal(err)
	}
	c.waitUntil("the end of the repair", func() bool { return c.db.Repairs() == 1 })
}

func TestATopicThatHasGrownKeepsItsTombstones(t *testing.T) {
	c := startCapture(t, startBroker(t), nil)
	grown, err := c.adm.CreatePartitions(t.Context(), 2, repairtest.Topic)
	if err = cmp.Or(err, grown.Error()); err != nil {
		t.Fatal(err)
	}
	c.want(204, "POST", "/connectors/c/tasks/0/restart", nil)
	c.waitUntil("the new origin", func() bool {
		c.db.Write(7, &repairtest.Row{})
		return c.origin().Partitions == 0
	})
	c.wantSettings("cleanup.policy=compact delete.retention.ms=3153600000000")
}
