package search

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
)

const (
	// scanPage must exceed the number of shards, and not index.max_result_window.
	scanPage         = 5000
	progressInterval = 10 * time.Second
	scanPath         = "/_search?ignore_unavailable=true&allow_partial_search_results=false" +
		"&filter_path=hits.hits._id,hits.hits._version,hits.hits._seq_no,hits.hits._index,hits.hits._source"
)

type hit struct {
	ID      string          `json:"_id"`
	Version int64           `json:"_version"`
	SeqNo   int64           `json:"_seq_no"`
	Index   string          `json:"_index"`
	Source  json.RawMessage `json:"_source"` // only if it was asked for
}

// LogNumber implements [sinkstate.DocumentLister].
func (s *sink) LogNumber(ctx context.Context, p plugin.Place, log string) (int64, error) {
	if s.versions != fromOffset || s.upsert || s.dataStream {
		return 0, nil
	}
	h, err := s.numbers.read(ctx, p)
	if err != nil && !isAbsent(err) {
		return 0, s.numbers.explain(err)
	}
	for _, l := range h.Source.Logs {
		if l.Log == log {
			return l.Number, nil
		}
	}
	return 0, nil
}

// Locate implements [sinkstate.DocumentLister].
func (s *sink) Locate(r *plugin.Record) (index, id string) {
	t, err := s.newTarget(r.Topic)
	if err != nil || !t.keyed {
		return "", ""
	}
	id, _ = keyID(r.Key)
	return t.name, id
}

// Indexes implements [sinkstate.DocumentLister]. It reads one page of each index, because those of other clients may take hours to scan.
func (s *sink) Indexes(ctx context.Context) (indexes [][]string, _ error) {
	var all struct {
		Indices []struct {
			Name    string
			Aliases []string
		}
	}
	if err := s.cluster.call(ctx, http.MethodGet, "/_resolve/index/*", nil, &all); isRefusal(err) {
		s.log.Warn("cannot list the indexes, so only those of the latest records are checked for a restore of Kafka", slog.Any("error", err))
	} else if err != nil {
		return nil, fmt.Errorf("list the indexes: %w", err)
	}
	hasOffset := func(h hit) bool { return h.Version>>offsetBits >= minNumber && h.Version < timestampBase }
	isDue := env.Rarely(env.RealClock(), progressInterval)
	for i, index := range all.Indices {
		if strings.HasPrefix(index.Name, ".") { // of the server, or of a data stream
			continue
		}
		hits, err := s.search(ctx, index.Name, "desc", scanPage, 0, math.MaxInt64, false)
		if err != nil && !isRefusal(err) {
			return nil, fmt.Errorf("%w; the sink looks into each index once to rule out a restore of Kafka, "+
				"so close that one or deny the sink to read it if it is another client's", err)
		}
		if slices.ContainsFunc(hits, hasOffset) {
			indexes = append(indexes, append([]string{index.Name}, index.Aliases...))
		}
		if isDue() {
			s.log.Info("looking for the sink's indexes once, to rule out a restore of Kafka", slog.Int("percent", 100*i/len(all.Indices)))
		}
	}
	return indexes, nil
}

// Documents implements [sinkstate.DocumentLister]. The server can neither search nor sort by version, so it reads all of them.
func (s *sink) Documents(ctx context.Context, index string, visit func(sinkstate.Document)) error {
	return s.scan(ctx, index, false, func(hits []hit) error {
		for _, h := range hits {
			visit(sinkstate.Document{Index: index, ID: h.ID, LogNumber: h.Version >> offsetBits, Offset: h.Version & (1<<offsetBits - 1)})
		}
		return nil
	})
}

// scan passes on the documents of an index in pages, with their values if withSource is set.
//
// It pages by the sequence numbers of the shards, up to the highest at its start. A scroll would need a privilege on the cluster, and
// a sort by id is disabled on some servers.
func (s *sink) scan(ctx context.Context, index string, withSource bool, visit func([]hit) error) error {
	last, err := s.lastDocument(ctx, index)
	if len(last) == 0 {
		return err
	}
	isDue := env.Rarely(env.RealClock(), progressInterval)
	for from, to, read := int64(0), last[0].SeqNo, 0; ; {
		hits, err := s.search(ctx, index, "asc", scanPage, from, to, withSource)
		if err == nil {
			err = visit(hits)
		}
		if err != nil || len(hits) < scanPage {
			return err
		}
		from = max(from+1, hits[len(hits)-1].SeqNo) // other shards may have that number too
		if read += len(hits); isDue() {
			s.log.Info("reading all versions of an index",
				slog.String("index", index), slog.Int("documents", read), slog.Int64("percent", 100*from/(to+1)))
		}
	}
}

// lastDocument returns the document with the highest sequence number, or none.
func (s *sink) lastDocument(ctx context.Context, index string) ([]hit, error) {
	// This needs a privilege of its own. Without it, searches lack the writes of the last refresh interval.
	if err := s.cluster.call(ctx, http.MethodPost, segment(index)+"/_refresh", nil, nil); err != nil && !isRefusal(err) {
		return nil, fmt.Errorf("refresh index %s: %w", index, err)
	}
	return s.search(ctx, index, "desc", 1, 0, math.MaxInt64, false)
}

// search returns the first documents in a range of sequence numbers.
func (s *sink) search(ctx context.Context, index, order string, size int, from, to int64, withSource bool) ([]hit, error) {
	query := object{
		"query": object{"range": object{"_seq_no": object{"gte": from, "lte": to}}}, "sort": object{"_seq_no": order}, "size": size,
		"_source": withSource, "version": true, "seq_no_primary_term": true, "track_total_hits": false,
	}
	var found struct{ Hits struct{ Hits []hit } }
	if err := s.cluster.call(ctx, http.MethodPost, segment(index)+scanPath, query, &found); err != nil {
		return nil, fmt.Errorf("search index %s, which the connector must be able to read: %w", index, err)
	}
	return found.Hits.Hits, nil
}
