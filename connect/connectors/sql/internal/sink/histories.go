package sink

import (
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/history"
	"github.com/weirstream/weir/connect/plugin"
)

// historyKey is followed by a table. The value is a [history.Table] as JSON.
const historyKey = "history of "

// tableHistory is the history of a table, and the last record that has agreed with it.
type tableHistory struct {
	history.Table
	isNew bool // none was stored

	source     []byte
	row, key   *plugin.Schema
	names      []string
	keyColumns []string
}

// agrees reports whether a row is like the last one that has agreed. Of a deletion only the key counts, and a tombstone has no source.
func (h *tableHistory) agrees(source []byte, key, row *plugin.Schema, r *record) bool {
	switch {
	case key != h.key || !slices.Equal(r.key, h.keyColumns):
		return false
	case r.kind == dbtable.Remove:
		return len(source) == 0 || string(source) == string(h.source)
	}
	return string(source) == string(h.source) && row == h.row && slices.Equal(r.names, h.names)
}

// noteAgreement remembers a row for [tableHistory.agrees], if it has the current shape.
func (h *tableHistory) noteAgreement(seen *sighting, key, row *plugin.Schema) {
	if known := h.Sources[seen.source]; known != nil && known.Equal(seen.shape) {
		h.source, h.row, h.key = append(h.source[:0], seen.source...), row, key
		h.names, h.keyColumns = append(h.names[:0], seen.names...), seen.shape.Key.Names
	}
}

// isBlank reports whether the table has had no record, with these settings or others.
func (h *tableHistory) isBlank() bool { return h.isNew && len(h.Sources) == 0 }

// historian has the histories of the tables.
type historian struct {
	*setup

	shaping   string // see [hashShaping]
	histories map[database.Table]*tableHistory
}

func (hi *historian) historyOf(ctx context.Context, name database.Table) (*tableHistory, error) {
	if h := hi.histories[name]; h != nil {
		return h, nil
	}
	h := &tableHistory{Table: history.Table{Sources: map[string]*history.Source{}}}
	if err := hi.loadState(ctx, historyKey+database.QuotedName(name), &h.Table); err != nil {
		return nil, err
	}
	if h.isNew = h.Settings == ""; h.Settings != hi.shaping {
		h.Settings = hi.shaping
		clear(h.Sources)
	}
	if len(hi.histories) >= maxCached {
		clear(hi.histories)
	}
	hi.histories[name] = h
	return h, nil
}

// hashShaping returns [history.Table.Settings].
func hashShaping(c plugin.Config) string {
	shapes := regexp.MustCompile(`^(transforms|predicates|pk\.|primary\.key\.|fields?\.|timestamp\.|(key|value)\.converter(\.schemas\.enable)?$)`)
	values := c.All()
	maps.DeleteFunc(values, func(key, _ string) bool { return !shapes.MatchString(key) })
	return strconv.FormatUint(uint64(crc32.ChecksumIEEE(fmt.Append(nil, values))), 16)
}

func (hi *historian) saveHistory(ctx context.Context, name database.Table, h *tableHistory) error {
	err := hi.saveState(ctx, historyKey+database.QuotedName(name), h.Table)
	if h.keyColumns = nil; err != nil {
		delete(hi.histories, name)
	}
	return err
}

// hasCreated reports whether the sink has created a table, and so lets it evolve.
func (hi *historian) hasCreated(ctx context.Context, name database.Table) (bool, error) {
	if !hi.adopts {
		return false, nil
	}
	h, err := hi.historyOf(ctx, name)
	return err == nil && h.Created, err
}

// clearsDropped reports whether a captured row clears the columns that its source has dropped.
func (hi *historian) clearsDropped(name database.Table) bool {
	h := hi.histories[name]
	return hi.deletes && !hi.keepsDropped && (hi.evolve || hi.adopts && h != nil && h.Created)
}

// hasNewField reports whether a row has a field that the last known definition of its source table lacks.
func (hi *historian) hasNewField(name database.Table, r *record) bool {
	if h := hi.histories[name]; h != nil && len(h.Sources) == 1 {
		for _, source := range h.Sources {
			return slices.ContainsFunc(r.names, source.Lacks)
		}
	}
	return false
}

// adopt stores that the sink creates a table.
func (hi *historian) adopt(ctx context.Context, name database.Table) error {
	if !hi.adopts {
		return nil
	}
	h, err := hi.historyOf(ctx, name)
	if err != nil || h.Created {
		return err
	}
	h.Created = true
	return hi.saveHistory(ctx, name, h)
}
