package client

import (
	"bytes"
	"cmp"
	"compress/flate"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/streams/internal/assign"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// balancer is the group protocol of streams: cooperative, and by task. Its metadata is the consumer protocol's, so
// that tools can read it. The user data of a subscription has the member's layout and state, and that of an assignment
// the copies to keep and the fingerprint of the layout that it was made for.
//
// A static member that restarts is handed the assignment of its predecessor without a rebalance (KIP-345, KIP-814).
// The fingerprint shows whether that assignment still applies.
type balancer struct {
	layout  *runtime.Layout
	process string
	version string
	started int64 // Unix milliseconds
	wishes  assign.Options
	worker  runtime.Rebalancer
	ends    func(tps []runtime.TP) (map[runtime.TP]int64, error)
	unread  func(topic string, partitions int32) bool
	noticed func()
	rejoin  func()
	log     *slog.Logger
	stale   atomic.Bool // the last assignment was rejected, and the next one is on its way

	// Touched by the group's goroutine only.
	joined      bool   // an assignment has come
	fingerprint string // of the last subscription
}

// legacyBalancer offers the balancer under the protocol name of releases that report no layout. When the first of
// them joins a group or the last one is replaced, the group's protocol changes, and for that the broker rebalances
// even if the member is static. Without it, such a release would run a newer member's assignment after a rollback.
type legacyBalancer struct{ *balancer }

// ProtocolName implements kgo.GroupBalancer.
func (legacyBalancer) ProtocolName() string { return "streams" }

// userData is what a member tells the leader. Members of other releases may leave fields out or add some. Tasks are
// written as 0_1.
type userData struct {
	Process     string           `json:"process"`
	State       map[string]int64 `json:"state,omitempty"`
	Following   []string         `json:"following,omitempty"`
	Started     int64            `json:"started,omitempty"`
	Topology    []byte           `json:"topology,omitempty"` // a packed topologyData
	Fingerprint string           `json:"fingerprint,omitempty"`
	Version     string           `json:"version,omitempty"` // see Options.Version
}

// topologyData names each topic several times. It is compressed, because Kafka stores the subscriptions of all members
// in one record, and no rebalance ends if that is larger than the 1 MB that its offsets topic takes by default.
type topologyData struct {
	Layout     []assign.Subtopology `json:"layout,omitempty"`
	Partitions map[string]int32     `json:"partitions,omitempty"`
}

// maxTopology bounds the bytes of an unpacked topologyData.
const maxTopology = 16 << 20

// dictionary lets the compression refer to the names in the subscription, which the leader has anyway.
func dictionary(topics []string) []byte { return []byte(strings.Join(topics, `","`)) }

func (t topologyData) pack(topics []string) []byte {
	var packed bytes.Buffer
	w, err := flate.NewWriterDict(&packed, flate.BestCompression, dictionary(topics))
	if err != nil || json.NewEncoder(w).Encode(t) != nil || w.Close() != nil {
		return nil
	}
	return packed.Bytes()
}

// unpack returns the zero value for what it cannot read.
func unpack(packed []byte, topics []string) (t topologyData) {
	r := flate.NewReaderDict(bytes.NewReader(packed), dictionary(topics))
	if json.NewDecoder(io.LimitReader(r, maxTopology)).Decode(&t) != nil {
		return topologyData{}
	}
	return t
}

// shareData is what the leader tells a member beside its partitions.
type shareData struct {
	Standby     []string `json:"standby,omitempty"`
	Warmup      []string `json:"warmup,omitempty"`
	Topics      []string `json:"topics,omitempty"`      // that members should look up again
	Moving      bool     `json:"moving,omitempty"`      // another rebalance has to follow
	Fingerprint string   `json:"fingerprint,omitempty"` // as the member sent it
}

// ProtocolName implements kgo.GroupBalancer.
func (*balancer) ProtocolName() string { return "streams-v2" }

// IsCooperative implements kgo.GroupBalancer.
func (*balancer) IsCooperative() bool { return true }

// JoinGroupMetadata implements kgo.GroupBalancer.
func (b *balancer) JoinGroupMetadata(topics []string, owned map[string][]int32, generation int32) []byte {
	meta := kmsg.NewConsumerMemberMetadata()
	meta.Version = 3
	meta.Topics = topics
	meta.Generation = generation
	for topic, partitions := range owned {
		p := kmsg.NewConsumerMemberMetadataOwnedPartition()
		p.Topic, p.Partitions = topic, partitions
		meta.OwnedPartitions = append(meta.OwnedPartitions, p)
	}
	slices.SortFunc(meta.OwnedPartitions, func(x, y kmsg.ConsumerMemberMetadataOwnedPartition) int {
		return cmp.Compare(x.Topic, y.Topic)
	})
	state, following := b.worker.Holds()
	topology := topologyData{Layout: b.layout.Subtopologies(topics), Partitions: b.worker.Partitions()}
	data := userData{
		Process: b.process, State: map[string]int64{}, Following: names(following), Started: b.started, Topology: topology.pack(topics),
		Version: b.version,
	}
	for id, at := range state {
		data.State[id.String()] = at
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%+v %v %+v", topology.Layout, topology.Partitions, b.wishes))
	b.fingerprint = hex.EncodeToString(sum[:12])
	data.Fingerprint = b.fingerprint
	if text, err := json.Marshal(data); err == nil {
		meta.UserData = text
	}
	return meta.AppendTo(nil)
}

// ParseSyncAssignment implements kgo.GroupBalancer. It hands the copies to the
// worker; the partitions come when the client says so.
func (b *balancer) ParseSyncAssignment(assignment []byte) (map[string][]int32, error) {
	given, err := kgo.ParseConsumerSyncAssignment(assignment)
	if err != nil {
		return nil, err
	}
	var data shareData
	if text := userDataOf(assignment); len(text) > 0 {
		if err := json.Unmarshal(text, &data); err != nil {
			b.log.Warn("the user data of the assignment cannot be read", slog.Any("error", err))
		}
	}
	if len(data.Topics) > 0 {
		b.noticed()
	}
	first := !b.joined
	b.joined = true
	stale := data.Fingerprint != b.fingerprint
	var refused []runtime.TP
	if data.Fingerprint == "" {
		// From a leader of an older release, or for a predecessor of one. Whole tasks can run until the last such member
		// is replaced, which is a rebalance. Asking for one helps at most once, as that leader would answer the same.
		given, refused = b.complete(given)
		stale = first && len(refused) > 0
		data.Standby, data.Warmup = nil, nil // the ids may be those of another topology
	}
	b.stale.Store(stale)
	// A member that gives up tasks joins again to have them handed on. If it was killed before it could, its
	// successor has to.
	// The successor of an older release cannot rely on a change of protocol either: a coordinator that has loaded the
	// group from its log knows only the protocol in use.
	if stale || first && (data.Moving || data.Fingerprint == "") {
		b.rejoin()
	}
	switch {
	case stale:
		b.log.Info("the assignment was made for another topology or partition count; joining the group again")
		given, data = map[string][]int32{}, shareData{}
	case len(refused) > 0:
		b.log.Warn("the group's leader runs an older release and another topology; some partitions are not read until it is replaced",
			slog.Any("partitions", group(refused)))
	}
	b.worker.Ordered(b.tasks(list(given)), b.copies(data.Standby), b.copies(data.Warmup))
	return given, nil
}

// complete separates the partitions that make up whole tasks from the rest.
func (b *balancer) complete(given map[string][]int32) (whole map[string][]int32, refused []runtime.TP) {
	all, counts := list(given), b.worker.Partitions()
	var kept []runtime.TP
	for _, tp := range all {
		if id, ok := b.layout.Task(tp); ok && len(b.layout.Missing(id, all, counts)) == 0 {
			kept = append(kept, tp)
		} else {
			refused = append(refused, tp)
		}
	}
	return group(kept), refused
}

// copies returns the named tasks that have changelogs.
func (b *balancer) copies(names []string) []runtime.TaskID {
	return slices.DeleteFunc(parsed(names), func(id runtime.TaskID) bool { return len(b.layout.Changelogs(id)) == 0 })
}

// tasks returns the tasks that read partitions, each once.
func (b *balancer) tasks(tps []runtime.TP) (ids []runtime.TaskID) {
	for _, tp := range tps {
		if id, ok := b.layout.Task(tp); ok && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// MemberBalancer implements kgo.GroupBalancer.
func (b *balancer) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	c, err := kgo.NewConsumerBalancer(b, members)
	if err != nil {
		return nil, nil, err
	}
	return c, c.MemberTopics(), nil
}

// drainInterval is the time between rebalances while a replaced version finishes a repartition topic.
const drainInterval = 2 * time.Second

// Balance implements kgo.ConsumerBalancerBalance.
func (b *balancer) Balance(c *kgo.ConsumerBalancer, topics map[string]int32) kgo.IntoSyncAssignment {
	var reports []assign.Report
	p := plan{fingerprints: map[string]string{}}
	c.EachMember(func(m *kmsg.JoinGroupResponseMember, meta *kmsg.ConsumerMemberMetadata) {
		r, fingerprint := report(m.MemberID, meta)
		reports = append(reports, r)
		p.members, p.fingerprints[r.ID] = append(p.members, r.ID), fingerprint
	})
	p.Result = assign.Balance(reports, assign.Cluster{Partitions: topics, Ends: b.changelogEnds, Unread: b.unread}, b.wishes)
	if p.Draining {
		time.AfterFunc(drainInterval, b.rejoin)
	}
	return p
}

// changelogEnds returns where changelogs end. Without them, tasks stay where they are.
func (b *balancer) changelogEnds(changelogs []assign.Partition) map[assign.Partition]int64 {
	tps := make([]runtime.TP, len(changelogs))
	for i, tp := range changelogs {
		tps[i] = runtime.TP(tp)
	}
	found, err := b.ends(tps)
	if err != nil {
		b.log.Warn("tasks are assigned without knowing where changelogs end", slog.Any("error", err))
		return nil
	}
	ends := make(map[assign.Partition]int64, len(found))
	for tp, end := range found {
		ends[assign.Partition(tp)] = end
	}
	return ends
}

// report reads the subscription of a member.
func report(member string, meta *kmsg.ConsumerMemberMetadata) (r assign.Report, fingerprint string) {
	r = assign.Report{ID: member, Process: member, Topics: meta.Topics, Generation: meta.Generation, State: map[runtime.TaskID]int64{}}
	for _, t := range meta.OwnedPartitions {
		for _, p := range t.Partitions {
			r.Owned = append(r.Owned, assign.Partition{Topic: t.Topic, Partition: p})
		}
	}
	var data userData
	if json.Unmarshal(meta.UserData, &data) != nil || data.Process == "" {
		return r, ""
	}
	r.Process, r.Following, r.Started = data.Process, parsed(data.Following), data.Started
	topology := unpack(data.Topology, meta.Topics)
	r.Layout, r.Partitions = topology.Layout, topology.Partitions
	for name, at := range data.State {
		if id, ok := runtime.ParseTaskID(name); ok {
			r.State[id] = at
		}
	}
	return r, data.Fingerprint
}

// plan is the result of a rebalance on its way to the members.
type plan struct {
	assign.Result
	members      []string
	fingerprints map[string]string
}

// IntoSyncAssignment implements kgo.IntoSyncAssignment.
func (p plan) IntoSyncAssignment() (all []kmsg.SyncGroupRequestGroupAssignment) {
	for _, member := range p.members {
		a := p.Members[member]
		body := kmsg.NewConsumerMemberAssignment()
		slices.SortStableFunc(a.Partitions, func(x, y assign.Partition) int { return cmp.Compare(x.Topic, y.Topic) })
		for _, tp := range a.Partitions {
			if n := len(body.Topics); n == 0 || body.Topics[n-1].Topic != tp.Topic {
				body.Topics = append(body.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: tp.Topic})
			}
			last := &body.Topics[len(body.Topics)-1]
			last.Partitions = append(last.Partitions, tp.Partition)
		}
		data := shareData{names(a.Standby), names(a.Warmup), p.News, p.Moving || p.Draining, p.fingerprints[member]}
		if text, err := json.Marshal(data); err == nil {
			body.UserData = text
		}
		all = append(all, kmsg.SyncGroupRequestGroupAssignment{MemberID: member, MemberAssignment: body.AppendTo(nil)})
	}
	return all
}

// userDataOf returns the user data of an assignment of the consumer protocol, nil
// if there is none: version, topics with their partitions, and then user data.
func userDataOf(assignment []byte) []byte {
	rest := assignment
	ok := true
	take := func(n int) []byte {
		if ok = ok && n >= 0 && n <= len(rest); !ok {
			return make([]byte, 4)
		}
		head := rest[:n]
		rest = rest[n:]
		return head
	}
	count := func() int { return int(int32(binary.BigEndian.Uint32(take(4)))) }
	take(2)
	for range count() {
		take(int(binary.BigEndian.Uint16(take(2))))
		if take(4 * count()); !ok {
			return nil
		}
	}
	if n := count(); n > 0 {
		if text := take(n); ok {
			return text
		}
	}
	return nil
}

func names(ids []runtime.TaskID) (all []string) {
	for _, id := range ids {
		all = append(all, id.String())
	}
	return all
}

// parsed returns the tasks that are named, without what is no name of a task.
func parsed(names []string) (ids []runtime.TaskID) {
	for _, name := range names {
		if id, ok := runtime.ParseTaskID(name); ok {
			ids = append(ids, id)
		}
	}
	return ids
}
