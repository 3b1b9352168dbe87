package search

import (
	"context"
	"fmt"
	"net/http"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
)

// KeyOf implements [sinkstate.Copy].
func (s *sink) KeyOf(r *plugin.Record) string {
	if index, id := s.Locate(r); id != "" && (!r.Value.IsNull() || s.onNull == "delete") {
		return index + "/" + id
	}
	return ""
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
	isOwn, err := s.ownership(ctx, sweep, t)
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
	err = sweep.Scan(keyOf, func(isStale func(string) bool) error {
		return s.scan(ctx, t.name, inScope != nil, func(hits []hit) error {
			var stale []hit
			for _, h := range hits {
				if !isStale(h.ID) || inScope != nil && !inScope(sinkstate.ParseRow(h.Source)) {
					continue
				}
				if own, err := isOwn(h); err != nil {
					return err
				} else if own {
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
func (s *sink) ownership(ctx context.Context, sweep *sinkstate.Sweep, t *target) (func(hit) (bool, error), error) {
	if s.versions != fromOffset || s.upsert || sweep.Mixed || sweep.Forced {
		return func(hit) (bool, error) { return true, sweep.CheckOthers(t.name) }, nil
	}
	numbers, err := s.ownNumbers(ctx, sweep.Topic)
	return func(h hit) (bool, error) {
		if number := h.Version >> offsetBits; number >= minNumber && number <= maxNumber {
			return numbers[number].Topic != "", nil
		}
		return true, sweep.Shared(t.name, "it has documents that another client has written")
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
