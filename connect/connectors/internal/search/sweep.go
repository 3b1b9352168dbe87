package search

import (
	"context"
	"fmt"
	"net/http"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
)

// EffectOf implements [sinkstate.Copy].
func (s *sink) EffectOf(r *plugin.Record) sinkstate.Effect {
	index, id := s.Locate(r)
	if id == "" || r.Value.IsNull() && s.onNull != "delete" {
		return sinkstate.Effect{}
	}
	e := sinkstate.Effect{Row: index + "/" + id, Partial: s.upsert && !r.Value.IsNull()}
	if !e.Partial {
		return e
	}
	t, _ := s.newTarget(r.Topic) // Locate has checked it
	document, err := s.appendDocument(nil, r, t)
	if err != nil {
		return sinkstate.Effect{}
	}
	e.Sets = appendLeaves(nil, "", sinkstate.ParseRow(document))
	return e
}

// appendLeaves appends the paths of the values that an upsert replaces. It merges objects.
func appendLeaves(paths []string, prefix string, object map[string]any) []string {
	for name, v := range object {
		if inner, isObject := v.(map[string]any); isObject {
			paths = appendLeaves(paths, prefix+name+".", inner)
		} else {
			paths = append(paths, prefix+name)
		}
	}
	return paths
}

// MayHaveRows implements [sinkstate.Copy].
func (s *sink) MayHaveRows(ctx context.Context, topic string) bool {
	t, err := s.newTarget(topic)
	if err != nil {
		return true
	}
	last, err := s.lastDocument(ctx, t.name)
	return len(last) > 0 || err != nil
}

// Sweep implements [sinkstate.Copy].
func (s *sink) Sweep(ctx context.Context, sweep *sinkstate.Sweep) (deleted int64, _ error) {
	t, err := s.newTarget(sweep.Deletions[0].Topic)
	if err != nil || !t.keyed || s.onNull != "delete" || !sweep.HasTombstones() {
		return 0, nil //nolint:nilerr // each record of that topic fails
	}
	inScope, err := sweep.ScopeFilter(t.name)
	if err != nil {
		return 0, err
	}
	isOwn, err := s.ownership(ctx, sweep)
	if err != nil {
		return 0, err
	}
	keyOf := func(r *plugin.Record) (string, error) {
		index, id := s.Locate(r)
		if index != t.name {
			return "", sweep.Unknown(t.name, "the transforms choose the index by the record")
		}
		return id, sweep.Failed(id == "" && !r.Value.IsNull())
	}
	err = sweep.Scan(t.name, keyOf, func(keys *sinkstate.Keys) error {
		return s.scan(ctx, t.name, inScope != nil, func(hits []hit) error {
			var stale []hit
			for _, h := range hits {
				if keys.Lacks(h.ID) && (inScope == nil || inScope(sinkstate.ParseRow(h.Source))) && isOwn(keys, h) {
					stale = append(stale, h)
				}
			}
			deleted += int64(len(stale))
			return s.deleteDocuments(ctx, stale)
		})
	})
	return deleted, err
}

// ownership returns a function that reports whether a document is from the topic of a sweep. A version from an offset tells that, even
// in an index that has several topics.
func (s *sink) ownership(ctx context.Context, sweep *sinkstate.Sweep) (func(*sinkstate.Keys, hit) bool, error) {
	if s.versions != fromOffset || s.upsert || sweep.Mixed || sweep.Forced {
		return func(keys *sinkstate.Keys, h hit) bool { return keys.MayDelete(h.ID) }, nil
	}
	numbers, err := s.ownNumbers(ctx, sweep.Topic)
	return func(keys *sinkstate.Keys, h hit) bool {
		switch number := h.Version >> offsetBits; {
		case number >= minNumber && number <= maxNumber:
			return numbers[number].Topic != ""
		case sweep.Start == sinkstate.Empty: // so another client has written it since
			keys.Spare()
			return false
		}
		return keys.MayDelete(h.ID)
	}, err
}

// deleteDocuments gives each deletion the version of its document, so that later records of the key still outrank it.
func (s *sink) deleteDocuments(ctx context.Context, hits []hit) error {
	if len(hits) == 0 {
		return nil
	}
	actions := make([]action, len(hits))
	for i, h := range hits {
		if actions[i] = (action{target: &target{name: h.Index}, id: h.ID, version: h.Version}); s.upsert {
			actions[i].version = noVersion
		}
	}
	req := s.bulkRequest(actions)
	req.Path = bulkPath // the names are those of indexes, also behind an alias
	results, err := s.post(ctx, req, len(actions))
	for i, r := range results {
		if r.Error != nil && r.Status != http.StatusConflict { // a conflict means that the document is newer than the scan
			return fmt.Errorf("delete from index %s: %w; %s", hits[i].Index, r.Error, advice(r.Error))
		}
	}
	return err
}
