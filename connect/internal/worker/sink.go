package worker

import (
	"context"
	"log/slog"
	"regexp"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/deadletter"
)

func (w *Worker) runSink(ctx context.Context, connector *plugin.Connector, values map[string]string, path task.Path, about plugin.Task, started func()) error {
	cluster, err := w.settings.cluster("consumer", values, w.Machine.ReadFile)
	if err != nil {
		return err
	}
	if err := w.prepareLetters(ctx, values); err != nil {
		return err
	}
	cluster.Logger = about.Log
	topics, regex := config.SplitList(values["topics"]), values["topics.regex"]
	if regex != "" {
		topics = []string{"^(?:" + regex + ")$"}
	}
	s := &task.Sink{
		Path: path, Policy: w.policy(values, about), Cluster: cluster, ID: w.producer(about.Connector, about.Number), Timeout: sourceTimeout,
		Group: sinkGroup(about.Connector, values), Topics: topics, Regex: regex != "",
		Options: []kgo.Opt{ // partitions of a lost worker move as soon as its tasks
			kgo.SessionTimeout(w.settings.duration("session.timeout.ms")), kgo.HeartbeatInterval(w.settings.duration("heartbeat.interval.ms")), w.largest(values),
		},
		Most: sinkBatch(values), Open: func(ctx context.Context) (plugin.Sink, error) { return connector.Sink(ctx, about) },
	}
	s.Logs = sinkLogs{w, about.Connector}
	for _, topic := range topics {
		if regex == "" {
			w.use(topic, about)
		}
	}
	if s.Letters != "" {
		w.takeBack(ctx, s)
	}
	return s.Run(ctx, started)
}

// takeBack lets a sink read what is replayed of its dead letters. It does without where it has no right to the
// topic: then its letters name no group, and whoever replays them is asked for another way.
func (w *Worker) takeBack(ctx context.Context, s *task.Sink) {
	topic := deadletter.RetryTopic(s.Group)
	if err := w.create(ctx, w.adm, topic, 1, -1, nil); err != nil {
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

// sinkBatch is how many records a sink gets at once.
func sinkBatch(values map[string]string) int {
	if n := parseNumber(values["consumer.override.max.poll.records"]); n > 0 {
		return int(n)
	}
	return 5000
}
