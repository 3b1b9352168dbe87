package table

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/internal/schema/marktopic"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/schema/data"
)

// capture is what change capture says of a topic whose latest rows are read.
type capture struct {
	marks        marktopic.Reader
	isDenied     bool              // the user may not read them
	isCaptured   bool              // a source of Weir writes the topic
	isOfOneTable bool              // and with the rows of one table
	types        map[string]string // see [marktopic.Origin]
}

// readMarks reads what is new in the topic of the marks. ACLs from before that topic must not stop a query of other topics.
func (t *Table) readMarks(ctx context.Context) error {
	if !t.IsLatest || t.store != nil {
		return nil
	}
	c := &t.capture
	err := kafka.Retry(ctx, retryTimeout, func() error { return c.marks.Refresh(ctx, t.catalog.Client) })
	if c.isDenied = errors.Is(err, kerr.TopicAuthorizationFailed); err != nil && !c.isDenied {
		return fmt.Errorf("read the topic %s: %w", marktopic.Topic, err)
	}
	origin, found := c.marks.Origin(t.topic.Name)
	c.isCaptured, c.isOfOneTable, c.types = found, found && !origin.Shared, origin.ColumnTypes
	return nil
}

// isOfChanges reports whether the rows are those of a table, as far as the records that were read so far tell.
func (t *Table) isOfChanges() bool {
	return t.capture.isCaptured || t.shape.columns[Operation].Kinds != 0
}

// checkAccess takes the decoder of all records. Without the marks, a flattened row does not tell whether Weir has written the topic.
func (t *Table) checkAccess(d *decoder) error {
	if t.capture.isDenied && (d.sawOwnEvent || d.sawFlattened) {
		return fmt.Errorf("%s may have rows that a repair of its source has removed; to leave them out, the user needs Read on the topic %s", t, marktopic.Topic)
	}
	return nil
}

// sweep has the finished marks whose scopes have the same fields. Those of a whole table have none.
type sweep struct {
	fields []string
	marks  map[string][]*marktopic.Mark // by the values of the fields
}

type sweeps []*sweep

// sweeps returns the marks that the table has passed. It fails if the table ends within a repair, or has lost rows that none has brought back.
func (t *Table) sweeps() (all sweeps, _ error) {
	log := kafka.LogID{Cluster: t.catalog.metadata.Cluster, Topic: kafka.TopicID(t.topic.TopicID)}.String()
	isWhole := t.hasAllFrom(nil)
	for _, e := range t.capture.marks.Marks(t.topic.Name) {
		switch {
		case e.Log != log || !t.reaches(e.Start):
		case e.Open() || !t.reaches(e.End):
			return nil, fmt.Errorf("the source is sending the rows of %s again, so %s may have some that are gone; "+
				"run this again when the connector %s has ended its repair", e.Table, t, e.Connector)
		default:
			all = all.with(&e.Mark)
			isWhole = isWhole || e.Scope == nil && t.capture.isOfOneTable && t.hasAllFrom(e.Start)
		}
	}
	if !isWhole && t.capture.isCaptured {
		return nil, fmt.Errorf("%s no longer has its first records, so %s may lack the rows that have not changed since; capture the table into a new, "+
			"compacted topic, or read what is left with SELECT DISTINCT ON (_key) * FROM %[1]q ORDER BY _key, _offset DESC", t.topic.Name, t)
	}
	return all, nil
}

func (t *Table) hasAllFrom(offsets []int64) bool {
	return !slices.ContainsFunc(t.spans, func(s span) bool { return s.from > offsetOf(offsets, s.log.Index) })
}

// offsetOf returns 0 for a partition that was added later.
func offsetOf(offsets []int64, partition int32) int64 {
	if int(partition) < len(offsets) {
		return offsets[partition]
	}
	return 0
}

func (t *Table) reaches(offsets []int64) bool {
	return len(offsets) <= len(t.spans) && !slices.ContainsFunc(t.spans, func(s span) bool { return s.to < offsetOf(offsets, s.log.Index) })
}

func (all sweeps) with(m *marktopic.Mark) sweeps {
	scope := m.Scope
	if scope == nil {
		scope = &marktopic.Scope{Values: []data.Struct{{}}}
	}
	var fields []string
	for _, f := range scope.Fields {
		fields = append(fields, f.Name)
	}
	i := slices.IndexFunc(all, func(s *sweep) bool { return slices.Equal(s.fields, fields) })
	if i < 0 {
		i, all = len(all), append(all, &sweep{fields, map[string][]*marktopic.Mark{}})
	}
	for _, values := range scope.Values {
		var typed, raw []byte // a row without a schema has dates and decimals as the converter writes them
		for j, v := range values {
			text, _ := connectjson.Codec{}.Append(nil, scope.Fields[j].Schema, v) // it was read from that form
			typed, raw = appendScopeValue(typed, readable.AppendData(nil, scope.Fields[j].Schema, v)), appendScopeValue(raw, text)
		}
		for _, key := range slices.Compact([]string{string(typed), string(raw)}) {
			all[i].marks[key] = append(all[i].marks[key], m)
		}
	}
	return all
}

// appendScopeValue appends JSON without the choices of its writer. A missing value is null.
func appendScopeValue(dst, text []byte) []byte {
	if len(text) == 0 || string(text) == null {
		return append(dst, 0)
	}
	if content, isString := readable.Unquote(text); isString {
		text = content
	}
	return append(binary.AppendUvarint(dst, uint64(len(text))+1), text...)
}

// sweep reports whether the row that was decoded last is gone unless it has a later record: it is older than a mark that covers it. In a
// topic with several tables that is not certain, and it notes a failure instead, as a sink stops.
func (all sweeps) sweep(d *decoder, r *kgo.Record) bool {
	for _, s := range all {
		key := d.text[:0]
		for _, name := range s.fields {
			key = appendScopeValue(key, readable.Member(d.fields, name))
		}
		d.text = key
		for _, m := range s.marks[string(key)] {
			switch {
			case r.Offset >= offsetOf(m.Start, r.Partition):
			case !m.Shared:
				return true
			case d.source == nil || d.source.table == m.Table:
				d.row = cell.Append(d.row, failure, cell.Cell{Kind: cell.Failure, Text: fmt.Appendf(nil, "%s-%d, offset %d: the row may have been deleted: "+
					"the source has sent %s again without it, but the topic has other writers too", r.Topic, r.Partition, r.Offset, m.Table)})
			}
		}
	}
	return false
}
