package console

import (
	"log/slog"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

func (s session) createTopic(name string, partitions int32) {
	s.t.Helper()
	_, err := kafka.EnsureTopic(s.t.Context(), s.client, kafka.Topic{Name: name, Partitions: partitions, Replicas: -1})
	check(s.t, err)
}

func (s session) produce(records ...*kgo.Record) {
	s.t.Helper()
	check(s.t, s.client.ProduceSync(s.t.Context(), records...).FirstErr())
}

// runCounter runs an app that counts the records of a topic by key, and emits each minute when it has closed.
func (s session) runCounter(id, topic string) {
	s.t.Helper()
	s.createTopic(id, 1)
	b := streams.NewBuilder()
	counts := streams.GroupByKey(streams.From(b, topic, serde.String(), serde.String())).
		WindowedBy(streams.Tumbling(time.Minute).Grace(0)).EmitStrategy(streams.OnWindowClose).Count()
	streams.ToStreamBy(counts, func(w streams.Windowed[string], _ int64) string { return w.Key }).To(id, serde.String(), serde.Int64())
	topology, err := b.Build()
	check(s.t, err)
	app, err := streams.NewApp(topology, streams.Config{
		ApplicationID: id, Brokers: []string{s.cluster.Addr()}, ClientProperties: s.cluster.Properties, StateDir: s.t.TempDir(),
		Logger: slog.New(slog.DiscardHandler),
	})
	check(s.t, err)
	runUntilCleanup(s.t, app.Run)
}

// plantQuietPartition leaves a window open in a partition that gets no more records.
func (s session) plantQuietPartition() {
	s.createTopic("clicks", 2)
	s.produce(
		&kgo.Record{Topic: "clicks", Partition: 0, Key: []byte("a"), Value: []byte("x"), Timestamp: time.Now().Add(30 * time.Minute)},
		&kgo.Record{Topic: "clicks", Partition: 1, Key: []byte("b"), Value: []byte("x"), Timestamp: time.Now().Add(-time.Hour)})
	s.runCounter("click-counts", "clicks")
}

// plantMissingKeys sends records without keys to an aggregation.
func (s session) plantMissingKeys() {
	s.createTopic("taps", 1)
	for range 3 {
		s.produce(&kgo.Record{Topic: "taps", Value: []byte("x")})
	}
	s.runCounter("tap-counts", "taps")
}

// plantOpenTransaction blocks a running consumer.
func (s session) plantOpenTransaction() {
	s.createTopic("invoices", 1)
	check(s.t, kadm.NewClient(s.client).CommitAllOffsets(s.t.Context(), "billing", kadm.Offsets{"invoices": {0: {Topic: "invoices"}}}))
	writer := s.cluster.Client(s.t, kgo.TransactionalID(markup), kgo.TransactionTimeout(15*time.Minute))
	s.t.Cleanup(writer.Close)
	check(s.t, writer.BeginTransaction())
	check(s.t, writer.ProduceSync(s.t.Context(), &kgo.Record{Topic: "invoices", Value: []byte("x")}).FirstErr())
	reader := s.cluster.Client(s.t, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("invoices"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	s.t.Cleanup(reader.Close)
}

// plantFailedConnector creates a sink with the wrong name for its table.
func (s session) plantFailedConnector() {
	_, err := s.db.ExecContext(s.t.Context(), "CREATE TABLE stats_copy (page TEXT, minute TIMESTAMP, pv INTEGER, uv INTEGER)")
	check(s.t, err)
	_, err = s.api("/connect").Call(s.t.Context(), http.MethodPut, "/connectors/copy-sink/config", map[string]string{
		"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "connection.url": "jdbc:sqlite:" + s.database,
		"topics": "page-stats", "table.name.format": markup, "key.converter": "org.apache.kafka.connect.storage.StringConverter",
	}, nil)
	check(s.t, err)
}
