// Package peer is how brokers speak to one another: in Kafka's frames, with Kafka's own requests where there are any
// that fit, and beside them with a few private ones. Their API keys are on no list that clients get, and only a listener
// for brokers takes them.
package peer

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/metadata"
)

// The keys of private requests, far behind those of Kafka.
const (
	KeyIntroduce int16 = 1000 + iota // who are you
	KeyRaft                          // what the voters of the metadata log tell one another
	KeyPropose                       // a change of the metadata, for its leader
	KeyHeartbeat                     // a broker is alive
	KeyJoin                          // a node wants to be part of the cluster
	KeyQuorum                        // how far each node has the metadata log
	KeyCopy                          // records for a follower
	KeyAwait                         // a change of the metadata is to be in force
	KeyDelete                        // records are to be deleted, as their leader has done
)

// Version is that of all private requests. A broker that speaks a later one asks for this one where metadata.Broker
// has a lower Level.
const Version = 0

// Introduction is what a node says about itself: in the response to KeyIntroduce, and in the request where it announces itself.
type Introduction struct {
	Node    int32  `json:"node"`
	Cluster string `json:"cluster,omitempty"`
	Life    string `json:"life"`            // drawn at each start: tells a node that it has asked itself
	Empty   bool   `json:"empty,omitempty"` // it has no metadata
	// Young says that a cluster was founded and has not decided on anything yet.
	Young     bool     `json:"young,omitempty"`
	Voters    []Voter  `json:"voters,omitempty"`    // that an empty node wants to found a cluster with; else all members of its cluster
	Addresses []string `json:"addresses,omitempty"` // at which it may be reached, the best first
}

// Voter is a node with a vote on the metadata.
type Voter struct {
	Node    int32  `json:"node"`
	Address string `json:"address"`
}

// ForLeader is part of the requests that are meant for the raft leader. Another process may have its address by now, such as
// the same broker with an empty disk, which leads a log of its own.
type ForLeader struct {
	Leader string `json:"leader,omitempty"` // the Life of the process that is meant; "" for any
}

// Raft is one request of the metadata log's, of a kind that names its type.
type Raft struct {
	Cluster  string          `json:"cluster"`
	From     string          `json:"from,omitempty"` // the Life of the sender
	Sole     bool            `json:"sole,omitempty"` // the sender is the only voter of its log
	To       *int32          `json:"to,omitempty"`   // the node that is meant: another one may have its address by now
	Kind     string          `json:"kind"`
	Request  json.RawMessage `json:"request"`
	Snapshot []byte          `json:"snapshot,omitempty"`
}

// Propose is a command as the metadata log has it.
type Propose struct {
	ForLeader
	Entry json.RawMessage `json:"entry"`
}

// Proposed is what became of it.
type Proposed struct {
	Index int64      `json:"index"`
	First int64      `json:"first,omitempty"`
	Err   *Refusal   `json:"err,omitempty"`
	Items []*Refusal `json:"items,omitempty"`
}

// Heartbeat says that a life of a broker goes on. Before it has begun, the epoch is 0.
type Heartbeat struct {
	ForLeader
	Node  int32 `json:"node"`
	Epoch int64 `json:"epoch"`
	// Position is what the broker has applied of the metadata.
	Position metadata.Position `json:"position,omitzero"`
	// IfReady has a leader that has not passed its barrier refuse at once.
	IfReady bool `json:"if_ready,omitempty"`
}

// Await is a change of the metadata, by its index.
type Await struct {
	Index int64 `json:"index"`
}

// Delete names, for each partition, the offset before which the leader of an epoch has deleted all records.
type Delete struct {
	Parts []Deletion `json:"parts"`
}

// Deletion is that of one partition.
type Deletion struct {
	PartitionID
	LeaderEpoch int32 `json:"epoch"`
	Start       int64 `json:"start"` // of the log from now on
}

// Deleted tells of each partition why it still has them, nil where it does not.
type Deleted struct {
	Errs []*Refusal `json:"errs"`
}

// Heard answers with the index of the last change of the metadata.
type Heard struct {
	Index  int64 `json:"index"`
	Forked bool  `json:"forked,omitempty"` // the leader's history does not contain the broker's position
}

// Join asks for a place in the cluster: under an id, or under one that the cluster chooses where Node is -1.
type Join struct {
	ForLeader
	Node     int32             `json:"node"`
	Address  string            `json:"address"`
	Back     bool              `json:"back,omitempty"`    // it has its data, and was removed while it was away
	Level    int16             `json:"level,omitempty"`   // of its binary; 0 up to metadata.BaseLevel
	Position metadata.Position `json:"position,omitzero"` // with Back: what it has applied of the metadata
}

// Joined is the place.
type Joined struct {
	Node    int32  `json:"node"`
	Cluster string `json:"cluster"`
	Index   uint64 `json:"index,omitempty"` // of the entry that added it as a non-voter, or a later one; 0 for a voter
}

// Quorum is how far the nodes have the metadata log, as its leader knows.
type Quorum struct {
	Leader int32    `json:"leader"`
	Term   int32    `json:"term"`
	Index  int64    `json:"index"` // of the last entry that is committed
	Nodes  []Member `json:"nodes"`
}

// Member is one node of a quorum.
type Member struct {
	Node     int32  `json:"node"`
	Address  string `json:"address"`
	Votes    bool   `json:"votes,omitempty"`
	Index    int64  `json:"index"`     // of its last entry; -1 where that is not known
	Heard    int64  `json:"heard"`     // when it last answered, in milliseconds; -1 for never
	CaughtUp int64  `json:"caught_up"` // when it last had everything
}

// Refusal is an error on its way to another broker.
type Refusal struct {
	Code   int16  `json:"code"`
	Detail string `json:"detail"`
}

// Refused turns an error into what can be sent; nil stays nil.
func Refused(err error) *Refusal {
	if err == nil {
		return nil
	}
	code := kerr.UnknownServerError.Code
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		code = e.Code
	}
	return &Refusal{Code: code, Detail: err.Error()}
}

// Err is the error again.
func (r *Refusal) Err() error {
	if r == nil {
		return nil
	}
	code, ok := errors.AsType[*kerr.Error](kerr.ErrorForCode(r.Code))
	if !ok {
		code = kerr.UnknownServerError
	}
	return metadata.Refuse(code, "%s", r.Detail)
}

// AppendAnswer appends the answer to a private request: a code, and the value or the text of the error.
func AppendAnswer(dst []byte, value any, err error) []byte {
	if err == nil {
		var data []byte
		if data, err = json.Marshal(value); err == nil {
			return append(binary.BigEndian.AppendUint16(dst, 0), data...)
		}
	}
	r := Refused(err)
	return append(binary.BigEndian.AppendUint16(dst, uint16(r.Code)), r.Detail...)
}

// errAnswer says that what came back is no answer.
var errAnswer = errors.New("unreadable answer of a broker")

// readAnswer reads what AppendAnswer wrote.
func readAnswer(b []byte, value any) error {
	if len(b) < 2 {
		return errAnswer
	}
	if code := int16(binary.BigEndian.Uint16(b)); code != 0 {
		return (&Refusal{Code: code, Detail: string(b[2:])}).Err()
	}
	if err := json.Unmarshal(b[2:], value); err != nil {
		return fmt.Errorf("%w: %w", errAnswer, err)
	}
	return nil
}
