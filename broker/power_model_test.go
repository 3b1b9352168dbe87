package broker_test

import (
	"maps"
	"slices"
)

// model records what clients have requested and what was acknowledged, up to some moment. After
// a power cut, requested changes may be present, and acknowledged ones must be.
type model struct {
	topics  map[string]*topicModel
	deleted map[string]bool // the deletion was acknowledged
	commits map[commitKey]*register
	pids    map[int64]bool // producer ids that were handed out
	txns    []*txnModel
	rows    map[string]*register // rows of the table, by key; "" means no row
}

// register models a mutable value: the last acknowledged value ("" if none), and the
// values requested since.
type register struct {
	acked     string
	requested []string
}

func (s *register) request(value string) { s.requested = append(s.requested, value) }

func (s *register) ack() { s.acked, s.requested = s.requested[len(s.requested)-1], nil }

// allows reports whether value is a legal state after a power cut.
func (s *register) allows(value string) bool {
	return value == s.acked || slices.Contains(s.requested, value)
}

type commitKey struct {
	group string
	tp    tp
}

// topicModel models one incarnation of a topic.
type topicModel struct {
	id        [16]byte // zero until its creation is acknowledged
	deleting  bool     // its deletion was requested
	parts     []*partitionModel
	partCount int // acknowledged
	configs   map[string]*register
	capped    bool // retention deletes its oldest segments
	gapped    bool // markers and compaction leave offsets without records
}

// sentRecord is a record that was sent; pid is -1 without idempotence.
type sentRecord struct {
	value string
	pid   int64
	seq   int32
}

// sentBatch is an idempotent batch.
type sentBatch struct {
	pid    int64
	seq    int32
	values []string
}

type partitionModel struct {
	sent                  []sentRecord
	acked                 []observed // by acks=all
	read                  []observed
	batches               []sentBatch // of the one idempotent producer, in order
	batchesAcked          int
	start, requestedStart int64 // the acknowledged and the requested log start offset
}

func newModel() *model {
	return &model{topics: map[string]*topicModel{}, deleted: map[string]bool{}, commits: map[commitKey]*register{}, pids: map[int64]bool{}, rows: map[string]*register{}}
}

func (p *model) clone() *model {
	c := &model{topics: map[string]*topicModel{}, deleted: maps.Clone(p.deleted), commits: map[commitKey]*register{}, pids: maps.Clone(p.pids), rows: map[string]*register{}}
	for key, t := range p.commits {
		c.commits[key] = t.clone()
	}
	for key, t := range p.rows {
		c.rows[key] = t.clone()
	}
	for _, x := range p.txns {
		c.txns = append(c.txns, x.clone())
	}
	for name, t := range p.topics {
		topicCopy := *t
		topicCopy.parts, topicCopy.configs = nil, map[string]*register{}
		for key, value := range t.configs {
			topicCopy.configs[key] = value.clone()
		}
		for _, part := range t.parts {
			partCopy := *part // appending to a clipped slice copies it
			partCopy.sent, partCopy.acked = slices.Clip(part.sent), slices.Clip(part.acked)
			partCopy.read, partCopy.batches = slices.Clip(part.read), slices.Clip(part.batches)
			topicCopy.parts = append(topicCopy.parts, &partCopy)
		}
		c.topics[name] = &topicCopy
	}
	return c
}

func (s *register) clone() *register { return &register{s.acked, slices.Clone(s.requested)} }

func (p *model) part(at tp) *partitionModel { return p.topics[at.topic].parts[at.index] }

// commit returns the model of a committed offset.
func (p *model) commit(group string, at tp) *register {
	key := commitKey{group, at}
	if p.commits[key] == nil {
		p.commits[key] = &register{}
	}
	return p.commits[key]
}

// requestTopic records a request to create a topic, which starts a new incarnation of it.
func (p *model) requestTopic(name string, partitions int, configs map[string]string) *topicModel {
	t := &topicModel{configs: map[string]*register{}}
	for key, value := range configs {
		t.configs[key] = &register{acked: value}
	}
	t.grow(partitions)
	p.topics[name] = t
	delete(p.deleted, name)
	return t
}

func (t *topicModel) grow(partitions int) {
	for len(t.parts) < partitions {
		t.parts = append(t.parts, &partitionModel{})
	}
}

func (t *topicModel) live() bool { return t.id != [16]byte{} && !t.deleting }
