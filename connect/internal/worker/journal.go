package worker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/connect/internal/journal"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

// maxClockSkew is how far the clock of a broker may be ahead of a worker's before retention deletes the entries of a journal early.
const maxClockSkew = time.Hour

// journalLog implements [journal.Log] in the cluster that a source produces to.
type journalLog struct {
	*tableTopics

	cluster kafka.Cluster
	topic   string
	warning string // see [sourceOffsets]
}

// start starts a source that has a journal, and closes it if that fails.
func (l journalLog) start(ctx context.Context, source plugin.Source, info plugin.Task) (plugin.Source, error) {
	if s, ok := source.(sourcestate.Journaler); ok {
		l.topic = journal.TopicName(l.worker.settings.Get("group.id"), info.Connector)
		if err := s.Start(ctx, &journal.Journal{Topic: l.topic, Log: l, Position: info.Position}); err != nil {
			return nil, errors.Join(err, source.Close())
		}
	}
	return source, nil
}

// Prepare implements [journal.Log].
func (l journalLog) Prepare(ctx context.Context, retention time.Duration, mayCreate bool) (s journal.State, err error) {
	if l.warning != "" { // the journal would seem empty at each start
		return s, errors.New("the source cannot run without its offsets; grant Create, Read and Write on their topic. " + l.warning)
	}
	settings := []string{"cleanup.policy=delete", "retention.bytes=-1", fmt.Sprint("retention.ms=", retention.Milliseconds()+maxClockSkew.Milliseconds())}
	if err := l.checkACLs(ctx); err != nil {
		return s, err
	}
	isNew := false
	if mayCreate = mayCreate && l.worker.settings.flag(createInternalTopics); mayCreate {
		if isNew, err = l.create(ctx, settings); err != nil {
			return s, err
		}
	}
	facts, err := l.describeCreated(ctx, l.topic, isNew)
	if err == nil && isNew {
		err = l.checkACLs(ctx)
	}
	if err == nil && mayCreate && len(facts.ends) == 1 {
		facts, err = l.addPartition(ctx)
	}
	for _, setting := range settings {
		if err == nil && facts.exists() && !isNew {
			err = l.worker.alterTopic(ctx, l.values, l.topic, "must keep the connector's state for "+retention.String(), setting)
		}
	}
	return journal.State{Lineage: facts.lineage, Ends: facts.ends}, err
}

// checkACLs fails if the producer's user may not use the topic. Without Read it would run until its first restart. Of a topic that does not
// exist, the brokers tell only whether the user may describe it.
func (l journalLog) checkACLs(ctx context.Context) error {
	cl, err := l.client()
	if err != nil {
		return err
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.IncludeTopicAuthorizedOperations = []kmsg.MetadataRequestTopic{{Topic: &l.topic}}, true
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return fmt.Errorf("topic %s: %w", l.topic, err)
	}
	const needed = 1<<kmsg.ACLOperationRead | 1<<kmsg.ACLOperationWrite
	for _, t := range resp.Topics {
		isListed := t.ErrorCode == 0 && t.AuthorizedOperations > 0
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code || isListed && t.AuthorizedOperations&needed != needed {
			return fmt.Errorf("topic %s holds the connector's state: %w; grant the connector's user Read and Write on it", l.topic, kerr.TopicAuthorizationFailed)
		}
	}
	return nil
}

// addPartition completes a topic that was deleted under a running task, whose producer then had the broker create it.
func (l journalLog) addPartition(ctx context.Context) (f topicFacts, _ error) {
	cl, done, err := l.worker.admin(ctx, l.values)
	if err != nil {
		return f, err
	}
	defer done()
	if _, err := kafka.Check(kadm.NewClient(cl).UpdatePartitions(ctx, journal.Partitions, l.topic)); err != nil {
		return f, fmt.Errorf("topic %s lacks a partition: %w; grant the worker Alter on it, or run: weir topic delete %[1]s", l.topic, err)
	}
	const maxAttempts = 40 // brokers learn of it one by one
	err = env.Backoff{Min: 10 * time.Millisecond, Max: time.Second}.Retry(ctx, env.RealClock(), func(attempt int) (again bool, err error) {
		f, err = l.describe(ctx, l.topic)
		return err == nil && len(f.ends) < journal.Partitions && attempt < maxAttempts, err
	})
	return f, err
}

func (l journalLog) create(ctx context.Context, settings []string) (created bool, err error) {
	t := l.worker.settings.storageTopic("offset") // for its replicas
	t.Name, t.Partitions = l.topic, journal.Partitions
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		t.Configs[key] = &value
	}
	t.Configs["message.timestamp.type"] = new("CreateTime") // Read compares it with a worker's clock
	cl, done, err := l.worker.admin(ctx, l.values)
	if err != nil {
		return false, err
	}
	defer done()
	return l.worker.create(ctx, cl, t)
}

// Read implements [journal.Log].
func (l journalLog) Read(ctx context.Context, partition int32, from, to int64, since time.Time, visit func(*kgo.Record)) error {
	cl, err := l.client()
	if err != nil {
		return err
	}
	recent, err := kafka.Check(kadm.NewClient(cl).ListOffsetsAfterMilli(ctx, max(since.UnixMilli(), 0), l.topic))
	if err == nil {
		err = kafka.ReadPartition(ctx, l.cluster, l.topic, partition, max(from, recent[l.topic][partition].Offset), to, visit)
	}
	if err != nil {
		return fmt.Errorf("read the connector's state from topic %s: %w", l.topic, err)
	}
	return nil
}
