// Package mirror copies topics from any Kafka cluster into Weir at the same offsets, together with their configs, group offsets
// and ACLs. It is a client of both clusters. A [Runner] runs the mirrors that package mirrorstate stores, and [Create], [Promote]
// and the like implement the commands. docs/adr/0038-mirror.md gives the reasons for the design.
package mirror

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/config/textfile"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/tools/admin/mirrorstate"
	"github.com/weirstream/weir/internal/tools/mirror/cursor"
)

// requestTimeout bounds one step that talks to a cluster, so that a broker that hangs is tried again.
const requestTimeout = 30 * time.Second

// electionTimeout is how long a command waits for the target to recover from the loss of a broker.
const electionTimeout = 15 * time.Second

// job is one mirror in one process. Any number of jobs may copy the same mirror at once without harm, since each append names the
// end of the log that it continues.
type job struct {
	def       mirrorstate.Mirror
	selection mirrorstate.Selection
	only      func(topic string) bool // limits the job to some of the mirror's topics
	store     *mirrorstate.Store
	source    endpoint
	target    endpoint
	log       *slog.Logger
	clock     env.Clock
	limiter   logcopy.Limiter
	counters  *counters
	workers   sync.WaitGroup
	commits   map[string]commitHistory // by group; only for applyGroups

	refresh, reopen, audit chan struct{} // wake the loops of topics, of closed partitions and of audits

	mu       sync.Mutex // guards the fields below, and all topics and partitions
	topics   map[string]*topic
	stored   map[string]mirrorstate.TopicStatus // as the job found them
	surveyed time.Time                          // when the last survey began
	promoted []string                           // sorted; also those that only leaves out
	listed   bool                               // topics is complete
	fetchers map[int32]*fetcher                 // by source broker
	errors   map[string]string                  // by activity
	groups   groupStatus
	points   pointState

	sourceMetadata logcopy.Metadata // of the last survey
}

// counters outlive a job, which ends with each change of its definition.
type counters struct{ records, bytes atomic.Int64 }

// endpoint is one of the two clusters.
type endpoint struct {
	kafka.Cluster
	cl *kgo.Client
}

// topic is a topic that the mirror selects or has.
type topic struct {
	name           string
	source, target *logcopy.Topic // nil if it is missing there
	partitions     []*partition   // empty unless the target's topic belongs to the mirror
	following      bool           // it is the copy of the source's topic, and accepts the mirror's writes
	promoted       bool
	excluded       bool
	problem        string // why it is not copied
	orphaned       bool   // the problem is that the source's topic is gone
	configs        configState
	settledAt      time.Time // when the job has last changed the settled offsets of its origin
}

// copying reports whether the topic's partitions may be copied.
func (t *topic) copying() bool { return t.following && t.problem == "" && t.configs.applied }

// phase is the stage of a partition.
type phase int8

const (
	closed  phase = iota // it is to be opened
	opening              // both clusters are being asked where it stands
	copying
	stopped
)

// partition is one partition of a mirrored topic.
type partition struct {
	cursor.Cursor
	topic       *topic
	index       int
	phase       phase
	generation  int            // changes when the partition is closed, so that the results of earlier requests are ignored
	leader      logcopy.Leader // of the source, when it was opened
	opened      bool           // Copied has been read from the target
	targetStart int64

	err         error // since failedSince, or why it has stopped
	failures    int
	failedSince time.Time
	retryAt     time.Time
	diverged    bool
}

// newJob returns a job whose clients stop with ctx. It does not connect.
func newJob(ctx context.Context, target kafka.Cluster, store *mirrorstate.Store, e mirrorstate.Entry) (*job, error) {
	j := &job{
		def: e.Mirror, store: store, stored: e.Topics, clock: env.RealClock(), only: func(string) bool { return true }, counters: new(counters),
		log:     cmp.Or(target.Logger, slog.New(slog.DiscardHandler)).With(slog.String("mirror", e.Mirror.Name)),
		limiter: logcopy.Limiter{Rate: e.Mirror.Rate}, topics: map[string]*topic{}, fetchers: map[int32]*fetcher{}, errors: map[string]string{},
		refresh: make(chan struct{}, 1), reopen: make(chan struct{}, 1), audit: make(chan struct{}, 1),
		commits: map[string]commitHistory{},
		groups:  groupStatus{count: e.Status.Groups, synced: e.Status.GroupsSynced, local: e.Status.LocalGroups, lacksMembers: e.Status.LacksMembers()},
	}
	var err error
	if j.selection, err = e.Mirror.Selection(); err != nil {
		return nil, err
	}
	if j.source, err = connectSource(ctx, target, &e.Mirror); err != nil {
		return nil, err
	}
	if j.target, err = connect(ctx, target); err != nil {
		j.source.cl.Close()
		return nil, err
	}
	return j, nil
}

func connect(ctx context.Context, c kafka.Cluster) (endpoint, error) {
	c.Logger = nil // every failure ends up in the status, and in the log once
	cl, err := logcopy.NewClient(ctx, c)
	return endpoint{c, cl}, err
}

func connectSource(ctx context.Context, target kafka.Cluster, m *mirrorstate.Mirror) (endpoint, error) {
	properties, err := SourceProperties(m.SourceConfig)
	if err != nil {
		return endpoint{}, err
	}
	c, err := kafka.FromProperties(properties, readFile)
	if err != nil {
		return endpoint{}, fmt.Errorf("%s: %w", m.SourceConfig, err)
	}
	c.Brokers, c.ClientID, c.Dial = m.Source, cmp.Or(c.ClientID, "weir-mirror"), target.Dial
	return connect(ctx, c)
}

// SourceProperties reads the client properties of a source. file may be empty.
func SourceProperties(file string) (map[string]string, error) {
	if file == "" {
		return nil, nil
	}
	text, err := readFile(file)
	if err != nil {
		return nil, fmt.Errorf("the client properties of the source must be readable wherever the mirror is run or promoted: %w", err)
	}
	return textfile.Properties(file, text)
}

func readFile(name string) ([]byte, error) { return env.ReadFile(env.RealFS(), name) }

func (j *job) close() {
	j.source.cl.Close()
	j.target.cl.Close()
}

// startCopying starts the workers that follow topics and copy records. They run until ctx is done; wait for j.workers then.
func (j *job) startCopying(ctx context.Context) {
	j.workers.Go(func() { j.followTopics(ctx) })
	j.workers.Go(func() { j.openPartitions(ctx) })
	j.workers.Go(func() { j.auditPartitions(ctx) })
}

// report records the outcome of an activity for the status, and logs changes.
func (j *job) report(ctx context.Context, activity string, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch was := j.errors[activity]; {
	case ctx.Err() != nil:
	case err == nil && was != "":
		delete(j.errors, activity)
		j.log.Info("the mirror has recovered", slog.String("activity", activity))
	case err != nil:
		if j.errors[activity] = fmt.Sprintf("%s: %v", activity, err); was == "" {
			j.log.Warn("the mirror has failed, and will retry", slog.String("activity", activity), slog.Any("error", err))
		}
	}
}

// eachPartition calls f for all partitions, with those of a topic in a row. The caller holds the mutex.
func (j *job) eachPartition(f func(*partition)) {
	for _, t := range j.topics {
		for _, p := range t.partitions {
			f(p)
		}
	}
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
