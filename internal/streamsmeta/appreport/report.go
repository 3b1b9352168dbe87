// Package appreport defines the reports that streams apps publish about themselves, and reads and writes their topic.
//
// Each instance has two records in the compacted topic [Topic]. The key APP/INSTANCE has its figures, and is written every
// second while they change. APP/INSTANCE/topology has its topology. Both are written at least once in [Heartbeat], and their
// values are a [Report] as JSON. A report never contains keys or values of records.
//
// Times are Unix milliseconds, and -1 where they are unknown. Rates are records per second. Empty lists are omitted.
// Fields may be added, but keep their meaning.
package appreport

import (
	"strings"
	"time"

	"github.com/weirstream/weir/internal/streamsmeta/topology"
)

// Topic is the name of the topic. Apps never create it.
const Topic = "__streams.reports"

const (
	// Heartbeat is the longest time between two reports of a live instance.
	Heartbeat = time.Minute
	// TTL is the time after which a report expires.
	TTL = 3 * Heartbeat
	// FailedTTL is the TTL of a failed instance's last report, which somebody will want to read.
	FailedTTL = time.Hour
	// MaxBytes limits a record's value, so that it fits Kafka's default max.message.bytes.
	MaxBytes = 900 << 10
)

// The states of an instance, and of an app.
const (
	Waiting     = "waiting" // for source topics
	Rebalancing = "rebalancing"
	Running     = "running"
	Stopping    = "stopping"
	Stopped     = "stopped"
	Failed      = "failed"
	Silent      = "silent" // set by the reader: a report is overdue, so the instance may be dead
)

// Report describes one instance of an app. Counts are since the instance started.
type Report struct {
	App        string `json:"app"`
	Instance   string `json:"instance"`             // the process ID, which is kept in the state directory
	Host       string `json:"host,omitempty"`       // the host name, for people
	Advertised string `json:"advertised,omitempty"` // where it serves queries; not to be trusted
	State      string `json:"state"`
	StartedMs  int64  `json:"started_ms"`
	TimeMs     int64  `json:"time_ms"` // a reader replaces it with the time of arrival, and shifts BlockedSinceMs with it

	// OutputMs is when it last wrote to a topic that is not internal, and is shifted with TimeMs. Rates cover only the last second.
	// It is 0 before any output, and in the reports of earlier releases.
	OutputMs int64 `json:"output_ms,omitempty"`

	ExactlyOnce      bool  `json:"exactly_once"`
	CommitIntervalMs int64 `json:"commit_interval_ms"`

	TopologyID string    `json:"topology_id"` // equal for equal topologies, whatever their line numbers
	Topology   *Topology `json:"topology,omitempty"`

	Operators []Operator `json:"operators,omitempty"`
	Drops     []Drop     `json:"drops,omitempty"`
	Tasks     []Task     `json:"tasks,omitempty"`

	Warnings []Warning `json:"warnings,omitempty"`

	MissingSources []string `json:"missing_sources,omitempty"`  // the topics or patterns for which it is waiting
	Failure        *Failure `json:"failure,omitempty"`          // why the state is failed
	BlockedSinceMs int64    `json:"blocked_since_ms,omitempty"` // a worker has been in one step since then; its figures are that old
	Truncated      bool     `json:"truncated,omitempty"`        // lists were shortened to fit MaxBytes
}

// Topology has the shape of a topology description in KIP-1331.
type Topology struct {
	Subtopologies []Subtopology `json:"subtopologies,omitempty"`
	GlobalStores  []GlobalStore `json:"global_stores,omitempty"`
}

// Subtopology is a set of nodes that run in the same tasks.
type Subtopology struct {
	ID     string      `json:"id"`
	Nodes  []Node      `json:"nodes,omitempty"`
	Stores []StoreSpec `json:"stores,omitempty"`
}

// The types of a node.
const (
	Source    = "source"
	Processor = "processor"
	Sink      = "sink"
)

// Site is the DSL call that added an operator. It is empty in the reports of earlier releases.
type Site struct {
	Call string `json:"call,omitempty"` // such as JoinForeign
	Pos  string `json:"pos,omitempty"`  // file:line
}

// Label returns the call, its position and the operator's name, for messages.
func (s Site) Label(operator string) string { return topology.Label(operator, s.Call, s.Pos) }

// Node is a source, a processor or a sink. Topics have their full names.
type Node struct {
	Name          string   `json:"name"`
	Type          string   `json:"type"`
	SourceTopics  []string `json:"source_topics,omitempty"`
	SourcePattern string   `json:"source_pattern,omitempty"` // the inputs of the tasks show the topics that match
	SinkTopic     string   `json:"sink_topic,omitempty"`
	Internal      bool     `json:"internal,omitempty"` // the topic is a repartition topic
	Stores        []string `json:"stores,omitempty"`
	Successors    []string `json:"successors,omitempty"`
	Site

	Grouping *Grouping `json:"grouping,omitempty"` // through which it gets its records
}

// Grouping is a call to GroupByKey, which adds no node.
type Grouping struct {
	Name string `json:"name,omitempty"`
	Pos  string `json:"pos"` // file:line
}

// StoreSpec describes a store.
type StoreSpec struct {
	Name      string `json:"name"`
	Kind      string `json:"kind"` // key-value, window, session or versioned
	Changelog string `json:"changelog,omitempty"`
	Cached    bool   `json:"cached,omitempty"` // changes are forwarded at a commit
	Site             // of the operator that declared it
}

// GlobalStore is a table that every instance reads completely.
type GlobalStore struct {
	Source    Node `json:"source"`
	Processor Node `json:"processor"`
}

// Operator has the figures of one node, summed over tasks.
type Operator struct {
	Name    string  `json:"name"`
	In      int64   `json:"in"`
	Out     int64   `json:"out"`
	InRate  float64 `json:"in_rate"`
	OutRate float64 `json:"out_rate"`
	Site            // set in [App.Operators]
}

// Drop counts the records that an operator dropped for one reason.
type Drop struct {
	Operator string  `json:"operator"`
	Reason   string  `json:"reason"`
	Miss     bool    `json:"miss,omitempty"` // a join found no match; an outer join still emits a result
	Count    int64   `json:"count"`
	Rate     float64 `json:"rate"`
	Advice   string  `json:"advice,omitempty"`
	Site             // set in [App.Drops]
}

// Task has the figures of an active or standby task.
type Task struct {
	ID           string   `json:"id"`                 // sub-topology and partition, as in 0_1
	Instance     string   `json:"instance,omitempty"` // set in [App.Tasks]
	Standby      bool     `json:"standby,omitempty"`
	State        string   `json:"state"` // opening, restoring, upgrading, running, or following for a standby
	StreamTimeMs int64    `json:"stream_time_ms"`
	DiskBytes    int64    `json:"disk_bytes"` // of the database that the task's stores share
	Inputs       []Input  `json:"inputs,omitempty"`
	Windows      []Window `json:"windows,omitempty"`
	Stores       []Store  `json:"stores,omitempty"`
	Paused       *Failure `json:"paused,omitempty"`  // the failure that it waits to retry
	Waiting      string   `json:"waiting,omitempty"` // what it has waited for since a minute or more

	Watermark *Watermark `json:"watermark,omitempty"` // nil if none of its operators depends on time
}

// Watermark is the lowest watermark of a task's operators.
type Watermark struct {
	TimeMs int64   `json:"time_ms"`
	Holder *Holder `json:"holder,omitempty"` // nil if only the lack of newer records keeps it from advancing
}

// The reasons why a task holds back a watermark.
const (
	Unread     = "unread"      // it has not processed all records of the partition
	Held       = "held"        // it has older results that are cached, suppressed, unmatched or in open windows
	Unreported = "unreported"  // it has not committed its progress yet
	Behind     = "behind"      // the app that writes the partition has not processed all its input
	CatchingUp = "catching_up" // a producer is writing records with old timestamps
)

// Holder is the task that keeps a watermark behind the records. It is the watermark's own task, or one upstream of it.
type Holder struct {
	Reason    string `json:"reason"`
	Task      string `json:"task"`
	Topic     string `json:"topic,omitempty"` // the input of that task, unless Operator is set
	Partition int32  `json:"partition"`
	Operator  string `json:"operator,omitempty"`
	App       string `json:"app,omitempty"` // for Behind
}

// Subtopology returns the ID of the task's sub-topology.
func (t *Task) Subtopology() string {
	id, _, _ := strings.Cut(t.ID, "_")
	return id
}

// The reasons why an input makes its task wait.
const (
	AwaitsFetch = "fetch" // the partition has records that have not arrived, and may be older than the queued ones
	AwaitsTable = "table" // its records wait for a table to pass through a repartition topic
)

// Input is a task's progress in a source partition.
type Input struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Position  int64  `json:"position"`          // the next offset to process
	Lag       int64  `json:"lag"`               // from there to the last end offset that the task has seen
	TimeMs    int64  `json:"time_ms"`           // the largest timestamp processed
	Waiting   string `json:"waiting,omitempty"` // AwaitsFetch or AwaitsTable, if that has lasted for a second
	Ahead     *Ahead `json:"ahead,omitempty"`   // nil if the records since the task opened were in order
}

// Ahead is the record that advanced a partition's time furthest beyond a later record.
type Ahead struct {
	Offset int64 `json:"offset"`
	TimeMs int64 `json:"time_ms"`
	LeadMs int64 `json:"lead_ms"` // how much older the later record was
}

// Window is the next window of an operator to close. For sessions and sliding windows it is the newest one.
type Window struct {
	Operator string `json:"operator"`
	NowMs    int64  `json:"now_ms"`          // the operator's time: its newest record, but at most its watermark
	ClosesMs int64  `json:"closes_ms"`       // the time at which it closes, after the grace period
	Holds    bool   `json:"holds,omitempty"` // its results are emitted only then
}

// Store has the figures of one store in one task.
type Store struct {
	Name        string `json:"name"`
	Writes      int64  `json:"writes"`       // since the task opened
	CachedBytes int64  `json:"cached_bytes"` // changes that are not committed yet
	Restored    int64  `json:"restored"`     // changelog offsets read by the restore in progress
	Remaining   int64  `json:"remaining"`    // and those left to read
}

// Failure locates an error. It lacks the error's text, which may quote a record.
type Failure struct {
	Cause    string `json:"cause"` // a phrase from a fixed list, such as "a record could not be deserialized"
	Operator string `json:"operator,omitempty"`
	Record   string `json:"record,omitempty"` // as in orders/3 at offset 17
	Attempts int    `json:"attempts,omitempty"`
	Site            // of the operator
}
