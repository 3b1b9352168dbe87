// Package backupstate publishes the status of a cluster's backups in a compacted topic of that cluster, for the console. A backup
// does not depend on it.
package backupstate

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
)

// Topic has one record for each backup, whose key is its location.
const Topic = "__backup.status"

// Status is what a backup reports after each point, and at least every ReportInterval.
type Status struct {
	Location   string    `json:"location"` // its directory or URL
	Runner     string    `json:"runner"`   // the host and process id; empty after it has stopped
	Updated    time.Time `json:"updated"`
	IntervalMs int64     `json:"interval_ms"` // between points; 0 if it takes one point and exits

	Points     int       `json:"points"`
	FirstPoint time.Time `json:"first_point,omitzero"`
	LastPoint  time.Time `json:"last_point,omitzero"`
	Consistent bool      `json:"consistent"` // the last point has each transaction whole or not at all
	Bytes      int64     `json:"bytes"`      // in the store

	Error          string `json:"error,omitempty"`           // why there is no newer point; it is retried
	MissingOffsets int64  `json:"missing_offsets,omitempty"` // that the cluster has deleted before they were copied
}

// ReportInterval is the longest time between two reports of a running backup.
const ReportInterval = 15 * time.Second

// Running reports whether a process is writing the backup.
func (s Status) Running(now time.Time) bool {
	return s.Runner != "" && now.Sub(s.Updated) < 3*ReportInterval
}

// Publish writes a status, and creates the topic if it is missing. cl must not be idempotent, or the call could not be canceled.
func Publish(ctx context.Context, cl *kgo.Client, s Status) error {
	replicas, err := kafka.MaxReplicas(ctx, cl, 3)
	if err != nil {
		return err
	}
	_, err = kafka.EnsureTopic(ctx, cl, kafka.Topic{Name: Topic, Partitions: 1, Replicas: replicas, Configs: map[string]*string{
		"cleanup.policy": new("compact,delete"), "segment.ms": new("3600000"), "retention.ms": new("2592000000"), // a retired backup fades out
	}})
	if err != nil {
		return err
	}
	value, _ := json.Marshal(s) // it has only strings, numbers and times
	return kafka.Produce(ctx, cl, &kgo.Record{Topic: Topic, Key: []byte(s.Location), Value: value})
}

// Read returns the last status of each backup of a cluster, sorted by location.
func Read(ctx context.Context, c kafka.Cluster, cl *kgo.Client) ([]Status, error) {
	switch found, err := kafka.DescribeTopics(ctx, cl, []string{Topic}); {
	case err != nil:
		return nil, err
	case len(found) == 1 && found[0].ErrorCode == kerr.TopicAuthorizationFailed.Code:
		return nil, fmt.Errorf("topic %s: %w", Topic, kerr.TopicAuthorizationFailed)
	case len(found) != 1 || !kafka.Exists(&found[0]):
		return []Status{}, nil
	}
	latest := map[string]Status{}
	table, err := kafka.OpenTable(ctx, c, Topic, func(r *kgo.Record) {
		var s Status
		if delete(latest, string(r.Key)); json.Unmarshal(r.Value, &s) == nil {
			latest[string(r.Key)] = s
		}
	})
	if err != nil {
		return nil, err
	}
	table.Close()
	return append([]Status{}, slices.SortedFunc(maps.Values(latest), func(a, b Status) int { return strings.Compare(a.Location, b.Location) })...), nil
}
