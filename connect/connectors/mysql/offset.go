package mysql

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/binlog"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/history"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/snapshot"
	"github.com/weirstream/weir/connect/plugin"
)

// state is the decoded form of a connector's offset.
type state struct {
	position binlog.Position
	counts   debezium.Transaction // of the transaction whose BEGIN was emitted
	progress *snapshot.Progress   // nil unless a snapshot is unfinished
	queue    debezium.Queue
	deferred map[string]bool  // see cascadeState
	history  *history.History // nil until it has been loaded
}

func partition(c plugin.Config) map[string]any {
	return map[string]any{"server": c.String("topic.prefix")}
}

func (s *state) offset() map[string]any {
	offset := s.position.Offset()
	s.counts.AddTo(offset)
	s.queue.AddTo(offset)
	if len(s.deferred) > 0 {
		offset["cascading"] = debezium.EncodeStrings(slices.Sorted(maps.Keys(s.deferred)))
	}
	if s.progress != nil {
		s.progress.AddTo(offset)
	}
	if s.history != nil {
		s.history.AddTo(offset)
	}
	return offset
}

// parseOffset decodes an offset written by Weir, Debezium or a user.
func parseOffset(offset map[string]any) (s state, err error) {
	s = state{counts: debezium.ParseTransaction(offset), queue: debezium.ParseQueue(offset), deferred: map[string]bool{}}
	for _, name := range debezium.DecodeStrings(offset["cascading"]) {
		s.deferred[name] = true
	}
	if s.position, err = binlog.ParseOffset(offset); err != nil {
		return s, err
	}
	if s.history, err = history.Parse(offset); err != nil {
		return s, err
	}
	s.progress, err = snapshot.ParseProgress(offset)
	return s, err
}

// checkOffset rejects an offset that a task cannot resume from.
func checkOffset(c plugin.Config, p plugin.Position) error {
	if debezium.IsLargeField(p.Partition) {
		return nil
	}
	if len(p.Partition) != 1 || p.Partition["server"] != c.String("topic.prefix") {
		return fmt.Errorf(`the source partition of this connector must be {"server":%q}`, c.String("topic.prefix"))
	}
	_, err := parseOffset(p.Offset)
	return err
}
