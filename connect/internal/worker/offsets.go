package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/condition"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
)

// Offsets returns a connector's offsets: source offsets for a source, consumer group offsets for a sink.
func (w *Worker) Offsets(ctx context.Context, name string) ([]plugin.Position, error) {
	c, exists := w.state.connector(name)
	if !exists {
		return nil, notFound(name)
	}
	if w.kindOf(c.Config) != "sink" {
		stores, err := w.openOffsets(ctx, c.Config)
		if err != nil {
			return nil, err
		}
		defer stores.close()
		all, err := stores.positions(ctx, name)
		return slices.DeleteFunc(all, func(p plugin.Position) bool { return p.Partition[sourcestate.Key] != nil }), err
	}
	var committed kadm.OffsetResponses
	err := w.withGroup(ctx, name, c.Config, func(cl *kgo.Client, group string) (err error) {
		committed, err = kadm.NewClient(cl).FetchOffsets(ctx, group)
		return err
	})
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("offsets of %s: %w", name, err)
	}
	positions := []plugin.Position{}
	for _, o := range committed.Sorted() {
		positions = append(positions, plugin.Position{
			Partition: sinkPartition(plugin.Place{Topic: o.Topic, Partition: o.Partition}),
			Offset:    map[string]any{"kafka_offset": o.At},
		})
	}
	return positions, nil
}

// requireStopped returns a connector, or an error unless its target state is STOPPED.
func (w *Worker) requireStopped(name string) (state.Connector, error) {
	c, exists := w.state.connector(name)
	if !exists {
		return c, notFound(name)
	}
	if c.Target != state.Stopped {
		return c, invalid("Connectors must be in the STOPPED state before their offsets can be modified. This can be done for the specified connector by issuing a 'PUT' request to the '/connectors/%s/stop' endpoint", name)
	}
	return c, nil
}

// AlterOffsets sets offsets of a stopped connector. A nil offset resets its partition.
func (w *Worker) AlterOffsets(ctx context.Context, name string, to []plugin.Position) (message string, err error) {
	c, err := w.requireStopped(name)
	if err != nil {
		return "", err
	}
	if err := w.alterOffsets(ctx, name, c.Config, to); err != nil {
		return "", err
	}
	return "The offsets for this connector have been altered successfully", nil
}

// ResetOffsets deletes all offsets of a stopped connector, so that it starts from scratch.
func (w *Worker) ResetOffsets(ctx context.Context, name string) (message string, err error) {
	c, err := w.requireStopped(name)
	if err != nil {
		return "", err
	}
	if err := w.deleteOffsets(ctx, name, c.Config); err != nil {
		return "", err
	}
	return "The offsets for this connector have been reset successfully", nil
}

func (w *Worker) alterOffsets(ctx context.Context, name string, config map[string]string, to []plugin.Position) error {
	if w.kindOf(config) == "sink" {
		if err := w.markUserOffsets(ctx, name, config); err != nil {
			return err
		}
		return w.alterSinkOffsets(ctx, name, config, to)
	}
	if err := w.checkOffsets(name, config, to); err != nil {
		return err
	}
	if err := w.setBegan(ctx, name, ""); err != nil {
		return err
	}
	return w.alterSourceOffsets(ctx, name, config, to)
}

// checkOffsets lets the connector validate that its tasks could resume from the given offsets.
func (w *Worker) checkOffsets(name string, config map[string]string, to []plugin.Position) error {
	connector := w.Catalog.Connector(config["connector.class"])
	if connector == nil || connector.CheckOffset == nil {
		return nil
	}
	values, err := w.resolve(name, config)
	if err != nil {
		return err
	}
	for _, p := range to {
		if p.Offset == nil { // a reset is always valid
			continue
		}
		if err := connector.CheckOffset(plugin.NewConfig(connector.Keys, values), p); err != nil {
			return invalid("%v", err)
		}
	}
	return nil
}

// setInitialOffsets sets the offsets of a new connector. It first deletes any offsets left by an earlier connector with
// the same name.
func (w *Worker) setInitialOffsets(ctx context.Context, name string, config map[string]string, at []plugin.Position) error {
	if err := w.deleteOffsets(ctx, name, config); err != nil {
		return err
	}
	return w.alterOffsets(ctx, name, config, at)
}

// deleteOffsets also clears the conditions, since the connector copies everything again.
func (w *Worker) deleteOffsets(ctx context.Context, name string, config map[string]string) error {
	if err := w.deleteStoredOffsets(ctx, name, config); err != nil {
		return err
	}
	_, err := w.clearConditions(ctx, name, func(condition.Condition) bool { return true })
	return err
}

func (w *Worker) deleteStoredOffsets(ctx context.Context, name string, config map[string]string) error {
	if w.kindOf(config) == "sink" {
		if err := w.alterTargetOffsets(ctx, name, config, nil); err != nil {
			return err
		}
		err := w.changeGroup(ctx, name, config, func(adm *kadm.Client, group string) error { return resetGroup(ctx, adm, group) })
		if errors.Is(err, kerr.GroupIDNotFound) {
			return nil
		}
		return conflictIfActive(err)
	}
	stores, err := w.openOffsets(ctx, config)
	if err != nil {
		return err
	}
	defer stores.close()
	all, err := stores.positions(ctx, name)
	if err != nil {
		return err
	}
	for i := range all {
		all[i].Offset = nil
	}
	return w.alterSourceOffsets(ctx, name, config, all)
}

// resetGroup deletes the offsets of a sink's group, except that of its retry topic. Otherwise the dead letters that were replayed
// long ago would be written again, in no order with the newer records of their keys.
func resetGroup(ctx context.Context, adm *kadm.Client, group string) error {
	committed, err := adm.FetchOffsets(ctx, group)
	if err != nil {
		return err
	}
	partitions, retry := committed.Partitions(), dlqheaders.RetryTopic(group)
	if partitions[retry] == nil {
		_, err = adm.DeleteGroup(ctx, group)
	} else if delete(partitions, retry); len(partitions) > 0 {
		err = kafka.DeleteOffsets(ctx, adm, group, partitions)
	}
	return err
}

func conflictIfActive(err error) error {
	if errors.Is(err, kerr.NonEmptyGroup) || errors.Is(err, kerr.GroupSubscribedToTopic) || errors.Is(err, kerr.UnknownMemberID) {
		return conflict("a task of the connector is still running; retry in a moment")
	}
	return err
}

// alterSourceOffsets writes the offsets of a source. It fences the task producers first, so that a task that is still
// running cannot overwrite them.
func (w *Worker) alterSourceOffsets(ctx context.Context, name string, config map[string]string, to []plugin.Position) error {
	if len(to) == 0 {
		return nil
	}
	c, _ := w.state.connector(name)
	if err := w.fence(ctx, name, config, max(len(c.Tasks), c.FencingTaskCount, 1)); err != nil {
		return err
	}
	stores, err := w.openOffsets(ctx, config)
	if err != nil {
		return err
	}
	defer stores.close()
	for _, store := range stores.all {
		if err := store.write(ctx, name, to); err != nil {
			return err
		}
	}
	return nil
}

func (w *Worker) alterSinkOffsets(ctx context.Context, name string, config map[string]string, to []plugin.Position) error {
	offsets, reset := kadm.Offsets{}, kadm.TopicsSet{}
	next := map[plugin.Place]int64{}
	for _, p := range to {
		topic, _ := p.Partition["kafka_topic"].(string)
		partition, ok := asInt64(p.Partition["kafka_partition"])
		if topic == "" || !ok {
			return invalid("The partition for a sink connector offset must contain the keys 'kafka_topic' and 'kafka_partition'")
		}
		tp := plugin.Place{Topic: topic, Partition: int32(partition)}
		if p.Offset == nil {
			reset.Add(topic, int32(partition))
			next[tp] = -1
			continue
		}
		at, ok := asInt64(p.Offset["kafka_offset"])
		if !ok {
			return invalid("The offset for a sink connector must contain the key 'kafka_offset' with an integer value")
		}
		offsets.Add(kadm.Offset{Topic: topic, Partition: int32(partition), At: at, LeaderEpoch: -1})
		next[tp] = at
	}
	if err := w.alterTargetOffsets(ctx, name, config, next); err != nil {
		return err
	}
	return w.changeGroup(ctx, name, config, func(adm *kadm.Client, group string) error {
		if len(offsets) > 0 {
			if err := adm.CommitAllOffsets(ctx, group, offsets); err != nil {
				return conflictIfActive(err)
			}
		}
		if len(reset) > 0 {
			return conflictIfActive(kafka.DeleteOffsets(ctx, adm, group, reset))
		}
		return nil
	})
}

func asInt64(v any) (int64, bool) {
	switch x := v.(type) {
	case int64:
		return x, true
	case string:
		n := parseNumber(x)
		return n, n != 0 || slices.Contains([]string{"0"}, x)
	}
	return 0, false
}

// alterTargetOffsets sets the offsets that a sink stores in its target system. A nil map deletes them all.
func (w *Worker) alterTargetOffsets(ctx context.Context, name string, config map[string]string, next map[plugin.Place]int64) error {
	if connector := w.Catalog.Connector(config["connector.class"]); connector != nil && connector.Move != nil {
		values, err := w.resolve(name, config)
		if err != nil {
			return err
		}
		if err := connector.Move(ctx, name, plugin.NewConfig(connector.Keys, values), next); err != nil {
			return err
		}
	}
	return sinkLogs{w, name}.remove(ctx, next)
}
