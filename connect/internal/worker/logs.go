package worker

import (
	"context"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/plugin"
)

// sinkLogs is the task.LogStore of a sink whose target keeps offsets but not the ids of their logs. It has them in
// the topic of source offsets, which a sink does not use otherwise.
type sinkLogs struct {
	w         *Worker
	connector string
}

func sinkPartition(p plugin.Place) map[string]any {
	return map[string]any{"kafka_topic": p.Topic, "kafka_partition": int64(p.Partition)}
}

// Logs implements task.LogStore.
func (s sinkLogs) Logs(ctx context.Context, places []plugin.Place) (map[plugin.Place]string, error) {
	if err := s.w.known.offsetTable.Refresh(ctx); err != nil {
		return nil, err
	}
	logs := map[plugin.Place]string{}
	s.w.known.with(func(_ *state.Configs, o *state.Offsets, _ *state.Statuses) {
		for _, p := range places {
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

// forget forgets the logs of offsets that a user has set, or of all for a nil map.
func (s sinkLogs) forget(ctx context.Context, moved map[plugin.Place]int64) error {
	if err := s.w.known.offsetTable.Refresh(ctx); err != nil {
		return err
	}
	var positions []plugin.Position
	s.w.known.with(func(_ *state.Configs, o *state.Offsets, _ *state.Statuses) {
		for _, p := range o.Positions(s.connector) {
			topic, isSink := p.Partition["kafka_topic"].(string)
			partition, _ := wholeNumber(p.Partition["kafka_partition"])
			if _, set := moved[plugin.Place{Topic: topic, Partition: int32(partition)}]; isSink && (set || moved == nil) {
				positions = append(positions, plugin.Position{Partition: p.Partition})
			}
		}
	})
	return s.w.ownOffsets().write(ctx, s.connector, positions)
}
