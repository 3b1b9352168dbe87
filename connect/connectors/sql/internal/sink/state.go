package sink

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/internal/sinkstate"
)

// loadState decodes a value of the connector's state into v. It leaves v as it is if there is none, as outside of a worker.
func (s *setup) loadState(ctx context.Context, key string, v any) error {
	if s.state == nil {
		return nil
	}
	stored, err := s.state.Get(ctx, key)
	if err != nil || stored == "" {
		return err
	}
	return json.Unmarshal([]byte(stored), v)
}

// saveState stores v as JSON in the connector's state.
func (s *setup) saveState(ctx context.Context, key string, v any) error {
	if s.state == nil {
		return nil
	}
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return s.state.Set(ctx, key, string(text))
}

func (s *setup) target(name database.Table) string {
	return sinkstate.Target(s.address, database.QuotedName(name))
}

// recordStart is [sinkstate.RecordStart] for a table that a record has named.
func (s *setup) recordStart(ctx context.Context, name database.Table, topic string, isNew bool) error {
	if s.state == nil || topic == "" || !s.overwrites() {
		return nil
	}
	return sinkstate.RecordStart(ctx, s.state, s.target(name), topic, func() bool { return !isNew && !s.catalog.LacksRows(ctx, name) })
}

// loadProvenance reads the facts about a table that a topic is written to.
func (s *setup) loadProvenance(ctx context.Context, p *sinkstate.Provenance, name database.Table, topic string) (sources tableSources, _ error) {
	if s.state == nil {
		return sources, nil
	}
	err := s.recordStart(ctx, name, topic, false) // it may have been emptied
	if err == nil {
		err = cmp.Or(p.Load(ctx, s.state, s.target(name), topic), s.loadState(ctx, sourcesKey+database.QuotedName(name), &sources))
	}
	for other := range sources.Partitions {
		if other != topic {
			p.AddOther(other)
		}
	}
	return sources, err
}
