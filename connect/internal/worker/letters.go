package worker

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/client"
	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

const (
	// letterHeadroom is how much larger than its record a dead letter may be.
	letterHeadroom = 64 << 10
	// defaultMaxMessage is Kafka's default of max.message.bytes.
	defaultMaxMessage = 1<<20 + 12
	// largestLetter leaves room for the rest of a produce request, and of a fetch response.
	largestLetter = client.MaxRequest - 64<<10
)

// errorPolicy returns what a task does with records that fail, and creates the topic for its dead letters.
func (w *Worker) errorPolicy(ctx context.Context, values map[string]string, about plugin.Task) (task.Policy, error) {
	most := int64(50)
	if v := values["errors.tolerance.percent"]; v != "" {
		most = parseNumber(v)
	}
	c, _ := w.known.connector(about.Connector)
	p := task.Policy{
		Connector: about.Connector, Task: about.Number, Tolerate: values["errors.tolerance"] == "all", Most: int(most),
		Letters: strings.TrimSpace(values["errors.deadletterqueue.topic.name"]),
		Headers: isTrue(values["errors.deadletterqueue.context.headers.enable"]),
		Log:     isTrue(values["errors.log.enable"]), Content: isTrue(values["errors.log.include.messages"]),
		Logger: about.Log, Redactor: w.redactor(c.Config), Counts: &w.tallies.of(piece{about.Connector, about.Number}).Counts,
	}
	if p.Letters == "" {
		return p, nil
	}
	cl, done, err := w.admin(ctx, values)
	if err != nil {
		return p, err
	}
	defer done()
	largest, limited := w.settings.client(client.Producer, values).MaxRecord()
	if w.kindOf(values) == "sink" && !limited {
		topics, err := existingTopics(ctx, cl, values)
		if err != nil {
			return p, err
		}
		largest = max(largest, maxMessage(ctx, cl, slices.Collect(maps.Keys(topics))...))
	}
	replicas := int64(3)
	if v := values["errors.deadletterqueue.topic.replication.factor"]; v != "" {
		replicas = parseNumber(v)
	}
	wanted := min(largest+letterHeadroom, largestLetter)
	limit, err := w.createWithLimit(ctx, cl, kafka.Topic{Name: p.Letters, Partitions: 1, Replicas: int16(replicas)}, wanted)
	if !limited { // an operator who raised the topic's limit wants whole letters
		wanted = largestLetter
	}
	p.MaxLetter = int(max(min(wanted, limit), 512))
	return p, err
}

func isTrue(value string) bool { return strings.EqualFold(strings.TrimSpace(value), "true") }

// createWithLimit creates a topic for records of a size, and returns the size that the topic really accepts.
func (w *Worker) createWithLimit(ctx context.Context, cl *kgo.Client, t kafka.Topic, size int32) (int32, error) {
	t.Configs = map[string]*string{"max.message.bytes": new(strconv.Itoa(int(size)))}
	created, err := w.create(ctx, cl, t)
	if created {
		return size, nil
	}
	if errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.InvalidConfig) { // hosted clusters limit the setting
		t.Configs = nil
		_, err = w.create(ctx, cl, t)
	}
	if err != nil {
		return 0, err
	}
	return maxMessage(ctx, cl, t.Name), nil
}

// maxMessage returns the largest max.message.bytes of topics. It is Kafka's default if none tells, since the worker needs no right to ask.
func maxMessage(ctx context.Context, cl *kgo.Client, topics ...string) int32 {
	largest := int64(0)
	configs, _ := kadm.NewClient(cl).DescribeTopicConfigs(ctx, topics...)
	for _, topic := range configs {
		for _, c := range topic.Configs {
			if c.Key == "max.message.bytes" {
				largest = max(largest, parseNumber(c.MaybeValue()))
			}
		}
	}
	if largest == 0 {
		return defaultMaxMessage
	}
	return int32(min(largest, largestLetter))
}
