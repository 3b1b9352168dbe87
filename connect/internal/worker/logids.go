package worker

import (
	"context"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/plugin"
)

// sinkLogs is the task.LogStore of a sink that stores offsets in its target, but not the log ids. It stores the ids in
// the source offsets topic, where sinks have no offsets of their own.
type sinkLogs struct {
	w         *Worker
	connector string
}

func sinkPartition(p plugin.Place) map[string]any {
	return map[string]any{"kafka_topic": p.Topic, "kafka_partition": int64(p.Partition)}
}

// Logs implements task.LogStore.
func (s sinkLogs) Logs(ctx context.Context, partitions []plugin.Place) (map[plugin.Place]string, error) {
	if err := s.w.state.offsetTable.Refresh(ctx); err != nil {
		return nil, err
	}
	logs := map[plugin.Place]string{}
	s.w.state.withLock(func(_ *state.Configs, o *state.Offsets, _ *state.Statuses) {
		for _, p := range partitions {
			if log, ok := o.At(s.connector, sinkPartition(p))["log"].(string); ok {
				logs[p] = log
			}
		}
	})
	return logs, nil
}

// SetLogs implements task.LogStore.
func (s sinkLogs) SetLogs(ctx context.Context, logs map[plugin.Place]string) error {
	positions := make([]plugin.Position, 0, len(logs))
	for p, log := range logs {
		positions = append(positions, plugin.Position{Partition: sinkPartition(p), Offset: map[string]any{"log": log}})
	}
	return s.w.ownOffsets().write(ctx, s.connector, positions)
}

// remove deletes the log ids of the partitions whose offsets a user has altered, or all of them if moved is nil.
func (s sinkLogs) remove(ctx context.Context, moved map[plugin.Place]int64) error {
	if err := s.w.state.offsetTable.Refresh(ctx); err != nil {
		return err
	}
	var positions []plugin.Position
	s.w.state.withLock(func(_ *state.Configs, o *state.Offsets, _ *state.Statuses) {
		for _, p := range o.Positions(s.connector) {
			topic, isSink := p.Partition["kafka_topic"].(string)
			partition, _ := asInt64(p.Partition["kafka_partition"])
			if _, set := moved[plugin.Place{Topic: topic, Partition: int32(partition)}]; isSink && (set || moved == nil) {
				positions = append(positions, plugin.Position{Partition: p.Partition})
			}
		}
	})
	return s.w.ownOffsets().write(ctx, s.connector, positions)
}
