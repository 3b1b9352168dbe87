package worker

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/connect/internal/client"
	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/stall"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
)

func (w *Worker) runSink(ctx context.Context, connector *plugin.Connector, values map[string]string, pipeline task.Pipeline, info plugin.Task, started func()) error {
	cluster, err := w.settings.cluster("consumer", values, w.Host.ReadFile)
	if err != nil {
		return err
	}
	policy, err := w.errorPolicy(ctx, values, info)
	if err != nil {
		return err
	}
	opts, err := w.producerOptions(values, &policy)
	if err != nil { // not fatal for a sink
		info.Log.Warn("dead letters are sent with the default compression", slog.Any("error", err))
	}
	cluster.Logger = info.Log
	topics, regex := config.SplitList(values["topics"]), values["topics.regex"]
	if regex != "" {
		topics = []string{"^(?:" + regex + ")$"}
	}
	s := &task.Sink{
		Pipeline: pipeline, Policy: policy, Cluster: cluster, ID: w.transactionalID(info.Connector, info.Number), Timeout: sourceTimeout,
		Group: sinkGroup(info.Connector, values), Topics: topics, Regex: regex != "", Tracer: w.Tracer,
		Subscription: stall.SubscriptionOf(values),
		Options:      append(opts, w.consumerOptions(values)...), MaxPollRecords: w.settings.client(client.Consumer, values).MaxPollRecords(),
	}
	s.DLQOptions = opts
	store := sinkState{w, info.Connector, s.Group, cluster}
	s.Open = func(ctx context.Context) (plugin.Sink, error) { return store.open(ctx, connector, info) }
	s.NewPipeline = func() (task.Pipeline, error) { return w.pipeline(values, info.Log) }
	s.Logs, s.State = sinkLogs{w, info.Connector}, store
	s.WrittenEpochs, s.PlainEpochs = sinkEpochs{w, info.Connector, writtenEpochKey}, sinkEpochs{w, info.Connector, plainEpochKey}
	own, err := w.adm.BrokerMetadata(ctx)
	if err != nil {
		return fmt.Errorf("describe the worker's cluster: %w", err)
	}
	s.StateCluster = own.Cluster
	s.Number, s.Tasks, s.Sweeps = info.Number, 1, w.sweeps(values)
	s.ReportSwept = w.swept(ctx, workItem{info.Connector, info.Number})
	if connector.Tasks != nil {
		s.Tasks, _ = strconv.Atoi(strings.TrimSpace(values["tasks.max"])) // it has been validated, or is not set
	}
	s.OnlyCompacts = func(ctx context.Context, topic string) bool {
		policies, _ := w.cleanupPolicies(ctx, values, []string{topic}) // if it is unknown, records may be missing
		return policies[topic] == "compact"
	}
	for _, topic := range topics {
		if regex == "" {
			w.trackTopic(topic, info)
		}
	}
	if s.DLQTopic != "" {
		if s.DLQCluster, err = w.deadLetterCluster(values); err != nil {
			return err
		}
		w.subscribeRetryTopic(ctx, s, values)
	}
	if err := w.setStart(ctx, s, values); err != nil {
		return err
	}
	return s.Run(ctx, started)
}

// subscribeRetryTopic subscribes a sink to the topic through which its dead letters are replayed. If that topic cannot be
// created or read, as without the ACLs, the sink runs without it. Its dead letters then name no group, and a replay must
// specify another destination.
func (w *Worker) subscribeRetryTopic(ctx context.Context, s *task.Sink, values map[string]string) {
	topic := dlqheaders.RetryTopic(s.Group)
	cl, done, err := w.admin(ctx, values)
	if err == nil {
		defer done()
		size := max(int32(s.MaxDeadLetterBytes), kafka.DefaultTopicLimit)
		_, err = w.createWithLimit(ctx, cl, kafka.Topic{Name: topic, Partitions: 1, Replicas: -1}, size)
	}
	if err == nil && w.settings.client(client.Consumer, values).HasIdentity("") && isReadDenied(ctx, s.Cluster, topic) {
		err = fmt.Errorf("the consumer needs the ACL Read on topic %s: %w", topic, kerr.TopicAuthorizationFailed)
	}
	if ctx.Err() != nil {
		return // the task is stopping
	}
	if err != nil {
		w.log.Warn("cannot set up the retry topic; dead letters cannot be replayed to this sink",
			slog.String("group", s.Group), slog.Any("error", err))
		return
	}
	s.RetryGroup = s.Group
	if s.Regex {
		topic = "^" + regexp.QuoteMeta(topic) + "$"
	}
	s.Topics = append(s.Topics, topic)
}

// isReadDenied reports whether the brokers say that the user may not read a topic.
func isReadDenied(ctx context.Context, cluster kafka.Cluster, topic string) bool {
	cl, err := cluster.Client(ctx)
	if err != nil {
		return false
	}
	defer cl.Close()
	req, t := kmsg.NewPtrMetadataRequest(), kmsg.NewMetadataRequestTopic()
	t.Topic = &topic
	req.Topics, req.IncludeTopicAuthorizedOperations = append(req.Topics, t), true
	resp, err := req.RequestWith(ctx, cl)
	if err != nil || len(resp.Topics) != 1 {
		return false
	}
	found := &resp.Topics[0] // its operations are negative if they are unknown
	return found.ErrorCode == kerr.TopicAuthorizationFailed.Code ||
		found.ErrorCode == 0 && found.AuthorizedOperations > 0 && found.AuthorizedOperations&(1<<kmsg.ACLOperationRead) == 0
}

// sinkGroup returns the consumer group of a sink.
func sinkGroup(name string, values map[string]string) string {
	if group := values["consumer.override.group.id"]; group != "" {
		return group
	}
	return "connect-" + name
}
