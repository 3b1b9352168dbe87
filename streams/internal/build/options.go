package build

import (
	"fmt"
	"reflect"
	"time"

	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/wiring"
)

// Setting is a bit set of options. Operators use it to declare which options they accept.
type Setting uint32

// The options, named as in package streams.
const (
	Named Setting = 1 << iota
	Store
	KeySerde
	ValueSerde
	Retention
	NoCache
	InMemory
	NoChangelog
	TopicConfig
	Partitions
	TimestampFrom
	StoreRef
	Versioned
	OtherSerde
	Grace
	Label
	PartitionBy
	ResetTo
	TTL
	OnLate
	DeadLetterLate
	DeleteWhen
	Migrate
	Combine
	DropLate
	PerKey
	MaxInFlight
	CallTimeout
	OnTimer
	EveryVersion
	LatestRows
	// ForLate is the set of options for late records.
	ForLate = OnLate | DeadLetterLate
	// ForStorage is the set of options that say where a store is kept.
	ForStorage = InMemory | NoChangelog | TopicConfig
	// ForState is the set of options that every operator accepts whose store has values of the user's.
	ForState = Store | ValueSerde | NoCache | ForStorage | Migrate
	// ForTable is the set of options that every table accepts. A table's store may be versioned.
	ForTable = ForState | Versioned
)

// String returns the name of the first option.
func (s Setting) String() string {
	names := [...]string{
		"Named", "Store", "KeySerde", "ValueSerde", "Retention", "NoCache", "InMemory",
		"NoChangelog", "TopicConfig", "Partitions", "TimestampFrom", "a store reference", "Versioned",
		"OtherSerde", "Grace", "Label", "PartitionBy", "ResetTo", "TTL", "OnLate", "DeadLetterLate", "DeleteWhen", "Migrate",
		"Combine", "DropLate", "PerKey", "MaxInFlight", "CallTimeout", "OnTimer", "EveryVersion", "LatestRows",
	}
	for i, name := range names {
		if s&(1<<i) != 0 {
			return name
		}
	}
	return "option"
}

// Options holds the options passed to one operator.
type Options struct {
	Set         Setting
	Name        string
	Store       string
	Stores      []string // all store names passed; Store is the last
	Key, Value  *untyped.Serde
	Other       *untyped.Serde // value serde of the right side
	Retention   time.Duration
	TopicConfig map[string]string
	Partitions  int32
	History     time.Duration
	Grace       time.Duration
	TTL         time.Duration
	Label       string
	Timestamps  wiring.Timestamps
	Reset       graph.Reset
	Partition   untyped.Func // func(K, V, int32) int32, or func(K, int32) int32
	Gone        untyped.Func // func(A) bool
	Merge       untyped.Func // func(K, A, A) A; zero for Combine
	MaxInFlight int
	CallTimeout time.Duration
	Timers      []untyped.Func // the arguments of each OnTimer
	KeepNil     bool           // a nil pointer is a row
	Late        []LateHandler
	Migrations  []Migration
	Refs        []string       // store names
	Owners      []*Builder     // the builder of each store in Refs
	RefKeys     []reflect.Type // and the type of its keys
}

// LateHandler is the argument of one OnLate.
type LateHandler struct {
	Func untyped.Func // func(*Stream[K, V])
	Used bool         // an input has those types
}

// CheckLate fails the step if an OnLate fits none of its inputs.
func (st *Step) CheckLate() {
	for _, h := range st.Options.Late {
		st.Require(h.Used, "%w: the function of OnLate is nil, or no input has its types: %T", ErrOption, h.Func.Typed)
	}
}

// Has reports whether one of the options was given.
func (o *Options) Has(s Setting) bool { return o.Set&s != 0 }

// CheckAllowed returns an error if an option outside of allowed was given.
func (o *Options) CheckAllowed(allowed Setting) error {
	switch extra := o.Set &^ allowed; extra {
	case 0:
		return nil
	case TTL:
		return fmt.Errorf("%w: TTL is for NewStore, for TableFrom, TableFromChanges and ToTable with Store, and for aggregations "+
			"of a stream without windows; a table that is computed from other tables follows the expiry of their rows", ErrOption)
	case Versioned:
		return fmt.Errorf("%w: Versioned is for a table without windows that has a Store", ErrOption)
	default:
		return fmt.Errorf("%w: %s", ErrOption, extra)
	}
}
