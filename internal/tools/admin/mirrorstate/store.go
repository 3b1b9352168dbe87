package mirrorstate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

const (
	// Topic holds the state of all mirrors that write to a cluster.
	Topic = "__mirror.state"
	// RunnerGroup is the group in which the runners divide the mirrors among themselves.
	RunnerGroup = "weir-mirror"
)

// The kinds of records. A key is KIND/MIRROR-NAME for a definition, and otherwise KIND/MIRROR-ID or KIND/MIRROR-ID/ITEM, so that
// the late write of a deleted mirror's runner is not taken for the state of a new mirror with the same name.
const (
	mirrorKind   = "mirror"
	statusKind   = "status"
	topicKind    = "topic"
	groupKind    = "group"
	pendingKind  = "pending"
	membersKind  = "members"
	aclKind      = "acl"
	pointKind    = "point"
	failoverKind = "failover"
)

// Entry is everything that is stored about a mirror. Its maps belong to the caller, but their values must not be modified.
type Entry struct {
	Mirror Mirror
	Status Status
	Topics map[string]TopicStatus
	Groups map[string]Group
	ACLs   map[kafka.ACL]bool // those that the mirror has created, and deletes when the source does

	point, failover []byte // encoded
}

// Change is a record of the topic.
type Change struct {
	key   string
	value any // nil deletes it
}

// Put returns the change that stores a definition.
func (m *Mirror) Put() Change { return Change{mirrorKind + "/" + m.Name, *m} }

// PutStatus returns the change that stores the mirror's status.
func (m *Mirror) PutStatus(s Status) Change { return Change{statusKind + "/" + m.ID, s} }

// PutTopic returns the change that stores the status of a topic.
func (m *Mirror) PutTopic(t TopicStatus) Change { return Change{m.key(topicKind, t.Name), t} }

// DeleteTopic returns the change that deletes the status of a topic.
func (m *Mirror) DeleteTopic(name string) Change { return Change{key: m.key(topicKind, name)} }

// PutGroup returns the changes that turn the stored offsets of a group from old into g.
func (m *Mirror) PutGroup(name string, old, g Group) (changes []Change) {
	put := func(kind string, old, o Offsets) {
		switch {
		case maps.EqualFunc(old, o, maps.Equal):
		case len(o) == 0:
			changes = append(changes, Change{key: m.key(kind, name)})
		default:
			changes = append(changes, Change{m.key(kind, name), o})
		}
	}
	put(groupKind, old.Committed, g.Committed) // first, since it may take over an offset that was pending
	put(pendingKind, old.Pending, g.Pending)
	switch {
	case old.Members.equal(g.Members):
	case g.Members.isEmpty():
		changes = append(changes, Change{key: m.key(membersKind, name)})
	default:
		changes = append(changes, Change{m.key(membersKind, name), g.Members})
	}
	return changes
}

// PutACL returns the change that records whether the mirror owns an ACL.
func (m *Mirror) PutACL(a kafka.ACL, owned bool) Change {
	text, _ := json.Marshal(a) // it has only strings and enums
	if !owned {
		return Change{key: m.key(aclKind, string(text))}
	}
	return Change{m.key(aclKind, string(text)), a}
}

func (m *Mirror) key(kind, item string) string { return kind + "/" + m.ID + "/" + item }

// Delete returns the changes that delete the mirror, and its progress unless a later mirror may continue that.
func (e Entry) Delete(keepProgress bool) []Change {
	m := &e.Mirror
	changes := []Change{{key: m.Put().key}, {key: m.PutStatus(Status{}).key}}
	if keepProgress {
		return changes
	}
	changes = append(changes, m.PutPoint(nil), m.PutFailover(nil))
	for name := range e.Topics {
		changes = append(changes, m.DeleteTopic(name))
	}
	for name, g := range e.Groups {
		changes = append(changes, m.PutGroup(name, g, Group{})...)
	}
	for a := range e.ACLs {
		changes = append(changes, m.PutACL(a, false))
	}
	return changes
}

// Store follows the topic, and writes to it. It is safe for concurrent use.
type Store struct {
	cl      *kgo.Client
	table   *kafka.Table
	changed chan struct{}

	mu      sync.Mutex
	mirrors map[string]Mirror // by name
	entries map[string]*Entry // by mirror id, without the definition
	invalid map[string]error  // by key
}

// ErrNoTopic means that the cluster has never had a mirror.
var ErrNoTopic = errors.New("the cluster has no mirrors")

// Open reads the topic. If it is missing, Open creates it if create is set, and otherwise returns ErrNoTopic.
func Open(ctx context.Context, c kafka.Cluster, create bool) (*Store, error) {
	// An idempotent write could not be canceled while the cluster is down, and a repeated record does no harm.
	cl, err := c.Client(context.WithoutCancel(ctx), kgo.DefaultProduceTopic(Topic), kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytes(maxRecordBytes),
		kgo.DisableIdempotentWrite())
	if err != nil {
		return nil, err
	}
	s := &Store{cl: cl, changed: make(chan struct{}, 1), mirrors: map[string]Mirror{}, entries: map[string]*Entry{}, invalid: map[string]error{}}
	var exists bool
	err = kafka.Retry(ctx, electionTimeout, func() (err error) {
		exists, err = findTopic(ctx, cl, create)
		return err
	})
	if err == nil && !exists {
		err = ErrNoTopic
	} else if err == nil {
		err = kafka.Retry(ctx, electionTimeout, func() (err error) {
			s.table, err = kafka.OpenTable(ctx, c, Topic, s.apply)
			return err
		})
	}
	if err != nil {
		cl.Close()
		return nil, err
	}
	return s, nil
}

// electionTimeout is how long a read waits for the topic to have a leader again.
const electionTimeout = 20 * time.Second

// maxRecordBytes is enough for the status of a topic with 10,000 stopped partitions.
const maxRecordBytes = 8 << 20

func findTopic(ctx context.Context, cl *kgo.Client, create bool) (exists bool, _ error) {
	found, err := kafka.DescribeTopics(ctx, cl, []string{Topic})
	switch {
	case err != nil:
		return false, fmt.Errorf("describe topic %s: %w", Topic, err)
	case len(found) == 1 && kafka.Exists(&found[0]):
		return true, nil
	case len(found) == 1 && found[0].ErrorCode == kerr.TopicAuthorizationFailed.Code:
		return false, fmt.Errorf("topic %s: %w", Topic, kerr.TopicAuthorizationFailed)
	case !create:
		return false, nil
	}
	replicas, err := kafka.MaxReplicas(ctx, cl, 3)
	if err != nil {
		return false, err
	}
	size := fmt.Sprint(maxRecordBytes) // small segments, because every command reads the whole topic
	_, err = kafka.EnsureTopic(ctx, cl, kafka.Topic{Name: Topic, Partitions: 1, Replicas: replicas, Configs: map[string]*string{
		"cleanup.policy": new("compact"), "segment.bytes": &size, "max.message.bytes": &size, "segment.ms": new("600000"),
	}})
	return true, err
}

func (s *Store) apply(r *kgo.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := string(r.Key)
	delete(s.invalid, key)
	kind, rest, _ := strings.Cut(key, "/")
	if kind == mirrorKind {
		if err := applyTo(s.mirrors, rest, r.Value); err != nil {
			s.invalid[key] = fmt.Errorf("the definition of mirror %s at offset %d of %s cannot be read: %w", rest, r.Offset, Topic, err)
		}
		env.Notify(s.changed)
		return
	}
	id, item, _ := strings.Cut(rest, "/")
	if s.entries[id] == nil {
		s.entries[id] = &Entry{Topics: map[string]TopicStatus{}, Groups: map[string]Group{}, ACLs: map[kafka.ACL]bool{}}
	}
	applyProgress(s.entries[id], kind, item, r.Value)
}

// applyProgress applies a record of progress. One that cannot be read counts as missing: the runner writes it again.
func applyProgress(e *Entry, kind, item string, value []byte) {
	switch kind {
	case statusKind:
		e.Status = Status{}
		_ = json.Unmarshal(value, &e.Status)
	case pointKind:
		e.point = slices.Clone(value)
	case failoverKind:
		e.failover = slices.Clone(value)
	case topicKind:
		_ = applyTo(e.Topics, item, value)
	case groupKind, pendingKind, membersKind:
		g := e.Groups[item]
		switch kind {
		case groupKind:
			g.Committed = decodeOrZero[Offsets](value)
		case pendingKind:
			g.Pending = decodeOrZero[Offsets](value)
		default:
			g.Members = decodeOrZero[Members](value)
		}
		if e.Groups[item] = g; g.IsEmpty() {
			delete(e.Groups, item)
		}
	case aclKind:
		var a kafka.ACL
		if err := json.Unmarshal([]byte(item), &a); err == nil && value != nil {
			e.ACLs[a] = true
		} else {
			delete(e.ACLs, a)
		}
	}
}

func decodeOrZero[V any](value []byte) V {
	var v, zero V
	if json.Unmarshal(value, &v) != nil {
		return zero
	}
	return v
}

func applyTo[V any](all map[string]V, key string, value []byte) error {
	delete(all, key)
	if value == nil {
		return nil
	}
	var v V
	if err := json.Unmarshal(value, &v); err != nil {
		return err
	}
	all[key] = v
	return nil
}

// Changed receives a value after a definition has changed.
func (s *Store) Changed() <-chan struct{} { return s.changed }

// Err returns an error if the store no longer follows its topic.
func (s *Store) Err() error { return s.table.Err() }

// Mirrors returns the definitions, sorted by name.
func (s *Store) Mirrors() []Mirror {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.mirrors), func(a, b Mirror) int { return strings.Compare(a.Name, b.Name) })
}

// Get returns what is stored about a mirror.
func (s *Store) Get(name string) (Entry, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, ok := s.mirrors[name]
	out := Entry{Mirror: m, Topics: map[string]TopicStatus{}, Groups: map[string]Group{}, ACLs: map[kafka.ACL]bool{}}
	if e := s.entries[m.ID]; ok && e != nil {
		out.Status, out.point, out.failover = e.Status, e.point, e.failover
		maps.Copy(out.Topics, e.Topics)
		maps.Copy(out.Groups, e.Groups)
		maps.Copy(out.ACLs, e.ACLs)
	}
	return out, ok
}

// Refresh waits until the store has read all that was written before the call.
func (s *Store) Refresh(ctx context.Context) error {
	return kafka.Retry(ctx, electionTimeout, func() error { return s.table.Refresh(ctx) })
}

// Write appends changes in order, and waits until they are durable. After an error, some of them may have been written.
func (s *Store) Write(ctx context.Context, changes ...Change) error {
	if len(changes) == 0 {
		return nil
	}
	records := make([]*kgo.Record, len(changes))
	for i, c := range changes {
		records[i] = &kgo.Record{Key: []byte(c.key)}
		if c.value != nil {
			var err error
			if records[i].Value, err = json.Marshal(c.value); err != nil {
				return err
			}
		}
	}
	if err := kafka.Produce(ctx, s.cl, records...); err != nil {
		return fmt.Errorf("write to %s: %w", Topic, err)
	}
	return nil
}

// Close closes the store's clients.
func (s *Store) Close() {
	s.table.Close()
	s.cl.Close()
}

// Describe reads the mirrors of a cluster, sorted by name.
func Describe(ctx context.Context, c kafka.Cluster) ([]Description, error) {
	all := []Description{}
	s, err := Open(ctx, c, false)
	if errors.Is(err, ErrNoTopic) {
		return all, nil
	} else if err != nil {
		return nil, err
	}
	defer s.Close()
	for _, m := range s.Mirrors() {
		if e, ok := s.Get(m.Name); ok {
			all = append(all, e.Describe(time.Now()))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return all, errors.Join(slices.Collect(maps.Values(s.invalid))...)
}
