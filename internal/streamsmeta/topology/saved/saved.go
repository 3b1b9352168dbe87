// Package saved reads and writes what a stream application saves in its cluster: the topology snapshot, its rules, its position and
// its warnings. It also finds out whether the topics of a snapshot have data.
package saved

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/topology"
)

// App is a stream application in a cluster.
type App struct {
	ID      string
	Cluster kafka.Cluster // for readers and writers
	Client  *kgo.Client   // for all other requests
}

// Topic returns the name of the topic with the snapshot.
func (a *App) Topic() string { return a.ID + topology.TopicSuffix }

// Denied reports whether err means that the application is not allowed to create or use a topic.
func Denied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) ||
		errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.InvalidTopicException)
}

// Load returns the latest snapshot of those in the topic and in the committed offsets.
// Its revision is 0 if there is none.
func (a *App) Load(ctx context.Context) (s topology.Snapshot, inTopic bool, err error) {
	return a.load(ctx, false)
}

// LoadForStartup is like [App.Load], but returns [ErrResetting] if a reset or a resize is incomplete.
func (a *App) LoadForStartup(ctx context.Context) (s topology.Snapshot, inTopic bool, err error) {
	return a.load(ctx, true)
}

func (a *App) load(ctx context.Context, checkReset bool) (s topology.Snapshot, inTopic bool, err error) {
	if s, err = a.read(ctx); err != nil && !Denied(err) {
		return s, false, fmt.Errorf("read topic %s: %w", a.Topic(), err)
	}
	inTopic = s.Revision > 0
	offsets, err := a.Offsets(ctx)
	var metadata []string
	offsets.Each(func(o kadm.OffsetResponse) { metadata = append(metadata, o.Metadata) })
	if checkReset && err == nil {
		if err := a.checkMarkers(ctx, offsets, inTopic); err != nil {
			return s, false, err
		}
	}
	if attached, ok := topology.Attached(metadata...); ok && attached.Revision > s.Revision {
		s, inTopic = attached, false
	}
	return s, inTopic, err
}

func (a *App) read(ctx context.Context) (topology.Snapshot, error) {
	records, err := a.Records(ctx)
	if err != nil {
		return topology.Snapshot{}, err
	}
	return records.Snapshot()
}

// Snapshot returns the saved topology. Its revision is 0 if there is none.
func (r Records) Snapshot() (topology.Snapshot, error) {
	last := r[snapshotKey]
	if last == nil {
		return topology.Snapshot{}, nil
	}
	s, err := topology.Decode(last)
	if err != nil {
		return s, fmt.Errorf("%w; use the version of Weir that wrote it, or delete the topic to start without a check", err)
	}
	return s, nil
}

// Save writes a snapshot to the topic, which it creates if it is missing.
func (a *App) Save(ctx context.Context, s topology.Snapshot, replicas int16) error {
	return a.write(ctx, replicas, &kgo.Record{Topic: a.Topic(), Key: []byte(snapshotKey), Value: s.Encode()})
}

// Offsets returns the committed offsets of the application's group.
func (a *App) Offsets(ctx context.Context) (kadm.OffsetResponses, error) {
	offsets, err := kafka.Check(kadm.NewClient(a.Client).FetchOffsets(ctx, a.ID))
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("offsets of group %s: %w", a.ID, err)
	}
	return offsets, nil
}

// Resetting is the metadata of the input offsets while a reset deletes topics. An
// application that started then would add its input to the state a second time.
const Resetting = "weir streams reset"

// ErrResetting means that a reset has moved the offsets, and may not have deleted the state.
var ErrResetting = errors.New("a reset of the application is running or was interrupted")

// checkMarkers returns an error if a reset or a resize is incomplete.
func (a *App) checkMarkers(ctx context.Context, offsets kadm.OffsetResponses, hasRun bool) (err error) {
	resizing := a.MarkedResizing(offsets)
	if len(offsets) == 0 && hasRun { // the marker expires with the other offsets
		if _, resizing, err = a.TopicID(ctx, a.ResizeTopic()); err != nil && !Denied(err) {
			return fmt.Errorf("describe topic %s: %w", a.ResizeTopic(), err)
		}
	}
	offsets.Each(func(o kadm.OffsetResponse) {
		if o.Metadata == Resetting && o.Topic != a.ResizeTopic() {
			resizing, err = false, fmt.Errorf("%w: wait for it, or repeat weir streams reset %s", ErrResetting, a.ID)
		}
	})
	if resizing {
		return resizingError{}
	}
	if errors.Is(err, ErrResetting) {
		return err
	}
	return nil
}

// Members returns the members of the application's group. A static member remains in the group for its session timeout
// after it stops.
func (a *App) Members(ctx context.Context) ([]kadm.DescribedGroupMember, error) {
	groups, err := kafka.Check(kadm.NewClient(a.Client).DescribeGroups(ctx, a.ID))
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("describe group %s: %w", a.ID, err)
	}
	return groups[a.ID].Members, nil
}

// RemoveMembers empties the group. The broker cannot distinguish a stopped static member from a running one, but a
// running one rejoins after its next heartbeat.
func (a *App) RemoveMembers(ctx context.Context, wait time.Duration) error {
	members, err := a.Members(ctx)
	if err != nil || len(members) == 0 {
		return err
	}
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = a.ID
	for i := range members {
		m := kmsg.NewLeaveGroupRequestMember()
		m.MemberID, m.InstanceID = members[i].MemberID, members[i].InstanceID
		req.Members = append(req.Members, m)
	}
	resp, err := req.RequestWith(ctx, a.Client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("remove the members of group %s: %w", a.ID, err)
	}
	for deadline := time.Now().Add(wait); ; {
		if members, err = a.Members(ctx); len(members) > 0 {
			return fmt.Errorf("an instance of %s is still running on %s: stop it first; nothing was deleted", a.ID,
				members[0].ClientHost)
		}
		if err != nil || !time.Now().Before(deadline) {
			return err
		}
		if !env.Sleep(ctx, env.RealClock(), min(wait, 250*time.Millisecond)) {
			return ctx.Err()
		}
	}
}

// TopicID returns the id of a topic, and whether the topic exists.
func (a *App) TopicID(ctx context.Context, topic string) (id [16]byte, exists bool, err error) {
	found, err := kafka.DescribeTopics(ctx, a.Client, []string{topic})
	switch {
	case err != nil:
		return id, false, err
	case len(found) != 1 || found[0].ErrorCode == kerr.UnknownTopicOrPartition.Code:
		return id, false, nil
	case !kafka.Exists(&found[0]):
		return id, false, kerr.ErrorForCode(found[0].ErrorCode)
	}
	return found[0].TopicID, true, nil
}

// Delete deletes a topic by id, so that a recreated topic of the same name is safe, and waits until a broker's metadata
// shows the deletion. It is not an error if the topic is already gone.
func (a *App) Delete(ctx context.Context, topic string, id [16]byte) error {
	req, t := kmsg.NewPtrDeleteTopicsRequest(), kmsg.NewDeleteTopicsRequestTopic()
	if t.TopicID = id; id == [16]byte{} { // a broker without topic ids
		t.Topic = &topic
	}
	req.Topics, req.TopicNames = append(req.Topics, t), []string{topic}
	resp, err := req.RequestWith(ctx, a.Client)
	if err == nil && len(resp.Topics) == 1 {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil && !errors.Is(err, kerr.UnknownTopicID) && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return fmt.Errorf("delete topic %s: %w", topic, err)
	}
	for {
		if now, exists, err := a.TopicID(ctx, topic); err != nil || !exists || now != id {
			return err
		}
		if !env.Sleep(ctx, env.RealClock(), 50*time.Millisecond) {
			return fmt.Errorf("wait for the deletion of topic %s: %w", topic, ctx.Err())
		}
	}
}

// HasData reports whether the changelog of an entry has a committed record, or its
// repartition topic one that the group has not read. It waits for open transactions.
func (a *App) HasData(ctx context.Context, e *topology.Entry) (bool, error) {
	topic, adm := e.Topic(a.ID), kadm.NewClient(a.Client)
	if _, exists, err := a.TopicID(ctx, topic); err != nil || !exists {
		return false, err
	}
	var committed kadm.OffsetResponses
	starts, err := kafka.Check(adm.ListStartOffsets(ctx, topic))
	if err == nil && e.Repartition {
		committed, err = a.Offsets(ctx)
	}
	if err != nil {
		return false, err
	}
	ends, err := kafka.Check(adm.ListEndOffsets(ctx, topic))
	if err != nil {
		return false, err
	}
	for partition, end := range ends[topic] {
		from := starts[topic][partition].Offset
		if o, ok := committed.Lookup(topic, partition); ok && o.At <= end.Offset {
			from = max(from, o.At)
		}
		if found, err := a.hasRecord(ctx, topic, partition, from, end.Offset); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

// HasRecords reports whether a partition has a committed record at or after an offset. It does not wait for open transactions.
func (a *App) HasRecords(ctx context.Context, topic string, partition int32, from int64) (bool, error) {
	adm := kadm.NewClient(a.Client)
	starts, err := kafka.Check(adm.ListStartOffsets(ctx, topic))
	if err != nil {
		return false, err
	}
	ends, err := kafka.Check(adm.ListCommittedOffsets(ctx, topic))
	if err != nil {
		return false, err
	}
	return a.hasRecord(ctx, topic, partition, max(from, starts[topic][partition].Offset), ends[topic][partition].Offset)
}

// hasRecord reads the partition, because offsets also count transaction markers and aborted records.
func (a *App) hasRecord(ctx context.Context, topic string, partition int32, from, to int64) (found bool, err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	err = kafka.ReadPartition(ctx, a.Cluster, topic, partition, from, to, func(*kgo.Record) {
		found = true
		stop()
	})
	if found {
		return true, nil
	}
	return false, err
}
