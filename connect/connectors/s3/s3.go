// Package s3 writes topics to an S3 bucket as JSON lines, Parquet or raw bytes, with the configuration and the object names
// of Confluent's S3 sink. Each record is written to exactly one object.
//
// The weir binary includes the sink. A program that runs its own worker adds [Sink] to its plugins.
package s3

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/connectors/s3/internal/bucket"
	"github.com/weirstream/weir/connect/plugin"
)

// checkTimeout bounds the validation of a configuration.
const checkTimeout = 15 * time.Second

// Sink writes topics to a bucket.
func Sink() plugin.Connector {
	return plugin.Connector{
		Class:      "io.confluent.connect.s3.S3SinkConnector",
		Aliases:    []string{"s3", "weir.S3Sink"},
		Doc:        "Writes records to an S3 bucket as JSON lines, Parquet or bytes, each to exactly one object.",
		Keys:       keys(),
		Conditions: conditionTypes(),
		Check:      check,
		Sink:       open,
		Tasks: func(_ context.Context, c plugin.Config, maxTasks int) ([]map[string]string, error) {
			return slices.Repeat([]map[string]string{c.All()}, maxTasks), nil
		},
	}
}

func open(ctx context.Context, t plugin.Task) (plugin.Sink, error) {
	b, err := bucket.Open(ctx, t.Config)
	if err != nil {
		return nil, err
	}
	s, err := newSink(t, b, time.Now)
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	if err := s.loadEncoding(ctx, t.Conditions); err != nil { // before the probe, which would make a new connector look old
		return nil, errors.Join(err, b.Close())
	}
	if err := b.Probe(ctx, s.ledgerDir+"probe"); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return s, nil
}

func check(ctx context.Context, c plugin.Config) []plugin.Problem {
	s, err := newSettings(c)
	if err != nil {
		return []plugin.Problem{{Text: err.Error()}}
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	b, err := bucket.Open(ctx, c)
	if err == nil {
		err = errors.Join(b.Check(ctx), b.Close())
	}
	if err != nil {
		return []plugin.Problem{{Key: "s3.bucket.name", Text: err.Error()}}
	}
	var warnings []plugin.Problem
	if !s.followsRetention && s.deadline(time.Now()).IsZero() {
		warnings = append(warnings, plugin.Problem{
			Key: scheduleKey, Warning: true,
			Text: "it is off, so the last records of a partition are not written until more arrive",
		})
	}
	if !c.Flag("enable.conditional.writes") {
		warnings = append(warnings, plugin.Problem{
			Key: "enable.conditional.writes", Warning: true,
			Text: "without them, a stalled task that has lost its partitions can repeat records or replace an object",
		})
	}
	return warnings
}
