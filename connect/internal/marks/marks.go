// Package marks reads and writes the records of package marktopic for a connector, whose errors name their remedy.
package marks

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/schema/marktopic"
)

// Reader holds the current marks and origins.
type Reader struct{ marktopic.Reader }

// Refresh is [marktopic.Reader.Refresh].
func (r *Reader) Refresh(ctx context.Context, cl *kgo.Client) error {
	return explain(r.Reader.Refresh(ctx, cl), "Read")
}

// Write appends records to the topic, which it creates if necessary. cl has no transactional id.
func Write(ctx context.Context, cl *kgo.Client, records ...*kgo.Record) error {
	replicas, err := kafka.MaxReplicas(ctx, cl, 3)
	if err == nil {
		_, err = kafka.EnsureTopic(ctx, cl, kafka.Topic{
			Name: marktopic.Topic, Partitions: 1, Replicas: replicas, Configs: map[string]*string{"cleanup.policy": new("compact")},
		})
	}
	if err == nil {
		err = kafka.Produce(ctx, cl, records...)
	}
	return explain(err, "Create, Read and Write")
}

// Denied reports whether an error is due to a missing ACL on a topic.
func Denied(err error) bool { return errors.Is(err, kerr.TopicAuthorizationFailed) }

// ErrMissing says that the topic does not exist, and that the worker must not create it.
var ErrMissing = errors.New("topic " + marktopic.Topic + " does not exist")

// Refused reports whether an error says that the connector may not use or create the topic.
func Refused(err error) bool {
	return Denied(err) || errors.Is(err, ErrMissing) || errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.ClusterAuthorizationFailed)
}

func explain(err error, operations string) error {
	switch {
	case Denied(err):
		return &plugin.TaskError{
			Code: "marks_denied", Cause: fmt.Errorf("topic %s: %w", marktopic.Topic, err), Repair: plugin.Grant,
			Remedy: "grant the connector's user " + operations + " on it",
		}
	case err != nil:
		return fmt.Errorf("topic %s: %w", marktopic.Topic, err)
	}
	return nil
}
