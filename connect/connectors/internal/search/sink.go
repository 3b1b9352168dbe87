package search

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// action is one item of a bulk request.
type action struct {
	index    int // in the argument of Write
	record   *plugin.Record
	target   *target
	id       string
	version  int64
	document []byte // nil for a deletion
}

func (a *action) attr() slog.Attr {
	o := &a.record.Origin
	return slog.GroupAttrs("record", slog.String("topic", o.Topic), slog.Int("partition", int(o.Partition)), slog.Int64("offset", o.Offset))
}

// sink sends one bulk request at a time. All of its writes can be repeated, so after a failed record it lets the
// worker pass the others again.
type sink struct {
	*settings
	sinkstate.NextAnchors

	connector       string
	cluster         cluster
	log             *slog.Logger
	numbers         numbering
	logs            func() sinkstate.Logs // nil outside of a worker
	siblings        map[string]*siblings  // by log
	targets         map[string]*target    // by topic
	idLog, idSuffix string                // cache of originID
	conditions      conditions.Set
	claims          sinkstate.Claims  // of indexes, by their topics
	state           sinkstate.Store   // nil outside of a worker
	units           map[string]string // by their keys in state

	storedAnchors                  map[plugin.Place]string // by this task
	hasAnchorIndex, anchorsRefused atomic.Bool             // see offerAnchors

	actions []action // of the current request
	buffer  []byte   // their documents

	// The outcome of the current Write.
	failed   []error
	obsolete tally
}

// tally counts records for one log message.
type tally struct {
	count int
	first slog.Attr
}

func (t *tally) add(a *action) {
	if t.count++; t.count == 1 {
		t.first = a.attr()
	}
}

func (t *tally) attr() slog.Attr { return slog.GroupAttrs("", slog.Int("count", t.count), t.first) }

func open(ctx context.Context, t plugin.Task) (plugin.Sink, error) {
	settings, err := parseSettings(t.Config)
	if err != nil {
		return nil, err
	}
	cl, err := settings.connect(ctx, t)
	if err != nil {
		return nil, err
	}
	return &sink{
		settings: settings, connector: t.Connector, cluster: cl, log: t.Log, targets: map[string]*target{}, siblings: map[string]*siblings{}, units: map[string]string{},
		storedAnchors: map[plugin.Place]string{}, conditions: conditions.Set{Conditions: t.Conditions},
		claims: sinkstate.Claims{Subscribed: sinkstate.Subscription(t.Config.List("topics"), t.Config.String("topics.regex"))},
		numbers: numbering{
			cluster: cl, index: t.Config.String("external.version.index"),
			current: map[plugin.Place]numberedLog{}, replays: map[plugin.Place]replayHistory{},
		},
	}, nil
}

// UseState implements [sinkstate.User].
func (s *sink) UseState(_ context.Context, state sinkstate.Store) error {
	s.state, s.claims.Store = state, state
	return nil
}

// UseLineage implements [sinkstate.LineageUser].
func (s *sink) UseLineage(describe func(context.Context, string) (kafka.Lineage, error)) {
	s.numbers.describe = describe
}

// Write implements [plugin.Sink].
func (s *sink) Write(ctx context.Context, records []*plugin.Record) error {
	s.failed, s.obsolete = nil, tally{}
	clear(s.numbers.replays)
	for next := 0; next < len(records); {
		s.actions, s.buffer = s.actions[:0], s.buffer[:0]
		for ; next < len(records) && len(s.actions) < s.maxRecords && len(s.buffer) <= s.maxBytes; next++ {
			if err := s.add(ctx, action{index: next, record: records[next], version: noVersion}); err != nil {
				return err
			}
		}
		if err := s.storeAnchors(ctx, s.actions); err != nil {
			return err
		}
		if err := s.send(ctx, s.actions); err != nil {
			return err
		}
	}
	s.logSuperseded()
	return errors.Join(s.failed...)
}

// add completes an action and queues it, or rejects its record. It returns only the system's errors.
func (s *sink) add(ctx context.Context, a action) error {
	needed, err := s.encode(&a)
	if err != nil {
		s.reject(&a, err, s.skipInvalid)
	}
	if !needed {
		return nil
	}
	if err := s.prepare(ctx, a.target, a.record); err != nil {
		return err
	}
	if err = s.addNumber(ctx, &a); errors.Is(err, errReplayOfUnknownLog) {
		s.reject(&a, err, false)
		return nil
	}
	s.actions = append(s.actions, a)
	return err
}

// encode fills in what an action gets from its record, and reports whether there is anything to send.
func (s *sink) encode(a *action) (needed bool, err error) {
	r := a.record
	if a.target, err = s.targetOf(r.Topic); err != nil {
		return false, err
	}
	switch {
	case !r.Value.IsNull():
		out, err := s.appendDocument(s.buffer, r, a.target)
		if err != nil {
			return false, err
		}
		a.document, s.buffer = out[len(s.buffer):], out
	case s.onNull == "fail":
		return false, errors.New("the value is null; set behavior.on.null.values to delete or ignore")
	case s.onNull == "ignore" || !a.target.keyed || r.Key.IsNull():
		return false, nil
	}
	if !a.target.keyed {
		a.id = s.originID(&r.Origin)
		return true, nil
	}
	if a.id, err = keyID(r.Key); err == nil && !s.upsert {
		a.version, err = s.ownVersion(r)
	}
	return err == nil, err
}

func (s *sink) reject(a *action, err error, skip bool) {
	if skip {
		s.log.Warn("skipped an invalid or malformed record", a.attr(), slog.Any("error", err))
		return
	}
	s.failed = append(s.failed, plugin.BadRecord(a.index, err))
}

// Close implements [plugin.Sink].
func (s *sink) Close() error {
	s.cluster.Close()
	return nil
}

// TruncationAdvice implements sinkstate.Deduplicator.
func (*sink) TruncationAdvice() string { return "delete the index or write to a new one" }
