package broker

import (
	"sync"
	"time"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/server"
	"github.com/weirstream/weir/internal/telemetry"
)

// meters are the figures of one node under the names that Kafka's dashboards use.
type meters struct {
	registry *telemetry.Registry
	all      topicMeter

	mu      sync.Mutex // guards byTopic
	byTopic map[string]*topicMeter
}

// topicMeter counts what producers bring to a topic and clients fetch of it, and of all topics together.
type topicMeter struct {
	bytesIn, messagesIn, failed, bytesOut *telemetry.Meter
	all                                   *topicMeter
}

func newMeters(r *telemetry.Registry) *meters {
	m := &meters{registry: r, byTopic: map[string]*topicMeter{}}
	m.all = newTopicMeter(r, nil)
	return m
}

func newTopicMeter(r *telemetry.Registry, labels telemetry.Labels) topicMeter {
	const prefix = "kafka_server_brokertopicmetrics_"
	name := func(of string) string {
		if labels == nil {
			return prefix + "all_" + of
		}
		return prefix + of
	}
	return topicMeter{
		bytesIn:    r.Meter(name("bytesin"), "Bytes that producers appended.", labels),
		messagesIn: r.Meter(name("messagesin"), "Records that producers appended.", labels),
		failed:     r.Meter(name("failedproducerequests"), "Batches of producers that were refused.", labels),
		bytesOut:   r.Meter(name("bytesout"), "Bytes of batches that clients fetched.", labels),
	}
}

// Topic returns the meter of one topic.
func (m *meters) Topic(name string) partition.Meter {
	m.mu.Lock()
	defer m.mu.Unlock()
	t, ok := m.byTopic[name]
	if !ok {
		made := newTopicMeter(m.registry, telemetry.Labels{"topic": name})
		t = &made
		t.all = &m.all
		m.byTopic[name] = t
	}
	return t
}

// Forget drops the figures of a deleted topic.
func (m *meters) Forget(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t, ok := m.byTopic[name]; ok {
		delete(m.byTopic, name)
		for _, meter := range []*telemetry.Meter{t.bytesIn, t.messagesIn, t.failed, t.bytesOut} {
			m.registry.Drop(meter)
		}
	}
}

// Appended counts one batch.
func (t *topicMeter) Appended(bytes, records int) {
	for ; t != nil; t = t.all {
		t.bytesIn.Mark(int64(bytes))
		t.messagesIn.Mark(int64(records))
	}
}

// Refused counts one batch that was not appended.
func (t *topicMeter) Refused() {
	for ; t != nil; t = t.all {
		t.failed.Mark(1)
	}
}

// Fetched counts a range of batches.
func (t *topicMeter) Fetched(bytes int) {
	for ; t != nil; t = t.all {
		t.bytesOut.Mark(int64(bytes))
	}
}

// gauges registers the figures that are read at each scrape.
func (p *parts) gauges(self int32, image func() *metadata.Image) {
	p.cleanerGauges()
	r := p.telemetry
	count := func(f func() int) func() float64 { return func() float64 { return float64(f()) } }
	held := func() (n int) {
		p.replicas.Each(func(*partition.Partition) { n++ })
		return n
	}
	those := func(f func(*metadata.Partition) bool) func() float64 {
		return func() float64 { return float64(image().CountPartitions(f)) }
	}
	led := func(p *metadata.Partition) bool { return p.Leader == self }
	flag := func(f func() bool) func() float64 {
		return func() float64 {
			if f() {
				return 1
			}
			return 0
		}
	}
	r.Gauge("weir_log_directory_full", "Whether the disk of the log directory is full, so that producers are refused.", nil,
		flag(func() bool { return p.dir.Full() }))
	const manager, controller = "kafka_server_replicamanager_", "kafka_controller_kafkacontroller_"
	r.Gauge(manager+"partitioncount", "Partitions on this node.", nil, count(held))
	r.Gauge(manager+"leadercount", "Partitions that this node leads.", nil, those(led))
	r.Gauge(manager+"underreplicatedpartitions",
		"Partitions led by this node with fewer in-sync replicas than replicas, not counting those that a reassignment adds.", nil,
		those(func(p *metadata.Partition) bool { return led(p) && underReplicated(p) }))
	r.Gauge(controller+"activecontrollercount", "1 on the node that is the controller, 0 on the others.", nil,
		flag(func() bool { return p.controller.Leads() }))
	r.Gauge(controller+"globaltopiccount", "Topics of the cluster.", nil, count(func() int { return image().TopicCount() }))
	r.Gauge(controller+"globalpartitioncount", "Partitions of the cluster.", nil, count(func() int { return image().PartitionCount() }))
	r.Gauge(controller+"activebrokercount", "Registered brokers that are not fenced.", nil,
		count(func() int { return int(image().LiveBrokers()) }))
	r.Gauge(controller+"fencedbrokercount", "Registered brokers that are fenced.", nil, count(func() int {
		now := image()
		return len(now.Brokers()) - int(now.LiveBrokers())
	}))
	r.Gauge(controller+"offlinepartitionscount", "Partitions without a leader.", nil,
		those(func(p *metadata.Partition) bool { return p.Leader < 0 }))
}

// underReplicated reports whether a partition has lost redundancy. As in Kafka, a replica that a reassignment is still
// filling does not count: the usual alert would fire during every reassignment.
func underReplicated(p *metadata.Partition) bool { return len(p.ISR) < len(p.Replicas)-len(p.Adding) }

// cleanerGauges registers the figures of compaction.
func (p *parts) cleanerGauges() {
	gauge := func(name, help string, f func(s commitlog.CleanerStats) float64) {
		p.telemetry.Gauge("kafka_log_"+name, help, nil, func() float64 { return f(p.dir.CleanerStats()) })
	}
	gauge("logcleaner_cleaner_recopy_percent", "Bytes written of those read by the last compaction, in percent.", func(s commitlog.CleanerStats) float64 { return 100 * s.Recopied })
	gauge("logcleaner_max_buffer_utilization_percent", "How much of its offset map the last compaction filled, in percent.", func(s commitlog.CleanerStats) float64 { return 100 * s.MapUsed })
	gauge("logcleaner_max_clean_time_secs", "How long the last compaction took, in seconds.", func(s commitlog.CleanerStats) float64 { return float64(s.Took) / 1000 })
	gauge("logcleaner_max_compaction_delay_secs", "By how much the last compaction came after max.compaction.lag.ms, in seconds.", func(s commitlog.CleanerStats) float64 { return float64(s.Delay) / 1000 })
	gauge("logcleanermanager_max_dirty_percent", "The largest part of a log that was never compacted, in percent.", func(s commitlog.CleanerStats) float64 { return 100 * s.Dirtiest })
	gauge("logcleanermanager_time_since_last_run_ms", "Time since logs that need compaction were looked for, in milliseconds.", func(s commitlog.CleanerStats) float64 {
		if s.LastRun == 0 {
			return 0
		}
		return float64(p.node.env.Clock.Now().UnixMilli() - s.LastRun)
	})
	gauge("logcleanermanager_uncleanable_partitions_count", "Partitions that compaction could not read and leaves alone.", func(s commitlog.CleanerStats) float64 { return float64(s.Uncleanable) })
	gauge("logcleanermanager_uncleanable_bytes", "Bytes of the partitions that compaction leaves alone.", func(s commitlog.CleanerStats) float64 { return float64(s.UncleanableBytes) })
}

// requestMeter counts the requests of one API key.
type requestMeter struct {
	requests *telemetry.Meter
	bytes    *telemetry.Meter
	took     *telemetry.Histogram
}

// connections are the figures of the server. Its methods run on the hot path.
type connections struct {
	byKey   []requestMeter // by API key
	opened  *telemetry.Meter
	closed  *telemetry.Meter
	mu      sync.Mutex // guards refused
	refused map[server.Reason]*telemetry.Meter
	r       *telemetry.Registry
}

func newConnections(r *telemetry.Registry, routes []route.Route) *connections {
	c := &connections{r: r, refused: map[server.Reason]*telemetry.Meter{}}
	c.opened = r.Meter("kafka_server_socket_server_metrics_connection_creation", "Connections accepted.", nil)
	c.closed = r.Meter("kafka_server_socket_server_metrics_connection_close", "Connections ended.", nil)
	for i := range routes {
		key := routes[i].Key
		for int(key) >= len(c.byKey) {
			c.byKey = append(c.byKey, requestMeter{})
		}
		labels := telemetry.Labels{"request": routes[i].Name}
		c.byKey[key] = requestMeter{
			requests: r.Meter("kafka_network_requestmetrics_requests", "Requests received.", labels),
			bytes:    r.Meter("kafka_network_requestmetrics_responsebytes", "Bytes of answers sent.", labels),
			took:     r.Histogram("kafka_network_requestmetrics_totaltimems", "Time from a request's arrival to its answer, in milliseconds.", labels),
		}
	}
	return c
}

// Opened counts a connection.
func (c *connections) Opened(string) { c.opened.Mark(1) }

// Closed counts the end of a connection.
func (c *connections) Closed(string) { c.closed.Mark(1) }

// Received counts a request.
func (c *connections) Received(key int16, _ int) { c.byKey[key].requests.Mark(1) }

// Answered counts an answer.
func (c *connections) Answered(key int16, bytes int, took time.Duration) {
	c.byKey[key].bytes.Mark(int64(bytes))
	c.byKey[key].took.Observe(took)
}

// Refused counts a connection that the server closed by itself.
func (c *connections) Refused(reason server.Reason) {
	c.mu.Lock()
	m := c.refused[reason]
	if m == nil {
		m = c.r.Meter("weir_server_connections_refused", "Connections that the server closed by itself.", telemetry.Labels{"reason": string(reason)})
		c.refused[reason] = m
	}
	c.mu.Unlock()
	m.Mark(1)
}
