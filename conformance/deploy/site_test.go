package deploy

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/statestore/leveldb"
	"github.com/weirstream/weir/streams"

	"github.com/weirstream/weir/conformance/rig"
)

// site is an app on its cluster, with the test's own client and the model.
type site struct {
	t        *testing.T
	rand     *rand.Rand
	cluster  *rig.Cluster
	client   *kgo.Client
	producer *kgo.Client
	admin    *kadm.Client
	config   streams.Config
	log      *slog.Logger // of the test and of all instances

	current    version // that all instances run between two steps
	instances  []*instance
	releases   int
	partitions int32 // of events, more and users
	lastID     int64
	lastTime   int64
	globals    map[string]map[string]int64 // by topic
	model      *model
	got        map[string]int64
}

// instance is a state directory, and the app that runs on it.
type instance struct {
	dir   string
	app   *streams.App
	stop  context.CancelFunc // nil while none runs
	ended chan error
}

func newSite(t *testing.T, c *rig.Cluster, seed uint64) *site {
	t.Helper()
	r := rand.New(rand.NewPCG(seed, 0))
	s := &site{
		t: t, rand: r, cluster: c, current: firstVersion(r, fmt.Sprint("app", seed)), partitions: 2 + r.Int32N(2),
		globals: map[string]map[string]int64{"colors": {}, "sizes": {}}, model: newModel(), got: map[string]int64{},
	}
	s.openLog()
	s.config = streams.Config{
		ApplicationID: s.current.app, Brokers: []string{c.Addr()}, ClientProperties: c.Properties, Guarantee: streams.ExactlyOnceV2,
		Workers: 1 + r.IntN(2), Standbys: r.IntN(2), LeaveOnStop: r.IntN(4) == 0, MetadataMaxAge: time.Second, PurgeInterval: time.Second,
	}
	s.client = c.Client(t, kgo.ConsumeTopics(s.current.topic("results")),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(50*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond))
	t.Cleanup(s.client.Close)
	s.admin = kadm.NewClient(s.client)
	s.newProducer()
	t.Cleanup(func() { s.producer.Close() })
	for _, name := range []string{"events", "more", "users"} {
		s.create(name, s.partitions)
	}
	s.create("side", 2)
	s.create("results", 1)
	for range 1 + r.IntN(3) {
		s.instances = append(s.instances, &instance{dir: t.TempDir()})
	}
	t.Cleanup(s.stopAll)
	s.log.Info("TEST begins", slog.Int("instances", len(s.instances)), slog.Int("workers", s.config.Workers),
		slog.Int("standbys", s.config.Standbys), slog.Bool("leave", s.config.LeaveOnStop))
	return s
}

// newProducer forgets the metadata of topics that have changed. Purging them from a client would restart its sequence
// numbers, and the broker would take new batches for duplicates.
func (s *site) newProducer() {
	if s.producer != nil {
		s.producer.Close()
	}
	s.producer = s.cluster.Client(s.t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.UnknownTopicRetries(-1))
}

func (s *site) openLog() {
	file, err := os.Create(filepath.Join(s.t.TempDir(), "app.log"))
	s.must(err)
	s.log = slog.New(slog.NewTextHandler(file, nil))
	s.t.Cleanup(func() {
		if text, _ := os.ReadFile(file.Name()); s.t.Failed() {
			s.t.Logf("the log ends with\n%s", text[max(0, len(text)-40_000):])
		}
		file.Close()
	})
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// retry repeats a request of the test, for which a broker that has just started may not be ready.
func (s *site) retry(what string, request func(ctx context.Context) error) {
	s.t.Helper()
	rig.Wait(s.t, what, func() bool {
		err := request(s.t.Context())
		if err != nil {
			s.log.Info("TEST retries", slog.String("what", what), slog.Any("error", err))
		}
		return err == nil
	})
}

func (s *site) create(name string, partitions int32) {
	s.retry("topic "+name, func(ctx context.Context) error {
		_, err := s.admin.CreateTopic(ctx, partitions, 1, nil, s.current.topic(name))
		return err
	})
}

// record returns a record with a new id. Its key names its partition, so that keys stay where they are when topics grow.
func (s *site) record(topic string, partitions int32) *kgo.Record {
	s.lastID++
	s.lastTime = max(s.lastTime+1, time.Now().UnixMilli())
	partition := s.rand.Int32N(partitions)
	return &kgo.Record{
		Topic: s.current.topic(topic), Partition: partition, Key: fmt.Appendf(nil, "%d.%d", partition, s.rand.IntN(4)),
		Value: binary.BigEndian.AppendUint64(nil, uint64(s.lastID)), Timestamp: time.UnixMilli(s.lastTime),
	}
}

func (s *site) produce(topic string, n int) {
	var records []*kgo.Record
	for range n {
		r := s.record(topic, s.partitions)
		if topic == "side" {
			r = s.record(topic, 2)
		}
		key := string(r.Key)
		s.model.waiting[s.lastID] = input{topic: topic, key: key, time: s.lastTime, rows: len(s.model.users[key])}
		if topic == "users" {
			s.model.users[key] = append(s.model.users[key], s.lastID)
		}
		records = append(records, r)
	}
	s.must(s.producer.ProduceSync(s.t.Context(), records...).FirstErr())
}

// traffic sends events, and does not wait for the app.
func (s *site) traffic() {
	s.produce("events", 30)
	s.produce("more", 8)
	s.produce("side", 8)
}

// changeGlobal sets and deletes rows in the topic of a global table that no instance reads. Sometimes it is a new topic.
func (s *site) changeGlobal(topic string) {
	rows := s.globals[topic]
	if len(rows) > 0 && s.rand.IntN(4) == 0 {
		s.log.Info("TEST creates a topic again", slog.String("topic", topic))
		s.retry("deletion of "+topic, func(ctx context.Context) error {
			_, err := s.admin.DeleteTopic(ctx, s.current.topic(topic))
			return err
		})
		s.newProducer()
		clear(rows)
	}
	if len(rows) == 0 {
		s.create(topic, 1)
	}
	for i := range 3 {
		r := s.record(topic, 1)
		r.Key = []byte(remainder(s.rand.Int64()))
		if rows[string(r.Key)] = s.lastID; i == 0 {
			r.Value = nil
			delete(rows, string(r.Key))
		}
		s.must(s.producer.ProduceSync(s.t.Context(), r).FirstErr())
	}
}

// release gives a version its number. All its instances find the same global table.
func (s *site) release(v version) version {
	s.releases++
	v.number = s.releases
	s.log.Info("TEST releases", slog.String("version", fmt.Sprintf("%+v", v)))
	return v
}

// launch runs a version on an instance, and does not wait for it.
func (s *site) launch(i *instance, v version) {
	topology, err := v.topology()
	s.must(err)
	config := s.config
	config.StateDir, config.Logger = i.dir, s.log.With(slog.String("instance", filepath.Base(i.dir)), slog.Int("version", v.number))
	if v.leveldb {
		config.Engine = leveldb.New(leveldb.Options{})
	}
	app, err := streams.NewApp(topology, config)
	s.must(err)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- app.Run(ctx) }()
	i.app, i.stop, i.ended = app, stop, ended
}

// start launches a version that must not be refused.
func (s *site) start(i *instance, v version) {
	s.model.start(v, s.partitions, s.globals[v.global])
	s.launch(i, v)
}

func (s *site) awaitReady(i *instance) {
	s.t.Helper()
	rig.Wait(s.t, "running app", func() bool {
		s.wantAlive()
		select {
		case <-i.app.Ready():
			return true
		default:
			return false
		}
	})
}

func (s *site) wantAlive() {
	s.t.Helper()
	for _, i := range s.instances {
		if i.stop != nil && len(i.ended) > 0 {
			s.t.Fatalf("instance %s has ended: %v", filepath.Base(i.dir), i.end())
		}
	}
}

func (i *instance) end() error {
	if i.stop == nil {
		return nil
	}
	i.stop()
	i.stop = nil
	return <-i.ended
}

func (s *site) stopAll() {
	for _, i := range s.instances {
		if err := i.end(); err != nil {
			s.t.Errorf("stop: %v", err)
		}
	}
}

// awaitRefusal waits until an instance ends by itself, because of the topology or else of the partitions.
func (s *site) awaitRefusal(i *instance, changed, grown bool) {
	s.t.Helper()
	rig.Wait(s.t, "refusal", func() bool { return len(i.ended) > 0 })
	err := i.end()
	s.log.Info("TEST is refused", slog.Any("error", err))
	if err == nil || (!changed || !errors.Is(err, streams.ErrIncompatibleTopology)) && (!grown || !strings.Contains(err.Error(), "partition")) {
		s.t.Fatalf("got %v, want a refusal (topology: %t, partitions: %t)", err, changed, grown)
	}
}

// verify waits until the output is what the model says. Sums only grow, so one that went wrong stays wrong.
func (s *site) verify() {
	s.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; {
		s.wantAlive()
		ctx, cancel := context.WithTimeout(s.t.Context(), 100*time.Millisecond)
		s.client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			value := int64(binary.BigEndian.Uint64(r.Value))
			if text, ok := strings.CutPrefix(string(r.Key), "seen/"); ok {
				id, err := strconv.ParseInt(text, 10, 64)
				s.must(errors.Join(err, s.model.see(id, int(value))))
				return
			}
			s.got[string(r.Key)] = value
		})
		cancel()
		difference := s.model.difference(s.current, s.got)
		if difference == "" {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("version %+v: %s", s.current, difference)
		}
	}
}

// reset forgets all records, and resets the app with the command. The state directories stay.
func (s *site) reset() {
	s.log.Info("TEST resets")
	for _, name := range []string{"events", "more", "users", "side"} {
		s.retry("truncation of "+name, func(ctx context.Context) error {
			ends, err := s.admin.ListEndOffsets(ctx, s.current.topic(name))
			if err := errors.Join(err, ends.Error()); err != nil {
				return err
			}
			deleted, err := s.admin.DeleteRecords(ctx, ends.Offsets())
			return errors.Join(err, deleted.Error())
		})
	}
	properties := filepath.Join(s.t.TempDir(), "client.properties")
	s.must(os.WriteFile(properties, []byte(strings.Join(s.cluster.Lines(), "\n")), 0o600))
	cmd := exec.CommandContext(s.t.Context(), rig.Binary(), "streams", "reset", s.current.app, "--force", "--rejoin-wait", "0s",
		"--command-config", properties)
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("reset: %v\n%s", err, out)
	}
	s.model, s.got = newModel(), map[string]int64{}
}
