package task

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/sinkposition"
	"github.com/weirstream/weir/connect/plugin"
)

// reportGap raises a condition for records that retention has deleted unread. The sink's offset stays before them until the partition
// gets another record, so the gap is stored. A later task would otherwise report it again after the user has dealt with it.
func (s *Sink) reportGap(ctx context.Context, tp plugin.Place, whole sinkposition.Gap) error {
	if whole.To == 0 || s.State == nil {
		return nil
	}
	key, log := fmt.Sprintf("expired offsets of %s-%d", tp.Topic, tp.Partition), s.logs[tp.Topic].String()+" "
	stored, err := s.State.Get(ctx, key)
	if err != nil {
		return fmt.Errorf("read the sink's state: %w", err)
	}
	var reported sinkposition.Gap
	if offsets, sameLog := strings.CutPrefix(stored, log); sameLog {
		_, _ = fmt.Sscan(offsets, &reported.From, &reported.To) // if it is damaged, the gap is reported again
	}
	gap := whole.After(reported)
	if gap.To == 0 || s.OnlyCompacts(ctx, tp.Topic) { // compaction keeps the last record of each key
		return nil
	}
	topic, err := s.loadTopic(ctx, tp.Topic)
	if err != nil {
		return err
	}
	s.raise(s.gapCondition(tp, gap, topic.Whole && s.keeper != nil)) // a group may have lost the offsets of records that were written
	ctx, cancel := WithGracePeriod(ctx)                              // a dismissal stops the task
	defer cancel()
	if err := s.State.Set(ctx, key, log+fmt.Sprint(whole.From, whole.To)); err != nil {
		return fmt.Errorf("store the sink's state: %w", err)
	}
	return nil
}

func (s *Sink) gapCondition(tp plugin.Place, gap sinkposition.Gap, wasWhole bool) plugin.TaskCondition {
	// Kafka Connect commits the offset of a transaction's marker, which the sink does not miss.
	marker := gap.To == gap.From+1 && s.committedLogs[tp] == "" && s.positions.From(tp, sinkposition.None) == sinkposition.None
	if !wasWhole && (gap.From == sinkposition.None || marker) {
		return plugin.TaskCondition{Code: conditions.TopicStartsLate, Table: tp.Topic, Text: fmt.Sprintf(
			"Retention had deleted records of topic %s before the sink began to read it, such as those below offset %d of partition %d.", tp.Topic, gap.To, tp.Partition)}
	}
	return plugin.TaskCondition{Code: conditions.RecordsExpired, Table: tp.Topic, Text: fmt.Sprintf(
		"Records of topic %s were deleted before the sink read them, such as offsets %d to %d of partition %d.", tp.Topic, max(gap.From, 0), gap.To-1, tp.Partition)}
}

// reportTombstones raises a condition for unread records that compaction has removed. A tombstone outlasts its row by the retention, so a
// sink that has begun since then has missed none for a row that it has.
func (s *Sink) reportTombstones(ctx context.Context, topic string, retention time.Duration) error {
	s.mu.Lock()
	state, err := s.loadTopic(ctx, topic)
	s.mu.Unlock()
	if err == nil && time.Since(time.UnixMilli(state.Began)) > retention {
		s.raise(plugin.TaskCondition{
			Code: conditions.RecordsExpired, Table: topic,
			Text:   "Tombstones of topic " + topic + " may have expired before the sink read them, so its target may have rows that were deleted.",
			Remedy: "Raise the topic's delete.retention.ms. Let the sink catch up, empty its target, and take a snapshot.",
		})
	}
	return err
}

// reportEmptied finds the gaps that no record follows, which a fetch does not show. It reports one at the second check that finds it, and
// only if the client holds no records, which it may have fetched before they were deleted.
func (s *Sink) reportEmptied(ctx context.Context) error {
	s.mu.Lock()
	topics := slices.Collect(maps.Keys(s.logs))
	s.mu.Unlock()
	if s.State == nil || len(topics) == 0 {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	starts, _ := kadm.NewClient(s.cl).ListStartOffsets(limited, topics...) // the next check tries again
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.overtaken
	s.overtaken = map[plugin.Place]sinkposition.Gap{}
	starts.Each(func(o kadm.ListedOffset) {
		tp := plugin.Place{Topic: o.Topic, Partition: o.Partition}
		if gap := s.positions.Overtaken(tp, o.Offset); o.Err == nil && gap.To > 0 && s.owns(tp) && !s.resuming.Load() {
			s.overtaken[tp] = gap
		}
	})
	for tp, gap := range s.overtaken {
		if gap == before[tp] && s.ahead == nil && (s.order == nil || len(s.order.Held(tp)) == 0) && s.cl.BufferedFetchRecords() == 0 {
			lost := s.positions.Fetched(tp, sinkposition.Fetch{Start: gap.To, First: gap.To, ResetTo: sinkposition.None}).Gap
			if err := s.reportGap(ctx, tp, lost); err != nil {
				return err
			}
		}
	}
	return nil
}

// topicState is what a sink remembers of a topic.
type topicState struct {
	Log        string `json:"log"`
	Partitions int    `json:"partitions"`
	Whole      bool   `json:"whole"`             // retention had deleted nothing when the sink first got a partition of it
	Checked    int    `json:"checked,omitempty"` // the partitions when several tasks last looked for moved keys
	Began      int64  `json:"began,omitempty"`   // when the sink first got a partition of it, in milliseconds; 0 if an earlier release did

	former string // the log that the sink had met before, if that is another one
}

// loadTopic returns the state of the current log of a topic. It has no partitions if the sink has not met that log.
func (s *Sink) loadTopic(ctx context.Context, topic string) (state topicState, _ error) {
	stored, err := s.State.Get(ctx, "topic "+topic)
	if err != nil {
		return state, fmt.Errorf("read the sink's state: %w", err)
	}
	if id := s.logs[topic].String(); json.Unmarshal([]byte(stored), &state) != nil || state.Log != id {
		state = topicState{Log: id, former: state.Log}
	}
	return state, nil
}

// meetTopics stores the state of newly assigned topics.
func (s *Sink) meetTopics(ctx context.Context, logs map[plugin.Place]partitionLog) error {
	if s.State == nil {
		return nil
	}
	topics := map[string]partitionLog{}
	for tp, log := range logs {
		topics[tp.Topic] = log
	}
	for topic, log := range topics {
		state, err := s.loadTopic(ctx, topic)
		// The offsets do not show it if they are in the group, which loses them with the topic.
		if validity, _ := log.classifyCommitted(plugin.Place{Topic: topic}, 0, state.former); validity == sinkposition.Recreated {
			s.raiseRecreated(topic)
		}
		before := state
		if err == nil {
			err = s.checkMoves(ctx, topic, log.partitions, &state)
		}
		if err != nil {
			return err
		}
		if state.Partitions == 0 {
			state.Whole, state.Began = log.whole, time.Now().UnixMilli()
		}
		if state.Partitions = max(state.Partitions, log.partitions); state == before {
			continue
		}
		encoded, _ := json.Marshal(state) //nolint:errchkjson // it has only plain fields
		if err := s.State.Set(ctx, "topic "+topic, string(encoded)); err != nil {
			return fmt.Errorf("store the sink's state: %w", err)
		}
	}
	return nil
}

// isWhole reports whether all partitions of a topic are known to begin at offset 0.
func isWhole(starts map[int32]kadm.ListedOffset) bool {
	for _, o := range starts {
		if o.Err != nil || o.Offset != 0 {
			return false
		}
	}
	return len(starts) > 0
}
