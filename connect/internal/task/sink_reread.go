package task

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/reread"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka/stall"
	"github.com/weirstream/weir/internal/redelivery/unavailable"
)

func (s *Sink) reader() reread.Logs {
	return reread.Logs{Consumer: s.client(), Fetcher: s.anchors.client}
}

// rereader returns a reader with converters and transforms of its own. A record that they reject ends the reading with onFailure. It is
// left out if that is nil, or if it is a tombstone.
func (s *Sink) rereader(topic string, onFailure error) (reread.Reader, error) {
	pipeline, err := s.NewPipeline()
	var storage plugin.Record
	return reread.Reader{Logs: s.reader(), Topic: topic, Log: s.logOf(topic), Decode: func(ctx context.Context, from *kgo.Record) (*plugin.Record, error) {
		pipeline.dropped = streak{passed: true} // the poll loop reports dropped records
		switch r, failed := pipeline.decode(ctx, from, &storage); {
		case failed == nil:
			return r, nil
		case errors.Is(failed.err, unavailable.Err):
			return nil, failed.err
		case from.Value == nil:
			return nil, nil
		}
		return nil, onFailure
	}}, err
}

var errConflictingReplay = errors.New("a later record has changed only some fields of this dead letter's row, so the replay would overwrite " +
	"newer values; have the source send the whole row again")

// dropOutdatedReplays skips the replayed dead letters that later records have replaced, and fails those that they have replaced in part.
func (s *Sink) dropOutdatedReplays(ctx context.Context, items []item) error {
	target, isCopy := s.sink.(sinkstate.Copy)
	if !isCopy || s.RetryGroup == "" {
		return nil
	}
	byTopic, replayOf := map[string][]*reread.Replay{}, map[int]*reread.Replay{}
	for i := range items {
		if r := items[i].record; r != nil && r.Origin.Replay {
			if p := (&reread.Replay{First: s.original(items[i].from), Effect: target.EffectOf(r)}); p.Effect.Row != "" && p.First.Key != nil {
				byTopic[p.First.Topic], replayOf[i] = append(byTopic[p.First.Topic], p), p
			}
		}
	}
	for topic, replays := range byTopic {
		r, err := s.rereader(topic, nil)
		if err == nil {
			done := stall.Watch(ctx, "the search for later records of replayed dead letters")
			err = r.FindLater(ctx, replays, target.EffectOf)
			done()
		}
		if err != nil {
			return fmt.Errorf("look for later records of replayed dead letters in %s: %w", topic, err)
		}
	}
	for _, i := range slices.Sorted(maps.Keys(replayOf)) {
		if err := s.judgeReplay(ctx, items[i:i+1], replayOf[i]); err != nil {
			return err
		}
	}
	return nil
}

// judgeReplay takes the one item of a replay.
func (s *Sink) judgeReplay(ctx context.Context, items []item, p *reread.Replay) error {
	switch p.Later.Judge(p.Effect) {
	case sinkstate.Outdated:
		items[0].record = nil
		s.Logger.Warn("skipped a replayed dead letter because its key has a later record", slog.String("topic", p.First.Topic),
			slog.Int("partition", int(p.First.Partition)), slog.Int64("offset", p.First.Offset))
	case sinkstate.Conflicting:
		return s.dropRejected(ctx, items, map[int]error{0: errConflictingReplay})
	case sinkstate.Current:
	}
	return nil
}

// tryDeletion passes a delete event of a topic and its tombstone through the transforms. It returns the topic that they are routed to,
// and those that remain deletes. A transform that fails for the lack of a key or of fields is left out.
func (p *Pipeline) tryDeletion(topic string) (routed string, deletions []*plugin.Record) {
	row := &plugin.Schema{Kind: plugin.Object, Name: topic + ".Value", Optional: true}
	envelope := &plugin.Schema{Kind: plugin.Object, Name: topic + ".Envelope", Fields: []plugin.Field{
		{Name: "before", Schema: row},
		{Name: "after", Schema: row},
		{Name: "source", Schema: &plugin.Schema{Kind: plugin.Object}},
		{Name: "op", Schema: &plugin.Schema{Kind: plugin.String}},
	}}
	for _, value := range []plugin.Value{{}, {Schema: envelope, Data: plugin.Struct{plugin.Struct{}, nil, plugin.Struct{}, "d"}}} {
		r, dropped := &plugin.Record{Topic: topic, Value: value}, false
		for i := range p.Stages {
			switch next, err := p.Stages[i].Process(new(*r)); {
			case err != nil && !errors.As(err, new(plugin.RemarkError)):
			case next == nil:
				dropped = true
			default:
				r = next
			}
		}
		r.Origin = plugin.Origin{Place: plugin.Place{Topic: topic}, SourceTopic: topic}
		if routed = r.Topic; !dropped && (r.Value.IsNull() || isDeleteEvent(r.Value)) {
			deletions = append(deletions, r)
		}
	}
	return routed, deletions
}

func isDeleteEvent(v plugin.Value) bool {
	op, _ := v.Field("op")
	_, hasBefore := v.Field("before")
	return hasBefore && op.Data == "d"
}
