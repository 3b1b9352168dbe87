package streamstest_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/testcluster"
	"github.com/weirstream/weir/internal/testkit"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/app"
	"github.com/weirstream/weir/streams/processor"
)

var brokersFlag = flag.String("brokers", os.Getenv("WEIR_TEST_BROKERS"), "host:port,... of a Kafka to run the cases on; empty is a broker in this process")

// ways are the ways in which apps run the cases.
var ways = []way{
	{name: "at_least_once", guarantee: streams.AtLeastOnce},
	{name: "exactly_once_v2", guarantee: streams.ExactlyOnceV2},
	{name: "restarts", guarantee: streams.ExactlyOnceV2, restarts: true, not: map[string]string{"SSJR-006": sooner}},
	{name: "moves", guarantee: streams.ExactlyOnceV2, restarts: true, moves: true, not: map[string]string{"SSJR-006": sooner}},
}

// sooner is why a case does not restart.
const sooner = "what waits in an outer join goes on with an earlier record after a restart, when the oldest is looked at again"

// way is a way to run an app.
type way struct {
	name      string
	guarantee streams.Guarantee
	restarts  bool              // before each in line
	moves     bool              // into an empty state folder
	not       map[string]string // cases that do not run in this way, and why
}

// stride returns n if one case in n runs in this way. A broker that is given gets all of them. On the one in this
// process, which has to be quick, a case has at most one guarantee, and few restart.
func (w way) stride() int {
	switch {
	case *brokersFlag != "":
		return testkit.Size(8, 1, 1)
	case w.restarts:
		return testkit.Size(24, 24, 8)
	}
	return testkit.Size(8, 6, 2)
}

// TestConformanceOnBroker runs the cases as apps on a broker, side by side.
func TestConformanceOnBroker(t *testing.T) {
	k := newKafka(t)
	for turn, w := range ways {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			for i, c := range theCases(t) {
				if (i-turn)%w.stride() != 0 {
					continue
				}
				t.Run(c.id, func(t *testing.T) {
					if why := w.not[c.id]; why != "" {
						t.Skip(why)
					}
					t.Parallel()
					k.replay(t, &c, w)
				})
			}
		})
	}
}

// replay runs a case as an app, on topics of its own.
func (k *kafka) replay(t *testing.T, c *testCase, w way) {
	t.Helper()
	c.on = fmt.Sprintf("%s-%d-", strings.ToLower(c.id), time.Now().UnixNano())
	r := c.rig(t)
	var opts []streams.Option
	if !r.cached {
		opts = append(opts, streams.NoCache())
	}
	start := func(topology *streams.Topology) (target, error) { return k.run(t, c, topology, w) }
	if err := r.replay(c, start, opts...); err != nil {
		t.Errorf("%s:%d: %v", c.file, c.line, err)
	}
}

// kafka is a cluster, and a client of it that all cases share.
type kafka struct {
	addrs []string
	cl    *kgo.Client
	adm   *kadm.Client
}

func newKafka(t *testing.T) *kafka {
	t.Helper()
	k := &kafka{addrs: strings.Split(*brokersFlag, ",")}
	if *brokersFlag == "" {
		k.addrs = testcluster.Start(t)
	}
	var err error
	if k.cl, err = kgo.NewClient(kgo.SeedBrokers(k.addrs...), kgo.UnknownTopicRetries(-1), kgo.ProducerLinger(0)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.cl.Close)
	k.adm = kadm.NewClient(k.cl)
	return k
}

// running is a case on a broker: an app with one worker, and all topics of one
// partition, as the driver has them.
type running struct {
	*kafka

	t        *testing.T
	ctx      context.Context
	topology *streams.Topology
	way      way
	dir      string
	config   app.Config
	program  *stepwise
	app      *app.App
	stop     context.CancelFunc
	ended    chan error
	out      *kgo.Client
	read     int64  // offset of the next output
	last     string // topic of the last input
}

// run starts a topology as an app and waits until it runs.
func (k *kafka) run(t *testing.T, c *testCase, topology *streams.Topology, w way) (target, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	forever := "-1"
	topics := append(topology.Graph().Sources(), c.topic("out"))
	for _, table := range topology.Graph().Globals() {
		topics = append(topics, table.Topic)
	}
	made, err := k.adm.CreateTopics(ctx, 1, 1, map[string]*string{"retention.ms": &forever}, topics...)
	if err = errors.Join(err, made.Error()); err != nil {
		return nil, err
	}
	r := &running{kafka: k, t: t, ctx: ctx, topology: topology, way: w, dir: testkit.MemDir(t)}
	r.config = app.Config{
		ApplicationID: strings.TrimSuffix(c.on, "-"), Brokers: k.addrs, Guarantee: w.guarantee, LeaveOnStop: true,
		ChangelogConfig: map[string]string{"retention.ms": forever}, // the times of cases are long ago
	}
	if r.out, err = kgo.NewClient(kgo.SeedBrokers(k.addrs...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{c.topic("out"): {0: kgo.NewOffset().At(0)}})); err != nil {
		return nil, err
	}
	if err := r.start(); err != nil {
		r.out.Close()
		return nil, err
	}
	return r, nil
}

// start starts an app and waits until it runs.
func (r *running) start() (err error) {
	r.program = &stepwise{Topology: r.topology, asks: make(chan ask)}
	r.config.StateDir = r.dir
	if r.way.moves {
		r.config.StateDir = testkit.MemDir(r.t)
	}
	if r.app, err = app.New(r.program, r.config); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(r.ctx))
	r.stop, r.ended = stop, make(chan error, 1)
	go func() { r.ended <- r.app.Run(ctx) }()
	select {
	case <-r.app.Ready():
		return nil
	case err := <-r.ended:
		return fmt.Errorf("the app ended: %w", err)
	case <-r.ctx.Done():
		r.stop()
		return errors.Join(r.ctx.Err(), <-r.ended)
	}
}

// Pause implements target: the app starts again, if this is to be.
func (r *running) Pause() error {
	if !r.way.restarts || r.last == "" {
		return nil
	}
	if err := r.settle(); err != nil {
		return err
	}
	r.stop()
	if err := <-r.ended; err != nil {
		return err
	}
	return r.start()
}

// PipeMessage implements target. Where an app has several queues it takes the record
// with the smallest time first, so a record waits for those before it, unless they
// are in the same queue.
func (r *running) PipeMessage(m processor.Message) error {
	if r.last != "" && (m.Topic != r.last || len(r.program.Graph().Subtopologies) > 1) {
		if err := r.settle(); err != nil {
			return err
		}
	}
	r.last = m.Topic
	record := &kgo.Record{Topic: m.Topic, Key: m.Key, Value: m.Value, Timestamp: time.UnixMilli(m.Timestamp)}
	if err := r.cl.ProduceSync(r.ctx, record).FirstErr(); err != nil {
		return err
	}
	for _, table := range r.program.Graph().Globals() {
		if table.Topic == m.Topic {
			return r.shows(table.Store, m)
		}
	}
	return nil
}

// settle waits until all that was piped is processed and committed.
func (r *running) settle() error {
	for tick := time.NewTicker(2 * time.Millisecond); ; {
		done, err := r.app.Drained(r.ctx)
		if err != nil || done {
			return err
		}
		select {
		case <-tick.C:
		case err := <-r.ended:
			r.ended <- nil
			return fmt.Errorf("the app ended: %w", err)
		case <-r.ctx.Done():
			return fmt.Errorf("not drained: %w", r.ctx.Err())
		}
	}
}

// shows waits until a global table has a row: it follows its topic beside the tasks.
func (r *running) shows(store string, m processor.Message) error {
	for {
		q := ask{store: store, key: m.Key, answer: make(chan []byte, 1)}
		select {
		case r.program.asks <- q:
		case <-r.ctx.Done():
			return fmt.Errorf("global table %s: %w", store, r.ctx.Err())
		}
		if bytes.Equal(<-q.answer, m.Value) {
			return nil
		}
	}
}

// Received implements target.
func (r *running) Received(topic string) ([]processor.Message, error) {
	if err := r.settle(); err != nil {
		return nil, err
	}
	end, err := r.end(topic)
	if err != nil {
		return nil, err
	}
	var got []processor.Message
	for r.read < end {
		fetches := r.out.PollFetches(r.ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("read %s: %w", topic, err)
		}
		fetches.EachRecord(func(rec *kgo.Record) {
			if r.read = rec.Offset + 1; !rec.Attrs.IsControl() {
				got = append(got, processor.Message{Topic: topic, Key: rec.Key, Value: rec.Value, Timestamp: rec.Timestamp.UnixMilli()})
			}
		})
	}
	return got, nil
}

// end returns the end of a topic, once no transaction is open there: Kafka commits the
// offsets of a unit before readers see its last result.
func (r *running) end(topic string) (int64, error) {
	for {
		ends, err := r.adm.ListEndOffsets(r.ctx, topic)
		if err != nil {
			return 0, err
		}
		committed, err := r.adm.ListCommittedOffsets(r.ctx, topic)
		if err != nil {
			return 0, err
		}
		end, _ := ends.Lookup(topic, 0)
		stable, _ := committed.Lookup(topic, 0)
		if err := errors.Join(end.Err, stable.Err); err != nil || stable.Offset >= end.Offset {
			return end.Offset, err
		}
	}
}

// Close implements target.
func (r *running) Close() error {
	r.out.Close()
	r.stop()
	return <-r.ended
}

// stepwise is a topology whose tasks show every step, as in the driver: they commit
// after each record, and look at once for results that are due.
type stepwise struct {
	*streams.Topology

	asks chan ask
}

// ask asks a task for a row of a global table.
type ask struct {
	store  string
	key    []byte
	answer chan []byte
}

// NewTask implements the program of an app.
func (s *stepwise) NewTask(sub int, h processor.Host) (processor.Task, error) {
	tables := map[string]processor.GlobalRows{}
	for _, table := range s.Graph().Globals() {
		rows, err := h.Global(table.Store)
		if err != nil {
			return nil, err
		}
		tables[table.Store] = rows
	}
	if len(tables) > 0 {
		h.Schedule(time.Millisecond, processor.WallClock, func(int64) error {
			select {
			case q := <-s.asks:
				value, _, _, err := tables[q.store].Get(nil, q.key)
				q.answer <- value
				return err
			default:
				return nil
			}
		})
	}
	t, err := s.Topology.NewTask(sub, atOnce{h})
	return step{t, h}, err
}

type atOnce struct{ processor.Host }

func (atOnce) EmitInterval() time.Duration { return 0 }

type step struct {
	processor.Task
	h processor.Host
}

func (s step) Process(m *processor.Message) error {
	s.h.RequestCommit()
	return s.Task.Process(m)
}
