package replicamanager

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/controller"
	"github.com/weirstream/weir/broker/internal/coordinator"
	"github.com/weirstream/weir/broker/internal/group"
	"github.com/weirstream/weir/broker/internal/machine"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// rig is node 1 on a disk where nothing is synced before the end.
type rig struct {
	*Replicas
	t       *testing.T
	dir     *commitlog.Dir
	now     *metadata.Image
	logged  *bytes.Buffer
	deleted chan string // topics that coordinators were told of
	forgot  []string    // topics that meters were
}

func newRig(t *testing.T, fs env.FS) *rig {
	t.Helper()
	e := env.Real()
	e.FS = fs
	r := &rig{t: t, logged: new(bytes.Buffer), deleted: make(chan string, 10)}
	logger := slog.New(slog.NewTextHandler(r.logged, nil))
	var err error
	if r.dir, err = commitlog.OpenDir(e, "/data", commitlog.DirOptions{NodeID: 1}); err != nil {
		t.Fatal(err)
	}
	host := coordinator.Options{Env: e, Logger: logger, Partitions: 1, Machine: func(int32, int32) machine.Machine { return idle{r} }}
	r.Replicas = New(Options{
		Env: e, Dir: r.dir, NodeID: 1, Logger: logger, Meters: r, Groups: host, Transactions: host,
		Image: func() *metadata.Image { return r.now }, Followers: nobody{}, Life: func() int64 { return 0 },
		Configs: func(*metadata.Image, *metadata.Topic) (commitlog.Config, partition.Config) {
			return commitlog.Config{Delete: true}, partition.Config{Delete: true}
		},
	})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = r.Run(ctx) }) // returns nil
	t.Cleanup(func() {
		cancel()
		running.Wait()
		r.Close()
		if err := r.dir.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	return r
}

// nobody follows.
type nobody struct{}

func (nobody) Follow(context.Context, *partition.Partition, int32, int32) {}
func (nobody) Leave(*partition.Partition)                                 {}

// Topic counts nothing.
func (r *rig) Topic(string) partition.Meter { return nil }

// Forget notes the topic.
func (r *rig) Forget(name string) { r.forgot = append(r.forgot, name) }

// idle is a machine that only listens.
type idle struct{ r *rig }

func (m idle) Decide(_ time.Time, in machine.Input) machine.Effects {
	if gone, ok := in.Event.(*group.TopicsDeleted); ok {
		m.r.deleted <- gone.Topics[0].Name
	}
	return machine.Effects{}
}
func (idle) Replay(machine.Record) error  { return nil }
func (idle) ReplayMarker(machine.Marker)  {}
func (idle) Commit(int)                   {}
func (idle) Query(event any) (any, error) { return event, nil }

// led is a partition on some brokers.
func led(leader, epoch int32, replicas ...int32) metadata.Partition {
	return metadata.Partition{Leader: leader, LeaderEpoch: epoch, PartitionEpoch: epoch, Replicas: replicas, ISR: replicas}
}

func topic(name string, partitions ...metadata.Partition) *metadata.Topic {
	id := metadata.ID{1}
	copy(id[1:], name)
	return &metadata.Topic{Name: name, ID: id, Partitions: partitions}
}

// image is a cluster of these topics, in which others were deleted.
func image(t *testing.T, deleted []metadata.ID, topics ...*metadata.Topic) *metadata.Image {
	t.Helper()
	slices.SortFunc(topics, func(a, b *metadata.Topic) int { return strings.Compare(a.Name, b.Name) })
	data, err := json.Marshal(map[string]any{"cluster_id": "c", "topics": topics, "deleted_topics": deleted})
	if err != nil {
		t.Fatal(err)
	}
	img, err := metadata.Restore(data)
	if err != nil {
		t.Fatal(err)
	}
	return img
}

// enforce puts an image of these topics in force, and returns what could not be. Those that it no longer has were deleted.
func (r *rig) enforce(topics ...*metadata.Topic) error {
	r.t.Helper()
	var deleted []metadata.ID
	if r.now != nil {
		for _, t := range metadata.Diff(r.now, image(r.t, nil, topics...)).Deleted {
			deleted = append(deleted, t.ID)
		}
	}
	return r.apply(image(r.t, deleted, topics...))
}

func (r *rig) apply(next *metadata.Image) error {
	err := r.Reconcile(r.t.Context(), r.now, next)
	r.now = next
	return err
}

func (r *rig) must(topics ...*metadata.Topic) {
	r.t.Helper()
	if err := r.enforce(topics...); err != nil {
		r.t.Fatal(err)
	}
}

// append appends a record to t-0, or says why not. Answers that wait come through the channel.
func (r *rig) append(acks int16) <-chan error {
	r.t.Helper()
	done := make(chan error, 1)
	p, err := r.Partition("t", 0)
	if err != nil {
		done <- err
		return done
	}
	b := record.NewBuilder(record.Options{})
	b.Append(1, nil, []byte("v"), nil)
	p.Append(b.Build(), partition.AppendRequest{Acks: acks, Timeout: time.Hour, CurrentEpoch: -1, ProduceVersion: 9}, appended(func(err error) { done <- err }))
	return done
}

func (r *rig) end() int64 {
	r.t.Helper()
	p, err := r.Partition("t", 0)
	if err != nil {
		r.t.Fatal(err)
	}
	return p.Status().End
}

// folders are the partitions on disk.
func (r *rig) folders() (names []string) {
	r.t.Helper()
	found, err := r.dir.Logs()
	if err != nil {
		r.t.Fatal(err)
	}
	for _, f := range found {
		names = append(names, f.Topic)
	}
	return names
}

// TestAPartitionTakesTheRoleThatTheMetadataGives follows one partition up and down.
func TestAPartitionTakesTheRoleThatTheMetadataGives(t *testing.T) {
	r := newRig(t, env.NewMemFS())
	refused := func(what string, want error) {
		t.Helper()
		if err := <-r.append(partition.AcksLeader); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", what, err, want)
		}
	}
	refused("before there is metadata", kerr.UnknownTopicOrPartition)
	r.must(topic("t", led(1, 1, 1, 2)))
	refused("a leader", nil)
	waiting := r.append(partition.AcksAll)
	r.must(topic("t", led(2, 2, 1, 2)))
	if err := <-waiting; !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Errorf("an append whose leader goes: %v", err)
	}
	refused("a follower", kerr.NotLeaderForPartition)
	r.must(topic("t", led(1, 3, 1, 2)))
	refused("a leader again", nil)
	if end := r.end(); end != 3 {
		t.Errorf("the log ends at %d after it was followed", end)
	}
	r.must(topic("t", led(2, 4, 2, 3)))
	refused("no replica", kerr.NotLeaderForPartition)
	if got := r.folders(); len(got) != 0 {
		t.Errorf("a partition that has moved away leaves %v", got)
	}
	r.must(topic("t", led(2, 5, 1, 2)))
	if end := r.end(); end != 0 {
		t.Errorf("a replica that comes back begins at %d", end)
	}
	r.must()
	refused("a deleted topic", kerr.UnknownTopicOrPartition)
	if got := r.folders(); len(got) != 0 || !slices.Equal(r.forgot, []string{"t"}) {
		t.Errorf("a deleted topic leaves %v; meters forgot %v", got, r.forgot)
	}
}

// TestACoordinatorGoesWithItsPartition moves a partition of __consumer_offsets away and back.
func TestACoordinatorGoesWithItsPartition(t *testing.T) {
	r := newRig(t, env.NewMemFS())
	offsets := func(p metadata.Partition) *metadata.Topic { return topic(metadata.ConsumerOffsets, p) }
	hosted := func() bool {
		_, err := r.Groups.Query(0, nil)
		return !errors.Is(err, kerr.NotCoordinator)
	}
	r.must(offsets(led(1, 1, 1, 2)), topic("t", led(1, 1, 1)))
	p, err := r.Partition(metadata.ConsumerOffsets, 0)
	if err != nil || !hosted() {
		t.Fatal("no coordinator on a partition that is led:", err)
	}
	r.must(offsets(led(1, 1, 1, 2)))
	if name := <-r.deleted; name != "t" {
		t.Error("told of", name)
	}
	r.must(offsets(led(2, 2, 1, 2)))
	if hosted() {
		t.Error("the coordinator stays while its partition is followed")
	}
	r.must(offsets(led(1, 3, 1, 2)))
	if !hosted() {
		t.Error("the coordinator does not come back")
	}
	old := internalLog{p, 1, r.o.Env.Clock}
	old.Append(record.NewEndTxn(1, 0, record.EndTxn(true, 0), 1), func(err error) {
		if !errors.Is(err, kerr.FencedLeaderEpoch) {
			t.Error("a coordinator of an earlier epoch writes:", err)
		}
	})
	if _, _, err := old.Read(0, 1); !errors.Is(err, kerr.FencedLeaderEpoch) {
		t.Error("a coordinator of an earlier epoch reads:", err)
	}
	r.must(offsets(led(2, 4, 2, 3)))
	if hosted() {
		t.Error("the coordinator stays where its partition has moved away")
	}
}

// TestACoordinatorRestsOnNothingThatACrashCanTake asks a log whose end is not on the disk yet.
func TestACoordinatorRestsOnNothingThatACrashCanTake(t *testing.T) {
	r := newRig(t, env.NewMemFS())
	r.must(topic("t", led(1, 1, 1)))
	if err := <-r.append(partition.AcksLeader); err != nil {
		t.Fatal(err)
	}
	held := r.topic("t").partitions[0]
	log := internalLog{held.Partition, 1, r.o.Env.Clock}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := log.Committed(ctx, 1); err == nil {
		t.Error("committed before a sync")
	}
	if err := held.log.Sync(); err != nil {
		t.Fatal(err)
	}
	if err := log.Committed(ctx, 1); err != nil {
		t.Error(err)
	}
}

// TestAPartitionThatDoesNotOpenKeepsNobodyElse, and is tried again by the next image.
func TestAPartitionThatDoesNotOpenKeepsNobodyElse(t *testing.T) {
	fs := env.NewMemFS()
	r := newRig(t, fs)
	broken := errors.New("disk says no")
	fs.OnOp(func(op env.Op) error {
		if strings.Contains(op.Name, "t-1") {
			return broken
		}
		return nil
	})
	want := topic("t", led(1, 1, 1), led(1, 1, 1))
	err := r.enforce(want)
	if failed, ok := errors.AsType[*controller.PartitionError](err); !ok || failed.Partition != 1 || !errors.Is(err, broken) {
		t.Fatal(err)
	}
	if err := <-r.append(partition.AcksLeader); err != nil {
		t.Error("the other partition:", err)
	}
	if _, err := r.Partition("t", 1); !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Error("a partition that is offline:", err)
	}
	fs.OnOp(nil)
	r.now = r.now.Offline(map[metadata.TopicPartition]bool{{Topic: "t", Partition: 1}: true})
	r.must(want)
	if _, err := r.Partition("t", 1); err != nil {
		t.Error(err)
	}
}

// TestALeftoverIsDeletedOnlyOnProof starts a node that had t-0, with an image that may no longer assign it.
func TestALeftoverIsDeletedOnlyOnProof(t *testing.T) {
	had := topic("t", led(1, 1, 1))
	again := topic("t", led(2, 1, 2))
	again.ID = metadata.ID{2}
	offline, short := led(-1, 2, 2), led(2, 2, 2, 3)
	short.ISR = []int32{2}
	unclean := led(2, 2, 2)
	unclean.UncleanEpoch = 2
	for name, c := range map[string]struct {
		image *metadata.Image
		kept  bool
	}{
		"deleted":                           {image(t, []metadata.ID{had.ID}), false},
		"deleted and created elsewhere":     {image(t, []metadata.ID{had.ID}, again), false},
		"moved":                             {image(t, nil, topic("t", led(2, 2, 2))), false},
		"unknown to the metadata":           {image(t, nil), true},
		"its name has another id":           {image(t, nil, again), true},
		"moved to a broker that is down":    {image(t, nil, topic("t", offline)), true},
		"moved after an unclean election":   {image(t, nil, topic("t", unclean)), true},
		"moved, and under-replicated there": {image(t, nil, topic("t", short)), true},
	} {
		t.Run(name, func(t *testing.T) {
			fs := env.NewMemFS()
			t.Run("before", func(t *testing.T) { newRig(t, fs).must(had) })
			r := newRig(t, fs)
			if err := r.apply(c.image); err != nil {
				t.Fatal(err)
			}
			if got := r.folders(); c.kept != (len(got) == 1) || c.kept != strings.Contains(r.logged.String(), "kept and not served") {
				t.Errorf("directories %v, log %s", got, r.logged)
			}
			if _, err := r.Partition("t", 0); err == nil {
				t.Error("it is served")
			}
			if err := r.apply(image(t, nil, topic("t", led(2, 3, 2)))); err != nil || len(r.folders()) > 0 {
				t.Errorf("once the partition is complete elsewhere: %v, %v", r.folders(), err)
			}
		})
	}
}

// TestALeftoverWithoutATopicIDIsDeletedIfItIsEmpty: a power cut leaves such a directory of a topic that was just created.
func TestALeftoverWithoutATopicIDIsDeletedIfItIsEmpty(t *testing.T) {
	for _, records := range []string{"", "some"} {
		fs := env.NewMemFS()
		var dir string
		t.Run("before", func(t *testing.T) { dir = newRig(t, fs).dir.Path() + "/t-0" })
		err := errors.Join(fs.MkdirAll(dir, 0o750), env.WriteFile(fs, dir+"/partition.metadata", make([]byte, 43)),
			env.WriteFile(fs, dir+"/00000000000000000000.log", []byte(records)))
		if err != nil {
			t.Fatal(err)
		}
		r := newRig(t, fs)
		if err := r.apply(image(t, nil)); err != nil || (len(r.folders()) == 1) != (records != "") {
			t.Errorf("with the records %q the directories are %v: %v", records, r.folders(), err)
		}
	}
}

// TestALeaderThatMissedAnUncleanElectionKeepsItsLog when it hears at once that the partition has moved.
func TestALeaderThatMissedAnUncleanElectionKeepsItsLog(t *testing.T) {
	for epoch, kept := range map[int32]bool{1: true, 2: false} {
		r := newRig(t, env.NewMemFS())
		r.must(topic("t", led(1, epoch, 1)))
		b := record.NewBuilder(record.Options{})
		b.Append(1, nil, []byte("v"), nil)
		if _, _, err := r.topic("t").partitions[0].log.Append(b.Build(), 1); err != nil {
			t.Fatal(err)
		}
		moved := led(2, 3, 2)
		moved.UncleanEpoch = 2
		r.must(topic("t", moved))
		r.must(topic("t", moved), topic("u", led(2, 1, 2)))
		if got := r.folders(); kept != (len(got) == 1) {
			t.Errorf("a leader of epoch %d has the directories %v", epoch, got)
		}
	}
}

// TestATopicThatVanishesIsKept: a snapshot of metadata that was restored from a backup does not know it.
func TestATopicThatVanishesIsKept(t *testing.T) {
	r := newRig(t, env.NewMemFS())
	r.must(topic("t", led(1, 1, 1)))
	if err := r.apply(image(t, nil)); err != nil || !slices.Equal(r.folders(), []string{"t"}) {
		t.Errorf("directories %v: %v", r.folders(), err)
	}
	r.must(topic("t", led(1, 2, 1)))
	if _, err := r.Partition("t", 0); err != nil {
		t.Error("when it is back:", err)
	}
}

func TestATopicIsOpenedOnceHoweverManyOfItsPartitionsChange(t *testing.T) {
	a, b := &metadata.Topic{Name: "a"}, &metadata.Topic{Name: "b"}
	delta := metadata.Delta{
		Created: []*metadata.Topic{b},
		Grown:   []metadata.TopicChange{{New: a}},
		Changed: []metadata.PartitionChange{{Topic: a, Partition: 0}, {Topic: a, Partition: 1}},
	}
	if got := touched(delta); len(got) != 2 || got[0] != a || got[1] != b {
		t.Errorf("touched %v", got)
	}
}
