// Package demo is the sample of weir dev --demo: a web site with light, generated traffic.
//
//	table views ─▶ connector views-source ─▶ site.views ─▶ app pv-uv ─▶ page-stats ─▶ connector stats-sink ─▶ table page_stats
//	signups (Avro) ─▶ group mailer ─▶ reminders, ten minutes later; or dlq.mailer
//
// The group archive has stopped, so its lag grows. Tables, topics and stores keep an hour of data.
package demo

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
)

const (
	viewsTopic     = "site.views"
	statsTopic     = "page-stats"
	signupsTopic   = "signups"
	remindersTopic = "reminders"

	retention = time.Hour
)

// Config names the services that the demo uses. The cluster must also have the delay tiers.
type Config struct {
	// Dir holds the SQLite database site.db and the app's state. The Connect worker must be able to open it.
	Dir string
	// Properties are Kafka client properties, and Registry holds those of a schema registry's client.
	Properties, Registry map[string]string
	// QueryListen is the host:port on which the app serves its store.
	QueryListen string
	// Connect calls the REST API of a worker.
	Connect rest.Client
	Log     *slog.Logger
}

// Demo is one run of the demo.
type Demo struct {
	config Config
	ready  chan struct{}
	setUp  func() // closes ready
}

// New returns a demo for Run to start.
func New(c Config) *Demo {
	ready := make(chan struct{})
	return &Demo{config: c, ready: ready, setUp: sync.OnceFunc(func() { close(ready) })}
}

// Ready returns a channel that is closed once the tables, topics, schemas and connectors exist.
func (d *Demo) Ready() <-chan struct{} { return d.ready }

// Run runs the demo until ctx is done. It returns an error only if it never became ready. After that it starts again, because
// users are meant to experiment, for example by deleting its topics.
func (d *Demo) Run(ctx context.Context) error {
	for {
		err := d.run(ctx)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the caller asked it to stop
		}
		select {
		case <-d.ready:
		default:
			return fmt.Errorf("demo: %w", err)
		}
		d.config.Log.Error("the demo failed; starting it again", slog.Any("error", err))
		if !env.Sleep(ctx, env.RealClock(), 10*time.Second) {
			return nil
		}
	}
}

func (d *Demo) run(ctx context.Context) (err error) {
	cluster, err := kafka.FromProperties(d.config.Properties, func(name string) ([]byte, error) { return env.ReadFile(env.Real().FS, name) })
	if err != nil {
		return err
	}
	client, err := cluster.Client(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	site, err := OpenSite(ctx, filepath.Join(d.config.Dir, "site.db"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, site.DB.Close()) }()
	if err := createTopics(ctx, client); err != nil {
		return err
	}
	mail, err := openMail(ctx, client, d.config.Registry)
	if err != nil {
		return err
	}
	// The history is one long transaction. On a busy machine, a sink that started beside it would time out on the database's lock.
	if err := site.AddViews(ctx, time.Now()); err != nil {
		return err
	}
	if err := d.putConnectors(ctx, "jdbc:sqlite:"+site.file); err != nil {
		return err
	}
	d.setUp()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return d.runApp(ctx, cluster.Brokers) })
	group.Go(func() error { return d.runMailer(ctx, cluster.Brokers, mail) })
	group.Go(func() error { return every(ctx, time.Second, site.AddViews) })
	group.Go(func() error { return every(ctx, time.Minute, site.Prune) })
	group.Go(func() error { return every(ctx, 3*time.Second, mail.signUp) })
	return group.Wait()
}

// every calls step now and after each interval, until it fails or ctx is done.
func every(ctx context.Context, interval time.Duration, step func(context.Context, time.Time) error) error {
	for {
		if err := step(ctx, time.Now()); err != nil || !env.Sleep(ctx, env.RealClock(), interval) {
			return err
		}
	}
}

// topicConfig returns the configs that limit the size of a topic.
func topicConfig() map[string]string {
	return map[string]string{
		"retention.ms": strconv.FormatInt(retention.Milliseconds(), 10), "segment.ms": strconv.FormatInt(retention.Milliseconds()/4, 10),
	}
}

// createTopics creates the missing topics, and starts the group archive at the beginning of a new topic of views.
func createTopics(ctx context.Context, client *kgo.Client) error {
	// The views have one partition, so that the history arrives in time order.
	for name, partitions := range map[string]int32{
		viewsTopic: 1, statsTopic: 2, signupsTopic: 3, remindersTopic: 3, "dlq." + mailerGroup: 3, "dlq." + appID: 1,
	} {
		configs := map[string]*string{}
		for key, value := range topicConfig() {
			configs[key] = &value
		}
		if name == statsTopic { // after a long pause, the first results are older than the retention
			configs["message.timestamp.type"] = new("LogAppendTime")
		}
		created, err := kafka.EnsureTopic(ctx, client, kafka.Topic{Name: name, Partitions: partitions, Replicas: -1, Configs: configs})
		if err == nil && created && name == viewsTopic {
			err = kadm.NewClient(client).CommitAllOffsets(ctx, "archive", kadm.Offsets{name: {0: {Topic: name, LeaderEpoch: -1}}})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// putConnectors creates the connectors, or restores their configurations.
func (d *Demo) putConnectors(ctx context.Context, url string) error {
	for name, config := range map[string]map[string]string{
		"views-source": {
			"connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector", "connection.url": url, "table.whitelist": "views",
			"mode": "incrementing", "incrementing.column.name": "id", "topic.prefix": "site.", "key.mode": "primary_key",
			"poll.interval.ms": "1000",
		},
		"stats-sink": {
			"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "connection.url": url, "topics": statsTopic,
			"table.name.format": "page_stats", "insert.mode": "upsert", "pk.mode": "record_value", "pk.fields": "page,minute",
			"key.converter": "org.apache.kafka.connect.storage.StringConverter",
		},
	} {
		if _, err := d.config.Connect.Call(ctx, http.MethodPut, "/connectors/"+name+"/config", config, nil); err != nil {
			return fmt.Errorf("create connector %s: %w", name, err)
		}
	}
	return nil
}
