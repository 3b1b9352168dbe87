package table

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/redelivery/unavailable"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/schema/data"
)

// typeField tells records apart that look alike. The branches of a union have it in their readable form.
const typeField = "@type"

// decoder turns the records of one scan into rows. A row is a number that identifies it, and the cells of the columns in use.
type decoder struct {
	table *Table
	shape shape  // a clone, since scans run beside each other
	used  []bool // nil for all columns, also new ones

	usesKey, usesFields bool
	usesType            bool  // the statement asks for the name of the schema
	positions           []int // the column of each member of the last object; the next one probably has the same
	object              readable.Object
	text                []byte // of a cell
	firstFailure        string
	tracker

	// These are about the last record.
	row       []byte
	key       readable.Value
	operation string
	isDeleted bool
	at        moment
	source    *source           // of a change event, or nil
	fields    []byte            // the row as a JSON object, or nil
	exact     map[string]string // see [exactValues]
	inexact   error             // of a field in use whose column cannot hold its exact value
	replaced  []string          // the fields for which a [rule] has given the cell
}

func (t *Table) newDecoder(used []bool) *decoder {
	d := &decoder{table: t, shape: t.shape.clone(), used: used, tracker: newTracker(t.history)}
	d.usesKey = t.IsLatest || d.uses(Key) || d.uses(WindowStart) || d.uses(WindowEnd)
	d.usesFields = used == nil || slices.Contains(used[FirstField:], true)
	d.usesType = t.catalog.Mentions(typeField)
	return d
}

func (d *decoder) uses(column int) bool {
	return d.used == nil || column < len(d.used) && d.used[column]
}

// observes reports whether the decoder learns the type of a column.
func (d *decoder) observes(column int) bool {
	return column >= len(d.used) || column >= 0 && d.used[column]
}

func (d *decoder) add(column int, c cell.Cell, schema *data.Schema) {
	if d.shape.columns[column].observe(c, schema); c.Kind != cell.Null && d.uses(column) {
		d.row = cell.Append(d.row, column, c)
	}
}

func (d *decoder) addInt(column int, n int64) {
	if d.uses(column) {
		d.text = strconv.AppendInt(d.text[:0], n, 10)
		d.add(column, cell.Cell{Kind: cell.Int, Text: d.text}, nil)
	}
}

func (d *decoder) addTime(column int, t time.Time) {
	d.text = t.UTC().AppendFormat(d.text[:0], "2006-01-02T15:04:05.000Z")
	d.add(column, cell.Cell{Kind: cell.Time, Text: d.text}, nil)
}

// fail notes in the row that a part cannot be decoded. That matters only if no later record replaces the row. An error is that of the system.
func (d *decoder) fail(r *kgo.Record, part string, err error) error {
	if errors.Is(err, unavailable.Err) {
		return err
	}
	if errors.Is(err, readable.ErrNoRegistry) {
		err = errors.New("it seems to have the id of a schema; name a registry with --registry")
	}
	text := fmt.Sprintf("%s-%d, offset %d: the %s cannot be decoded: %v", r.Topic, r.Partition, r.Offset, part, err)
	d.row, d.firstFailure = cell.Append(d.row, failure, cell.Cell{Kind: cell.Failure, Text: []byte(text)}), cmp.Or(d.firstFailure, text)
	return nil
}

// splitRow returns the two parts of a row.
func splitRow(row []byte) (id int64, cells []byte) {
	n, size := binary.Uvarint(row)
	return int64(n), row[size:]
}

func (d *decoder) decode(ctx context.Context, r *kgo.Record) error {
	d.row = binary.AppendUvarint(d.row[:0], uint64(r.Offset)*uint64(len(d.table.topic.Leaders))+uint64(r.Partition))
	d.key, d.operation, d.isDeleted, d.source, d.fields, d.exact = readable.Value{}, "", r.Value == nil, nil, nil, exactValues(r)
	d.at = momentOf(r)
	d.addInt(Partition, int64(r.Partition))
	d.addInt(Offset, r.Offset)
	if d.uses(Timestamp) && r.Timestamp.UnixMilli() != -1 {
		d.addTime(Timestamp, r.Timestamp)
	}
	if len(r.Headers) > 0 && d.uses(Headers) {
		d.text = appendHeaders(d.text[:0], r.Headers)
		d.add(Headers, cell.Cell{Kind: cell.JSON, Text: d.text}, nil)
	} else if len(r.Headers) > 0 {
		d.shape.columns[Headers].Kinds |= cell.Set(cell.JSON)
	}
	if d.usesKey && r.Key != nil {
		if err := d.decodeKey(ctx, r); err != nil {
			return err
		}
	}
	if r.Value == nil {
		return nil
	}
	return d.decodeValue(ctx, r) // even for a count, because a new field may take a name that the statement has
}

func (d *decoder) decodeKey(ctx context.Context, r *kgo.Record) (err error) {
	part := schemajson.Key(r)
	window := d.table.store.cutWindow(&part)
	if d.key, err = d.table.keys.read(ctx, d.table.catalog.Reader, part); window == nil {
		window = d.key.Window
	}
	if window != nil && (r.Value != nil || !d.table.IsLatest) {
		d.addTime(WindowStart, time.UnixMilli(window.Start))
		if end, known := d.table.store.endOf(window); known {
			d.addTime(WindowEnd, time.UnixMilli(end))
		}
	}
	if r.Value != nil || !d.table.IsLatest { // a probe has a key of another type
		d.add(Key, partCell(&d.key, part), d.key.Schema())
	}
	if err != nil && (d.uses(Key) || errors.Is(err, unavailable.Err)) {
		return d.fail(r, "key", err)
	}
	return nil
}

func (d *decoder) decodeValue(ctx context.Context, r *kgo.Record) error {
	part, position := schemajson.Value(r), 0
	visit := func(name, text []byte) {
		d.addField(position, name, text, nil)
		position++
	}
	if d.isPlainObject(part) && d.object.Members(visit) {
		d.fields = part.Data
		return nil
	}
	v, err := d.table.values.read(ctx, d.table.catalog.Reader, part)
	if err == nil && v.Kind != readable.JSON && (d.table.hasObjects || d.usesFields && len(d.shape.columns) > FirstField) {
		err = whyNotJSON(part.Data)
	}
	if err == nil || d.table.catalog.OnError == Keep || v.Kind == readable.Text && !d.table.hasObjects {
		d.add(Value, partCell(&v, part), v.Schema())
	}
	if err != nil {
		return d.fail(r, "value", err)
	}
	if d.usesKey {
		v.SetKey(&d.key)
	}
	return d.addRow(r, &v)
}

func (d *decoder) addRow(r *kgo.Record, v *readable.Value) error {
	row := v.Row()
	d.shape.lacksTypes = d.shape.lacksTypes || v.Origin == "schema" && v.Schema() == nil && row.Text != nil
	if d.isDeleted = v.Origin == "envelope" && string(v.Text) == "null"; row.Operation != "" {
		d.operation, d.isDeleted, d.at.eventTime = row.Operation, row.Operation == "delete", eventTime(v.Text)
		d.add(Operation, cell.Cell{Kind: cell.Text, Text: append(d.text[:0], row.Operation...)}, nil)
	}
	if d.table.IsLatest {
		d.source = d.sourceOf(row.Source)
	}
	d.fields, d.inexact = row.Text, nil
	stale := d.applyRules(&row)
	switch d.addFields(v, &row); {
	case d.table.IsLatest && row.Operation == "update" && row.Text == nil:
		return d.fail(r, "value", errors.New("the update has only the changes of its document"))
	case stale != "":
		return d.fail(r, "value", fmt.Errorf("it is older than a migration of the column %s, and does not tell what that has now; "+
			"wait until the source has sent the row again, or take a snapshot", stale))
	case d.inexact != nil:
		return d.fail(r, "value", d.inexact)
	}
	return nil
}

// applyRules adds the cells that the row has by the topic's other schemas. It returns a column in use for which that is unknown, or "".
func (d *decoder) applyRules(row *readable.Row) (stale string) {
	d.replaced = d.replaced[:0]
	for _, rule := range d.rulesFor(row) {
		column := d.columnOf([]byte(rule.name))
		if !d.observes(column) {
			continue
		}
		switch text, schema, verdict := rule.apply(row, &d.at); verdict {
		case kept:
			continue
		case replaced:
			d.add(column, jsonCell(text, schema), schema)
		case outdated:
			if d.uses(column) {
				stale = rule.name
			}
		}
		d.replaced = append(d.replaced, rule.name)
	}
	return stale
}

// isPlainObject reports whether d.object has the members of a value, and nothing more is needed.
func (d *decoder) isPlainObject(part schemajson.Part) bool {
	return !d.uses(Value) && part.Header == nil && d.exact == nil && d.table.values == (format{}) &&
		d.table.catalog.Reader.Scan(&d.object, part.Data) && d.object.Member("op") == nil
}

func (d *decoder) addFields(v *readable.Value, row *readable.Row) {
	position := 0
	for name, text := range readable.Members(row.Text) {
		if len(d.replaced) == 0 || !slices.Contains(d.replaced, string(name)) {
			schema := row.FieldSchema(position, name)
			if document := d.sentDocument(v, row, name, text, schema); document != nil {
				d.add(d.columnOf(name), cell.Cell{Kind: cell.JSON, Text: document}, schema)
			} else {
				d.addField(position, name, text, schema)
			}
		}
		position++
	}
	if d.usesType && row.Schema != nil && row.Schema.Name != "" && row.Schema.Name != avroUnion && readable.Member(row.Text, typeField) == nil {
		name := row.Schema.Name[strings.LastIndexByte(row.Schema.Name, '.')+1:]
		d.addField(position, []byte(typeField), readable.AppendString(nil, name), nil)
	}
	for _, name := range row.Unknown {
		if column := d.columnOf([]byte(name)); column >= 0 && row.Operation != "delete" && !slices.Contains(d.replaced, name) {
			d.add(column, cell.Cell{Kind: cell.Unknown}, row.FieldSchema(0, []byte(name)))
		}
	}
}

// sentDocument returns a captured column of JSON as it was sent, if its readable form may not be that: a json keeps its spaces, and the
// document null is a value. Otherwise it returns nil.
func (d *decoder) sentDocument(v *readable.Value, row *readable.Row, name, text []byte, s *data.Schema) []byte {
	if !d.table.IsLatest || s == nil || s.Name != jsonName || !d.observes(d.columnOf(name)) {
		return nil
	}
	if string(text) != null && cmp.Or(d.table.capture.types[string(name)], typeInSchema(s)) == "jsonb" {
		return nil
	}
	return v.Document(row, string(name))
}

func (d *decoder) addField(position int, name, text []byte, schema *data.Schema) {
	for position >= len(d.positions) {
		d.positions = append(d.positions, -1)
	}
	column := d.positions[position]
	if column < 0 || d.shape.columns[column].Name != string(name) {
		column = d.columnOf(name)
		d.positions[position] = column
	}
	switch {
	case !d.observes(column):
	case d.table.IsLatest && d.table.store == nil && d.operation == "" && readable.IsPlaceholder(text): // of a flattened event
		d.add(column, cell.Cell{Kind: cell.Unknown}, schema)
	case d.exact[string(name)] != "":
		d.addExact(column, jsonCell(text, schema), schema, d.exact[string(name)])
	case d.table.capture.isDocument(name, schema):
		d.add(column, documentCell(jsonCell(text, schema)), schema)
	default:
		d.add(column, jsonCell(text, schema), schema)
	}
}

func (d *decoder) addExact(column int, sent cell.Cell, schema *data.Schema, text string) {
	c := &d.shape.columns[column]
	if refined, proven, ok := refine(sent, schema, text); ok {
		c.typing.proven = max(c.typing.proven, proven)
		d.add(column, refined, schema)
	} else if d.add(column, cell.Cell{}, schema); d.uses(column) {
		advice := "leave that column out"
		if schema == nil {
			advice += ", or capture the table with a schema"
		}
		d.inexact = fmt.Errorf("the column %s cannot hold its value %.40q; %s", c.Name, text, advice)
	}
}

// columnOf returns the column of a field, which may be new, or -1 if there are too many.
func (d *decoder) columnOf(name []byte) int {
	if column, found := d.shape.byName[string(name)]; found {
		return column
	}
	if len(d.shape.byName) < MaxFields || len(d.shape.byName) < MaxFields*3/2 && d.table.catalog.Mentions(string(name)) {
		return d.shape.addField(string(name))
	}
	d.shape.overflown = true
	return -1
}

// eventTime returns when a connector made a change event, or 0.
func eventTime(event []byte) (nanoseconds int64) {
	finest := time.Second
	for name, text := range readable.Members(event) {
		var unit time.Duration
		switch string(name) {
		case "ts_ms":
			unit = time.Millisecond
		case "ts_us":
			unit = time.Microsecond
		case "ts_ns":
			unit = time.Nanosecond
		default:
			continue
		}
		if n, err := strconv.ParseInt(string(text), 10, 64); err == nil && unit < finest {
			nanoseconds, finest = n*int64(unit), unit
		}
	}
	return nanoseconds
}
