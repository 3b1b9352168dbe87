package worker

import (
	"context"
	"log/slog"
	"regexp"

	"github.com/weirstream/weir/connect/internal/client"
	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/kafka"
)

func (w *Worker) runSink(ctx context.Context, connector *plugin.Connector, values map[string]string, path task.Path, about plugin.Task, started func()) error {
	cluster, err := w.settings.cluster("consumer", values, w.Machine.ReadFile)
	if err != nil {
		return err
	}
	policy, err := w.errorPolicy(ctx, values, about)
	if err != nil {
		return err
	}
	opts, err := w.producerOptions(values, &policy)
	if err != nil { // no reason to stop a sink
		about.Log.Warn("dead letters are sent with the default compression", slog.Any("error", err))
	}
	cluster.Logger = about.Log
	topics, regex := config.SplitList(values["topics"]), values["topics.regex"]
	if regex != "" {
		topics = []string{"^(?:" + regex + ")$"}
	}
	s := &task.Sink{
		Path: path, Policy: policy, Cluster: cluster, ID: w.producer(about.Connector, about.Number), Timeout: sourceTimeout,
		Group: sinkGroup(about.Connector, values), Topics: topics, Regex: regex != "",
		Options: append(opts, w.consumerOptions(values)...), Most: w.settings.client(client.Consumer, values).MaxPollRecords(),
	}
	store := sinkState{w, about.Connector, s.Group, cluster}
	s.Open = func(ctx context.Context) (plugin.Sink, error) { return store.open(ctx, connector, about) }
	s.Logs = sinkLogs{w, about.Connector}
	for _, topic := range topics {
		if regex == "" {
			w.use(topic, about)
		}
	}
	if s.Letters != "" {
		w.takeBack(ctx, s, values)
	}
	if err := w.setStart(ctx, s, values); err != nil {
		return err
	}
	return s.Run(ctx, started)
}

// takeBack lets a sink read what is replayed of its dead letters. It does without where it has no right to the
// topic: then its letters name no group, and whoever replays them is asked for another way.
func (w *Worker) takeBack(ctx context.Context, s *task.Sink, values map[string]string) {
	topic := dlqheaders.RetryTopic(s.Group)
	cl, done, err := w.admin(ctx, values)
	if err == nil {
		defer done()
		_, err = w.createWithLimit(ctx, cl, kafka.Topic{Name: topic, Partitions: 1, Replicas: -1}, max(int32(s.MaxLetter), defaultMaxMessage))
	}
	if err != nil {
		w.log.Warn("the sink cannot take its dead letters back", slog.String("group", s.Group), slog.Any("error", err))
		return
	}
	s.TakenBack = s.Group
	if s.Regex {
		topic = "^" + regexp.QuoteMeta(topic) + "$"
	}
	s.Topics = append(s.Topics, topic)
}

// sinkGroup is the consumer group of a sink.
func sinkGroup(name string, values map[string]string) string {
	if group := values["consumer.override.group.id"]; group != "" {
		return group
	}
	return "connect-" + name
}
