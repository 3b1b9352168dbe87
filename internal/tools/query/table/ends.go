package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/cut"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/logcopy/committed"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/internal/streamsmeta/topology"
)

// retryTimeout is long enough for the election of a leader.
const retryTimeout = 30 * time.Second

// Ends say where the tables of a query end. By default that is where their topics do.
type Ends struct {
	Cut bool   // the brokers hold commits meanwhile, so the ends split no transaction
	App string // the topics that this app or group reads end at its committed offsets
}

// ErrNoApp means that a table needs [Ends.App].
var ErrNoApp = errors.New("no app is named")

// FixEnds chooses the offsets that the tables have from now on.
func (c *Catalog) FixEnds(ctx context.Context, tables []*Table, e Ends) error {
	err := c.chooseEnds(ctx, tables, e)
	for _, t := range tables {
		if e.App != "" && t.IsLatest {
			t.history = nil // the sample may have a migration that follows the end
		}
		if err == nil {
			err = t.completeSample(ctx)
		}
	}
	return err
}

// completeSample reads what the sample has left open, and the marks up to the table's ends.
func (t *Table) completeSample(ctx context.Context) error {
	err := t.readMarks(ctx)
	if err == nil && !t.HasRecords() {
		err = t.sampleValues(ctx)
	}
	if err != nil {
		return err
	}
	return cmp.Or(t.decideFormat(ctx, Key, &t.keys, t.keyOf), t.decideFormat(ctx, Value, &t.values, schemajson.Value))
}

func (c *Catalog) chooseEnds(ctx context.Context, tables []*Table, e Ends) error {
	if i := slices.IndexFunc(tables, func(t *Table) bool { return t.isUnread }); i >= 0 && e.App == "" {
		return fmt.Errorf("%s has the records that an app has yet to commit, but %w", tables[i], ErrNoApp)
	}
	if e.Cut {
		if _, isWeir, err := kafka.WeirVersion(ctx, c.Client); err != nil {
			return err
		} else if !isWeir {
			return fmt.Errorf("%w: only Weir's brokers can do that; stop the writers", cut.ErrCannotHold)
		}
	}
	entries, err := c.savedEntries(ctx, e.App)
	if err != nil {
		return err
	}
	between := c.repartitionTables(e.App, entries)
	taken, err := c.place(ctx, slices.Concat(tables, between), e)
	if err != nil || e.App == "" {
		return err
	}
	app, offsets := e.App, taken.Groups[e.App].Offsets
	if len(offsets) == 0 {
		return fmt.Errorf("the app or group %s has committed no offsets; weir group list shows the groups", e.App)
	}
	for _, t := range slices.Concat(tables, between) {
		isSource := slices.ContainsFunc(entries, func(e topology.Entry) bool {
			return slices.Contains(e.Sources, t.topic.Name) || e.Repartition && e.Topic(app) == t.topic.Name
		})
		if err := t.endAt(offsets, isSource, e.App); err != nil {
			return err
		}
	}
	return c.warnOfRecordsBetween(ctx, between, tables)
}

func (c *Catalog) repartitionTables(app string, entries []topology.Entry) (tables []*Table) {
	for _, e := range entries {
		if topic := c.metadata.Topics[e.Topic(app)]; e.Repartition && !e.Removed && topic != nil {
			tables = append(tables, &Table{Schema: UnreadSchema, Name: topic.Name, catalog: c, topic: topic, isUnread: true})
		}
	}
	return tables
}

// warnOfRecordsBetween names the repartition topics with input that the app has consumed, and whose results are still to come.
func (c *Catalog) warnOfRecordsBetween(ctx context.Context, between, read []*Table) error {
	for _, t := range between {
		if slices.ContainsFunc(read, func(other *Table) bool { return other.isUnread && other.topic.Name == t.Name }) {
			continue
		}
		found := false
		err := t.read(ctx, Everything(), false, func(*kgo.Record) error {
			found = true
			return committed.ErrStop
		})
		if found || err != nil { // it has been purged, or may not be read
			c.warn("between "+t.Name, "the app's results lack the records that are between its tasks, in %s.%q", UnreadSchema, t.Name)
		}
	}
	return ctx.Err()
}

// endAt limits a table to what an app has committed, or has not, if the app reads its topic.
func (t *Table) endAt(offsets logcopy.Offsets, isSource bool, app string) error {
	hasOffset := func(s span) bool {
		_, found := offsets[logcopy.TopicPartition{Topic: s.log.Topic, Index: s.log.Index}]
		return found
	}
	if !isSource && !slices.ContainsFunc(t.spans, hasOffset) {
		if t.isUnread {
			return fmt.Errorf("%s: %s has committed no offsets in that topic", t, app)
		}
		return nil
	}
	for i := range t.spans {
		s := &t.spans[i]
		committed := offsets[logcopy.TopicPartition{Topic: s.log.Topic, Index: s.log.Index}]
		if hasCursor(committed.Metadata) {
			t.catalog.warn("cursor "+t.topic.Name, "%s sorts %s by time, and its results already have some records after its offsets; "+
				"to compare them, let it catch up", app, t.topic.Name)
		}
		next := min(max(committed.Offset, s.from), s.to)
		if t.isUnread {
			s.from = next
		} else if s.to = next; s.from > 0 && !t.IsLatest {
			t.catalog.warn("start "+t.String(), "%s no longer has its first records, which %s may have read", t, app)
		}
	}
	return nil
}

// place gives the tables the offsets of their topics.
func (c *Catalog) place(ctx context.Context, tables []*Table, e Ends) (taken *cut.Cut, err error) {
	backoff, deadline := env.Backoff{Min: 20 * time.Millisecond, Max: time.Second}, c.Clock.Now().Add(retryTimeout)
	for attempt := 1; ; attempt++ {
		if taken, err = c.placeOnce(ctx, tables, e); err == nil {
			return taken, nil
		}
		isPermanent := kafka.IsFatal(err) || errors.Is(err, cut.ErrCannotHold) || errors.Is(err, committed.ErrDeleted)
		if isPermanent || c.Clock.Now().After(deadline) || !backoff.Wait(ctx, c.Clock, attempt) {
			return nil, err
		}
		if err := c.Load(ctx); err != nil {
			return nil, err
		}
	}
}

func (c *Catalog) placeOnce(ctx context.Context, tables []*Table, e Ends) (*cut.Cut, error) {
	request := cut.Request{Client: c.Client, Clock: c.Clock, Brokers: c.metadata.Brokers, Topics: map[string]*logcopy.Topic{}, Hold: e.Cut}
	for _, t := range tables {
		now := c.metadata.Topics[t.topic.Name]
		if now == nil || now.TopicID != t.topic.TopicID {
			return nil, fmt.Errorf("%w: the topic %s is gone", committed.ErrDeleted, t.topic.Name)
		}
		t.topic, request.Topics[now.Name] = now, now
	}
	if e.App != "" {
		request.Groups = func(ctx context.Context) (map[string]*logcopy.Group, error) {
			groups := map[string]*logcopy.Group{e.App: {}}
			if logcopy.ReadOffsets(ctx, c.Client, groups); groups[e.App].Err != nil {
				return nil, fmt.Errorf("read the offsets of %s: %w", e.App, groups[e.App].Err)
			}
			return groups, nil
		}
	}
	var stable kadm.ListedOffsets
	if len(tables) > 0 { // without a name it would list all topics
		var err error
		if stable, err = kafka.Check(kadm.NewClient(c.Client).ListCommittedOffsets(ctx, slices.Collect(maps.Keys(request.Topics))...)); err != nil {
			return nil, fmt.Errorf("list the offsets: %w", err)
		}
	}
	taken, err := request.Take(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range tables {
		t.spans = nil
		for i, leader := range t.topic.Leaders {
			b := taken.Bounds[logcopy.TopicPartition{Topic: t.topic.Name, Index: int32(i)}]
			log := committed.Log{Partition: t.topic.Partition(i), Leader: leader.Broker, Stable: min(stable[t.topic.Name][int32(i)].Offset, b.End), End: b.End}
			t.spans = append(t.spans, span{log, b.Start, b.End})
		}
	}
	return taken, nil
}
