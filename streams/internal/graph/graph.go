// Package graph represents a validated topology as plain data: names, edges, stores and topics, without the functions
// that process records.
//
// The DSL fills a [Builder], and Build splits the graph into sub-topologies, numbered and named as in Kafka Streams.
// The runtime reads the [Topology] to find the topics to subscribe to and to create, and the number of tasks.
package graph

import (
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"

	"github.com/weirstream/weir/internal/streamsmeta/grid"
)

// Kind is what a node does with records.
type Kind int

// The kinds of node.
const (
	Source    Kind = iota // reads topics
	Processor             // processes records
	Sink                  // writes a topic
)

// Node is one vertex of the topology.
type Node struct {
	Name     string
	Kind     Kind
	Topics   []string // a source's topics or a sink's topic; internal topics lack the application id
	Pattern  *Pattern // a source's topic pattern, or nil; [Topology.Bind] adds the matches to Topics
	Reset    Reset    // sources only
	Key      Encoding // sources only
	Stores   []string // the stores that the node is connected to
	Parents  []string // in the order in which they were connected
	Children []string
	Call     string // the DSL function or method that the user called, such as JoinForeign; for people, see [Origin.Call]
	Pos      string // file:line of that call
	Function string // like Call, but the same for a function and its chained method
	Role     Role
	Rows     string // the store that has the rows of the node's table, if there is one
	Order    Order
	Recall   Recall
	Groups   []int     // of the sources of a sorted repartition topic's sink; each writes it in its own order
	Keyed    []string  // the stores of a processor with the key type of its records, if those are still partitioned by their keys
	Lag      *Lag      // nil unless it holds results back, or fires timers in event time
	Grouping *Grouping // the GroupByKey between its parent and it, or nil

	KeepsKeys   bool // a table with the keys of its parent, which is a table too
	KeepsRows   bool // and with the same rows
	Selects     bool // a stateless operator that does not have one result for each record
	Async       bool // it calls another system in the background
	Timed       bool // it depends on a watermark, even without a store whose rows expire
	Custom      bool // a processor of the user's, which may or may not read its watermark
	Rekeyed     bool // a sink whose records have other keys than they were read with
	WallClock   bool // a source whose timestamps are those of the wall clock, or a processor whose timers follow it
	Effects     bool // it calls a function of the user's that is there to reach other systems
	Final       bool // it has the role Changes, and each row has only one
	Merged      bool // it has the role Changes, and only the last of each row is a function of the input
	Combines    bool // it holds partial aggregates until the next commit
	KeepsEmpty  bool // it aggregates the rows of a table, and a group that has lost them all keeps its own
	DeadLetters bool // it writes dead letters, even without an error handler
}

// Role is what a processor does with the rows of tables.
type Role int

// The roles.
const (
	NoRole           Role = iota // none of those below
	Stateless                    // a stream operator whose output depends only on the current record
	TableInput                   // turns records into the rows of a table
	Derivation                   // computes rows from those of its parents, which are tables
	Matching                     // the right side of an inner or left join, which has no result without a left row
	Suppression                  // passes on the rows of its parent, but later
	FinalSuppression             // passes on the rows of its parent when their windows have closed
	Changes                      // turns the changes of a table into a stream
	TableLookup                  // joins a stream with a table
	Regrouping                   // sends the changes of a table to their groups
	Subscription                 // sends the left rows of a foreign-key join to their right rows
	Resolution                   // joins the left rows of a foreign-key join with the responses
)

// StartsAtEnd reports whether a source skips the records that precede its first start, given the application's default.
func (n *Node) StartsAtEnd(byDefault bool) bool {
	return n.Reset == Latest || n.Reset == ResetDefault && byDefault
}

// Suppresses reports whether the node is a suppression. Its first store is its buffer.
func (n *Node) Suppresses() bool { return n.Role == Suppression || n.Role == FinalSuppression }

// Reset is the offset reset policy of a source, for partitions without a committed offset.
type Reset int

// The offset reset policies.
const (
	ResetDefault Reset = iota // use the application's setting
	Earliest
	Latest
)

// StoreKind is the type of a store.
type StoreKind int

// The store types.
const (
	KeyValue StoreKind = iota
	Window
	Session
	Versioned
)

// Forever is the retention of a window store whose rows never expire.
const Forever int64 = math.MaxInt64

// Store describes one state store and its changelog.
type Store struct {
	Name             string
	Kind             StoreKind
	RetentionMs      int64 // window and session stores, where Forever keeps every row; the history of versioned stores
	WindowSizeMs     int64 // window stores
	RetainDuplicates bool
	Timestamped      bool              // values carry the timestamp of their last change
	Logged           bool              // has a changelog topic
	Cached           bool              // writes are cached until a commit
	Persistent       bool              // on disk instead of in memory
	Held             bool              // window and session stores: rows stay until the operator expires them
	SegmentMs        int64             // window and session stores: the segment interval; 0 for the default
	RowOrder         int64             // identifies the order of the rows, if SegmentMs and RetentionMs do not
	TTLMs            int64             // key-value stores: how long a row lives after its timestamp; 0 for no limit
	TopicConfig      map[string]string // overrides for the changelog topic; may be nil
	Sliding          bool              // window stores: the windows are sliding windows
	Grid             *grid.Grid        // the windows of the keys, unless WindowSizeMs describes them or there are none
	Content          string            // what the rows are, if no other operator can read them; saved topologies contain it
	Combined         bool              // its records were combined before their repartition topic
	Timed            bool              // it has timers in event time
	Seen             bool              // its rows say that a record was forwarded; see [Store.WaitsForOutput]
	AfterOutput      bool              // a replay repeats lost output only if it finds the old rows; see [Store.WaitsForOutput]
	Keys             Keys
	Migrations       []Migration // by ascending version, without gaps
	Origin           Origin
}

// Migration converts the rows of a store from the previous version to Version.
type Migration struct {
	Version int
	Row     reflect.Type // of the converted rows
	// Shared has the other stores whose rows have the serde of the converted ones, if that differs from the previous serde.
	Shared []string
	// Convert returns the new value of a row, and whether the row stays. topic is passed to the serdes. The value of a row
	// that does not stay is nil if the user's function did not return one.
	Convert func(topic string, key, value []byte) (converted []byte, keep bool, err error)
}

// Version returns the version of the rows that the store's serde reads.
func (s *Store) Version() int {
	if len(s.Migrations) == 0 {
		return 0
	}
	return s.Migrations[len(s.Migrations)-1].Version
}

// Expires reports whether rows expire as event time advances.
func (s *Store) Expires() bool { return s.TTLMs > 0 || s.Kind != KeyValue && s.RetentionMs != Forever }

// ProbeKey is the key of a changelog record that is not a row. It is a tombstone that tests whether the topic accepts a row's size and
// timestamp. Earlier releases take it for the deletion of a row that does not exist, or of a window that ended at time 0.
const ProbeKey = "__streams.probe" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"

// IsProbe reports whether a changelog record is a probe. See [ProbeKey].
func IsProbe(key, value []byte) bool { return value == nil && string(key) == ProbeKey }

// WaitsForOutput reports whether a row with a changelog key must not be logged before the task's output is acknowledged. Without
// transactions, such a row could otherwise keep a replay from repeating output that was lost.
func (s *Store) WaitsForOutput(key []byte) bool {
	return s.Seen || s.AfterOutput || s.Keys.Layout == TimerKeys && len(key) > 0 && key[0] == timerByKey
}

// Origin records how a store or repartition topic was declared, so that it can be recognized in another version of the
// program.
type Origin struct {
	Call      string // the DSL function, such as Count
	Pos       string // file:line of that call
	Order     int    // among all stores and repartition topics
	Generated bool   // the name contains a sequence number that the user did not supply
	Node      string // stores only: the first node that uses the store
}

// Repartition is an internal topic that routes records to the task that owns their key.
type Repartition struct {
	Name       string       // without the application id, with "-repartition"
	Partitions int32        // 0: as many as the largest topic upstream
	Changes    bool         // carries table changes instead of stream records
	Custom     bool         // a function of the user's chooses the partitions
	Table      bool         // it only gives the keys of a table that is read from a topic one encoding
	Content    string       // what its records are, if they are not those of a stream or table; saved topologies contain it
	Grid       *grid.Grid   // the windows of the keys of a table's changes, or nil
	Value      reflect.Type // of the user's values in it; nil for the topics of a foreign-key join
	Origin     Origin
}

// Subtopology is a connected component of the topology, whose nodes run in the same tasks. Nodes are connected by
// edges and by shared stores.
type Subtopology struct {
	ID               int
	Nodes            []Node        // largest subtree first, then by name
	Sources          []string      // user topics read, sorted
	Sinks            []string      // user topics written, sorted
	Repartitions     []Repartition // internal topics read, sorted by name
	RepartitionSinks []string      // internal topics written, sorted, without the application id
	Stores           []Store       // sorted by name
	Copartitions     []Copartition // in declaration order
	Global           *Global       // set for a global table, which has no tasks; then only ID and Nodes are set too
}

// Global is a global table: every instance reads its whole topic.
type Global struct {
	Topic string
	Store string
	Keys  KeyEncoding // nil if rows are stored under the bytes of their keys
}

// KeyEncoding gives the keys of a global table one encoding, in which lookups can find them.
type KeyEncoding interface {
	// Normalize appends that encoding of a record's key to dst. header returns the last value of one of the record's headers.
	Normalize(dst, key []byte, header func(string) []byte) ([]byte, error)
	// Version changes with the encoding, so that rows that were stored under another are read again.
	Version() string
}

// Copartition is an operator's requirement that several topics have equal partition counts.
type Copartition struct {
	By      string   // the operator and its source position, for error messages
	Sources []string // nodes, sorted
	Topics  []string // the topics of Sources, sorted; internal topics lack the application id
}

// Topology is a whole application. It is never changed once built, so it may be
// read from many goroutines.
type Topology struct {
	Subtopologies []Subtopology
	Warnings      []error // problems that do not prevent it from running
	Registry      any     // the client of a schema registry that the serde of a source or sink uses, or nil
}

// TopicPartition is one partition of a topic.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// InternalTopic is a topic that the application creates for itself.
type InternalTopic struct {
	Name       string            // with the application id
	Partitions int32             // set by [Topology.Plan], else 0
	Config     map[string]string // topic configuration keys as Kafka names them
}

// RepartitionTopic returns the name of a repartition topic: "<app>-<name>". The
// name already ends in "-repartition".
func RepartitionTopic(app, name string) string { return app + "-" + name }

// ChangelogTopic returns the name of the changelog of a store.
func ChangelogTopic(app, store string) string { return app + "-" + store + "-changelog" }

// windowSlackMs is added to the retention of a windowed changelog and to the compaction lag of a versioned one, as in
// Kafka Streams. The timestamp of a record may be below the time by which its row expires.
const windowSlackMs = 24 * 60 * 60 * 1000

// changelogSegmentBytes has room for the largest record. Brokers do not compact the last segment, so a restore reads all of it.
const changelogSegmentBytes = "134217728"

// ChangelogRetention returns for how many milliseconds of event time a restore needs the records of a store that expires.
func (s *Store) ChangelogRetention() int64 {
	return min(s.RetentionMs, math.MaxInt64-windowSlackMs) + windowSlackMs
}

// Changelog returns the changelog topic of s for an application.
func (s *Store) Changelog(app string) InternalTopic {
	cfg := map[string]string{"cleanup.policy": "compact", "message.timestamp.type": "CreateTime", "segment.bytes": changelogSegmentBytes}
	switch s.Kind {
	case KeyValue:
	case Versioned:
		cfg["min.compaction.lag.ms"] = strconv.FormatInt(s.ChangelogRetention(), 10)
	case Window, Session:
		// Brokers would count a retention from their clock, and delete the open windows of old data. The runtime purges instead.
		cfg["cleanup.policy"], cfg["retention.ms"] = "compact,delete", "-1"
	}
	maps.Copy(cfg, s.TopicConfig)
	return InternalTopic{Name: ChangelogTopic(app, s.Name), Config: cfg}
}

// Topic returns the topic of r for an application. Nothing in it expires: the
// runtime deletes records that were processed.
func (r *Repartition) Topic(app string) InternalTopic {
	return InternalTopic{Name: RepartitionTopic(app, r.Name), Config: map[string]string{
		"cleanup.policy":         "delete",
		"retention.ms":           "-1",
		"segment.bytes":          "52428800",
		"message.timestamp.type": "CreateTime",
	}}
}

// SourceTopics returns the full names of all topics that the sub-topology reads, sorted.
func (s *Subtopology) SourceTopics(app string) []string {
	topics := slices.Clone(s.Sources)
	for _, r := range s.Repartitions {
		topics = append(topics, RepartitionTopic(app, r.Name))
	}
	slices.Sort(topics)
	return topics
}

// Store returns the description of a store of the sub-topology.
func (s *Subtopology) Store(name string) (Store, bool) {
	for _, st := range s.Stores {
		if st.Name == name {
			return st, true
		}
	}
	return Store{}, false
}

// Globals returns the global tables, in the order in which they were added.
func (t *Topology) Globals() []Global {
	var list []Global
	for i := range t.Subtopologies {
		if g := t.Subtopologies[i].Global; g != nil {
			list = append(list, *g)
		}
	}
	return list
}

// Sources returns every user topic that tasks of the topology read, sorted, each once.
func (t *Topology) Sources() []string {
	var topics []string
	for i := range t.Subtopologies {
		topics = append(topics, t.Subtopologies[i].Sources...)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// HasDeadLetters reports whether any node has [Node.DeadLetters] set.
func (t *Topology) HasDeadLetters() bool {
	return slices.ContainsFunc(t.Subtopologies, func(s Subtopology) bool {
		return slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.DeadLetters })
	})
}
