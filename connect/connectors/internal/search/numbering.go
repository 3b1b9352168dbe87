package search

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/internal/httpclient"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// numbering gives the log of each partition a permanent number, which is higher than all earlier ones. The numbers
// are in an index of the cluster, because like the documents they must outlive offset resets and connectors.
type numbering struct {
	cluster cluster
	index   string
	current map[plugin.Place]numberedLog
	replays map[plugin.Place]replayHistory // valid during one Write, since other tasks add logs

	describe func(ctx context.Context, topic string) (kafka.Lineage, error) // nil outside of a worker
}

// replayHistory has the logs from which the dead letters of a partition may come, oldest first.
type replayHistory struct {
	logs    []numberedLog
	lineage kafka.Lineage
}

// relate says what the record at an offset of a log is in the current one.
func (h replayHistory) relate(l numberedLog, p plugin.Place, offset int64) kafka.Relation {
	r, _ := h.lineage.Relate(kafka.ParseLogID(l.Log), p.Partition, offset+1)
	return r
}

// candidates leaves out the mirrored copies that the sink began to read after an offset. A dead letter from before the move is
// then ordered among the records of its own log, and loses against all that were written since.
func (h replayHistory) candidates(p plugin.Place, offset int64) []numberedLog {
	logs := h.logs
	for n := len(logs); n > 1 && offset < logs[n-1].FirstOffset && h.relate(logs[n-2], p, offset) == kafka.Copied; n-- {
		logs = logs[:n-1]
	}
	return logs
}

type numberedLog struct {
	Log    string    `json:"log"`
	Number int64     `json:"number"`
	Since  time.Time `json:"since"` // when the number was assigned

	// The record for which it was assigned. Its time is in milliseconds.
	FirstOffset int64 `json:"first_offset"`
	FirstTime   int64 `json:"first_time"`
}

// history is the document of one partition.
type history struct {
	SeqNo       int64 `json:"_seq_no"`
	PrimaryTerm int64 `json:"_primary_term"`
	Source      struct {
		Logs []numberedLog `json:"logs"` // oldest first
	} `json:"_source"`
}

// of returns the number of a record's log, and assigns one if it has none.
func (n *numbering) of(ctx context.Context, r *plugin.Record) (int64, error) {
	p, log := r.Origin.Place, r.Origin.Log
	if known, ok := n.current[p]; ok && known.Log == log {
		return known.Number, nil
	}
	found, err := n.findOrAssign(ctx, r)
	if httpclient.Status(err) == http.StatusConflict { // another task was faster
		found, err = n.findOrAssign(ctx, r)
	}
	if err != nil {
		return 0, n.explain(err)
	}
	n.current[p] = found
	delete(n.replays, p)
	return found.Number, nil
}

// ofReplay returns the number of the log that a dead letter came from. Dead letters have no topic id, so among several
// logs only their time can decide. A guess would be unsafe: an old offset under the new number would make the key's
// next records look like duplicates.
func (n *numbering) ofReplay(ctx context.Context, r *plugin.Record) (int64, error) {
	p := plugin.Place{Topic: r.Origin.SourceTopic, Partition: r.Partition}
	h, ok := n.replays[p]
	if !ok {
		var err error
		if h, err = n.readForReplays(ctx, p, kafka.ParseLogID(r.Origin.Log).Cluster); err != nil {
			return 0, err
		}
		n.replays[p] = h
	}
	logs := h.candidates(p, r.Offset)
	if len(logs) == 0 { // nothing was written from the partition yet, so its next record must win
		return 0, nil
	}
	latest := logs[len(logs)-1]
	// An earlier log has no number if all of its records failed. Its offsets do harm only from the first written one on.
	outOfOrder := r.Offset >= latest.FirstOffset && r.Time.UnixMilli() < latest.FirstTime
	first := len(logs) - 1 // a mirror's copy continues its source
	for first > 0 && h.relate(logs[first-1], p, 0) != kafka.Unrelated {
		first--
	}
	if outOfOrder || first > 0 && r.Time.Before(logs[first].Since) {
		return 0, errReplayOfUnknownLog
	}
	return latest.Number, nil
}

func (n *numbering) readForReplays(ctx context.Context, p plugin.Place, cluster string) (h replayHistory, err error) {
	stored, err := n.read(ctx, p)
	if err != nil {
		return h, n.explain(err)
	}
	if n.describe != nil {
		if h.lineage, err = n.describe(ctx, p.Topic); err != nil {
			return h, fmt.Errorf("describe topic %s: %w", p.Topic, err)
		}
	}
	// Another Kafka cluster may write a topic of the same name to this server.
	isForeign := func(l numberedLog) bool {
		return kafka.ParseLogID(l.Log).Cluster != cluster && h.relate(l, p, 0) == kafka.Unrelated
	}
	h.logs = stored.Source.Logs
	for len(h.logs) > 0 && isForeign(h.logs[len(h.logs)-1]) {
		h.logs = h.logs[:len(h.logs)-1]
	}
	return h, nil
}

func (n *numbering) explain(err error) error {
	return fmt.Errorf("index %s (external.version.index), which the connector must be able to create, read and write: %w", n.index, err)
}

func (n *numbering) path(p plugin.Place) string {
	return segment(n.index) + "/_doc" + segment(fmt.Sprintf("%s-%d", p.Topic, p.Partition))
}

func (n *numbering) read(ctx context.Context, p plugin.Place) (h history, err error) {
	if err = n.cluster.call(ctx, http.MethodGet, n.path(p), nil, &h); httpclient.Status(err) == http.StatusNotFound {
		return h, nil
	}
	return h, err
}

func (n *numbering) findOrAssign(ctx context.Context, r *plugin.Record) (numberedLog, error) {
	p, log := r.Origin.Place, r.Origin.Log
	h, err := n.read(ctx, p)
	if err != nil {
		return numberedLog{}, err
	}
	if i := slices.IndexFunc(h.Source.Logs, func(l numberedLog) bool { return l.Log == log }); i >= 0 {
		return h.Source.Logs[i], nil
	}
	added := numberedLog{Log: log, Since: time.Now().UTC().Truncate(time.Millisecond), FirstOffset: r.Offset, FirstTime: r.Time.UnixMilli()}
	if added.Number, err = n.nextNumber(ctx); err != nil {
		return added, err
	}
	condition := "?op_type=create"
	if len(h.Source.Logs) > 0 {
		condition = fmt.Sprintf("?if_seq_no=%d&if_primary_term=%d", h.SeqNo, h.PrimaryTerm)
	}
	h.Source.Logs = append(h.Source.Logs, added)
	return added, n.cluster.call(ctx, http.MethodPut, n.path(p)+condition, h.Source, nil)
}

// createIndex leaves the shards and replicas to a server that refuses these settings, as Elasticsearch Serverless does.
func (n *numbering) createIndex(ctx context.Context) error {
	definition := object{"settings": object{"number_of_shards": 1, "auto_expand_replicas": "0-2"}, "mappings": object{"dynamic": false}}
	err := n.cluster.create(ctx, segment(n.index), definition)
	if httpclient.Status(err) != http.StatusBadRequest {
		return err
	}
	delete(definition, "settings")
	return n.cluster.create(ctx, segment(n.index), definition)
}

// nextNumber uses the version of a document as a counter. The counter starts at a random value, so that if the index is
// lost, a new log is unlikely to get the number of an old one and to have its records taken for duplicates.
func (n *numbering) nextNumber(ctx context.Context) (int64, error) {
	document := segment(n.index) + "/_doc/counter"
	err := n.cluster.call(ctx, http.MethodGet, document, nil, nil)
	missing := httpclient.Status(err) == http.StatusNotFound
	if causeOf(err).Type == "index_not_found_exception" {
		if err := n.createIndex(ctx); err != nil {
			return 0, err
		}
	}
	if missing {
		start := minNumber + rand.N(minNumber) //nolint:gosec // it is not a secret
		err = n.cluster.call(ctx, http.MethodPut, fmt.Sprintf("%s?version_type=external&version=%d", document, start), object{}, nil)
	}
	if err != nil && httpclient.Status(err) != http.StatusConflict {
		return 0, err
	}
	var counter struct {
		Version int64 `json:"_version"`
	}
	if err := n.cluster.call(ctx, http.MethodPut, document, object{}, &counter); err != nil {
		return 0, err
	}
	if counter.Version < minNumber || counter.Version > maxNumber {
		return 0, errors.New("its counter is out of range; restore it from a snapshot, or set external.version.source=timestamp")
	}
	return counter.Version, nil
}
