package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/plugin"
)

// Offsets returns where a connector stands: a source in its system, a sink in Kafka.
func (w *Worker) Offsets(ctx context.Context, name string) ([]plugin.Position, error) {
	c, there := w.known.connector(name)
	if !there {
		return nil, missing(name)
	}
	if w.kindOf(c.Config) != "sink" {
		stores, err := w.openOffsets(ctx, c.Config)
		if err != nil {
			return nil, err
		}
		defer stores.close()
		return stores.positions(ctx, name)
	}
	var committed kadm.OffsetResponses
	err := w.withGroup(ctx, name, c.Config, func(adm *kadm.Client, group string) (err error) {
		committed, err = adm.FetchOffsets(ctx, group)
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

// stopped refuses what may only happen while no task runs.
func (w *Worker) stopped(name string) (state.Connector, error) {
	c, there := w.known.connector(name)
	if !there {
		return c, missing(name)
	}
	if c.Target != state.Stopped {
		return c, invalid("Connectors must be in the STOPPED state before their offsets can be modified. This can be done for the specified connector by issuing a 'PUT' request to the '/connectors/%s/stop' endpoint", name)
	}
	return c, nil
}

// AlterOffsets moves a connector that is stopped. A nil offset forgets its partition.
func (w *Worker) AlterOffsets(ctx context.Context, name string, to []plugin.Position) (said string, err error) {
	c, err := w.stopped(name)
	if err != nil {
		return "", err
	}
	if err := w.move(ctx, name, c.Config, to); err != nil {
		return "", err
	}
	return "The offsets for this connector have been altered successfully", nil
}

// ResetOffsets makes a connector that is stopped begin anew.
func (w *Worker) ResetOffsets(ctx context.Context, name string) (said string, err error) {
	c, err := w.stopped(name)
	if err != nil {
		return "", err
	}
	if err := w.forgetOffsets(ctx, name, c.Config); err != nil {
		return "", err
	}
	return "The offsets for this connector have been reset successfully", nil
}

func (w *Worker) move(ctx context.Context, name string, config map[string]string, to []plugin.Position) error {
	if w.kindOf(config) == "sink" {
		if err := w.noteUserOffsets(ctx, name, config); err != nil {
			return err
		}
		return w.moveSink(ctx, name, config, to)
	}
	if err := w.checkOffsets(config, to); err != nil {
		return err
	}
	return w.moveSource(ctx, name, config, to)
}

// checkOffsets asks the connector whether its tasks could go on from offsets.
func (w *Worker) checkOffsets(config map[string]string, to []plugin.Position) error {
	connector := w.Catalog.Connector(config["connector.class"])
	if connector == nil || connector.CheckOffset == nil {
		return nil
	}
	values, err := w.providers.Resolve(config)
	if err != nil {
		return err
	}
	for _, p := range to {
		if p.Offset == nil { // whatever it is, it can be forgotten
			continue
		}
		if err := connector.CheckOffset(plugin.NewConfig(connector.Keys, values), p); err != nil {
			return invalid("%v", err)
		}
	}
	return nil
}

// begin sets the first offsets of a connector that is made: nothing that an earlier one of
// its name left counts.
func (w *Worker) begin(ctx context.Context, name string, config map[string]string, at []plugin.Position) error {
	if err := w.forgetOffsets(ctx, name, config); err != nil {
		return err
	}
	return w.move(ctx, name, config, at)
}

func (w *Worker) forgetOffsets(ctx context.Context, name string, config map[string]string) error {
	if w.kindOf(config) == "sink" {
		if err := w.moveInTarget(ctx, name, config, nil); err != nil {
			return err
		}
		err := w.withGroup(ctx, name, config, func(adm *kadm.Client, group string) error {
			_, err := adm.DeleteGroup(ctx, group)
			return err
		})
		if errors.Is(err, kerr.GroupIDNotFound) {
			return nil
		}
		return busy(err)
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
	return w.moveSource(ctx, name, config, all)
}

func busy(err error) error {
	if errors.Is(err, kerr.NonEmptyGroup) || errors.Is(err, kerr.GroupSubscribedToTopic) || errors.Is(err, kerr.UnknownMemberID) {
		return conflict("a task of the connector still runs; try again in a moment")
	}
	return err
}

// moveSource writes offsets of a source. The producers of its tasks are fenced first, so
// that none that still runs writes over them.
func (w *Worker) moveSource(ctx context.Context, name string, config map[string]string, to []plugin.Position) error {
	if len(to) == 0 {
		return nil
	}
	c, _ := w.known.connector(name)
	if err := w.fence(ctx, name, config, max(len(c.Tasks), c.Fenced, 1)); err != nil {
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

func (w *Worker) moveSink(ctx context.Context, name string, config map[string]string, to []plugin.Position) error {
	offsets, forget := kadm.Offsets{}, kadm.TopicsSet{}
	next := map[plugin.Place]int64{}
	for _, p := range to {
		topic, _ := p.Partition["kafka_topic"].(string)
		partition, ok := wholeNumber(p.Partition["kafka_partition"])
		if topic == "" || !ok {
			return invalid("The partition for a sink connector offset must contain the keys 'kafka_topic' and 'kafka_partition'")
		}
		place := plugin.Place{Topic: topic, Partition: int32(partition)}
		if p.Offset == nil {
			forget.Add(topic, int32(partition))
			next[place] = -1
			continue
		}
		at, ok := wholeNumber(p.Offset["kafka_offset"])
		if !ok {
			return invalid("The offset for a sink connector must contain the key 'kafka_offset' with a whole number")
		}
		offsets.Add(kadm.Offset{Topic: topic, Partition: int32(partition), At: at, LeaderEpoch: -1})
		next[place] = at
	}
	if err := w.moveInTarget(ctx, name, config, next); err != nil {
		return err
	}
	return w.withGroup(ctx, name, config, func(adm *kadm.Client, group string) error {
		if len(offsets) > 0 {
			if err := adm.CommitAllOffsets(ctx, group, offsets); err != nil {
				return busy(err)
			}
		}
		if len(forget) > 0 {
			resp, err := adm.DeleteOffsets(ctx, group, forget)
			if err == nil {
				err = resp.Error()
			}
			return busy(err)
		}
		return nil
	})
}

func wholeNumber(v any) (int64, bool) {
	switch x := v.(type) {
	case int64:
		return x, true
	case string:
		n := parseNumber(x)
		return n, n != 0 || slices.Contains([]string{"0"}, x)
	}
	return 0, false
}

// moveInTarget sets the offsets that the tasks of a sink keep beside the records.
func (w *Worker) moveInTarget(ctx context.Context, name string, config map[string]string, next map[plugin.Place]int64) error {
	if connector := w.Catalog.Connector(config["connector.class"]); connector != nil && connector.Move != nil {
		values, err := w.providers.Resolve(config)
		if err != nil {
			return err
		}
		if err := connector.Move(ctx, name, plugin.NewConfig(connector.Keys, values), next); err != nil {
			return err
		}
	}
	return sinkLogs{w, name}.forget(ctx, next)
}
