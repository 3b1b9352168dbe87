// Package reconnect tells a sink task which records it must check against its anchors.
package reconnect

import (
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
)

// Watcher finds the batches that may have been fetched from another log than the records before them.
//
// That is not simply the first batch after a new connection, because the client may still have records from the old one. But it reads
// a partition again only when those have been polled. So the first records that it reads after a new connection are in a batch that is
// being polled at the time, or in the partition's next one.
type Watcher struct {
	mu          sync.Mutex
	connections int64                  // that the consumer has opened
	polls       int64                  // that the task has begun
	readAfter   map[plugin.Place]int64 // the number of connections at the partition's latest read
	due         map[plugin.Place]int64 // the number of polls at its first read after a new connection
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (r *Watcher) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.connections++
	}
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (r *Watcher) OnFetchBatchRead(_ kgo.BrokerMetadata, topic string, partition int32, _ kgo.FetchBatchMetrics) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.due == nil {
		r.readAfter, r.due = map[plugin.Place]int64{}, map[plugin.Place]int64{}
	}
	if tp := (plugin.Place{Topic: topic, Partition: partition}); r.readAfter[tp] != r.connections {
		r.readAfter[tp], r.due[tp] = r.connections, r.polls
	}
}

// Assigned makes the next read of a partition count as the first on a new connection.
func (r *Watcher) Assigned(tp plugin.Place) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.readAfter, tp)
}

// BeginPoll is called before a poll, and returns its number.
func (r *Watcher) BeginPoll() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.polls++
	return r.polls
}

// TakeDue reports whether the records that a poll has returned for a partition may be the first from a new connection.
func (r *Watcher) TakeDue(tp plugin.Place, poll int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	since, due := r.due[tp]
	if poll > since {
		delete(r.due, tp)
	}
	return due
}
