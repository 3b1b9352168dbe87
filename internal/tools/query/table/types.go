package table

import (
	"slices"
	"time"

	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/value"
	"github.com/weirstream/weir/schema/data"
)

// A field has the family of most of its first values, and keeps it. Within a family, a later value widens the type, which loses nothing:
// integers to numerics, and dates to timestamps. Text and JSON hold any value. In another family, one of a different family is an error
// of its record; if the first values have one already, the column is mixed, and can only be shown or cast.

type family uint8

// The families. Of two that are equally frequent, the first wins.
const (
	noFamily family = iota
	numbers
	instants
	booleans
	binaries
	documents
	texts
)

func familyOfKind(k cell.Kind) family {
	switch k {
	case cell.Null, cell.Unknown, cell.Failure:
		return noFamily
	case cell.Bool:
		return booleans
	case cell.Time:
		return instants
	case cell.Bytes:
		return binaries
	case cell.JSON:
		return documents
	case cell.Text:
		return texts
	default:
		return numbers
	}
}

// typing is what a column's values say of its type, beyond their kinds.
type typing struct {
	counts      [texts + 1]int
	family      family // set at the end of the first scan that has a value
	isMixed     bool
	instant     value.Type // the widest
	hasDuration bool       // a text ends like one
	proven      value.Type // by a value of [exactValues], where the field has another
}

func (t *typing) observe(c cell.Cell) {
	t.counts[familyOfKind(c.Kind)]++
	if c.Kind == cell.Text && len(c.Text) > 0 && c.Text[len(c.Text)-1] == 's' {
		t.hasDuration = true
	} else if c.Kind == cell.Time && t.instant != value.TimestampTZ {
		t.instant = max(t.instant, instantType(c.Text))
	}
}

func instantType(text []byte) value.Type {
	switch _, _, hasOffset, isFinite := cell.ParseISO(text); {
	case hasOffset:
		return value.TimestampTZ
	case isFinite && len(text) > len(time.DateOnly):
		return value.Timestamp
	}
	return value.Date
}

func (t *typing) merge(other typing) {
	t.instant, t.hasDuration = max(t.instant, other.instant), t.hasDuration || other.hasDuration
	t.proven = max(t.proven, other.proven)
	counts, total := other.counts[numbers:], 0
	for _, n := range counts {
		total += n
	}
	if most := slices.Max(counts); t.family == noFamily && most > 0 {
		t.family, t.isMixed = numbers+family(slices.Index(counts, most)), most < total
	}
}

// Type returns the type of a column, for the records that were read so far.
func (t *Table) Type(column int) value.Type {
	c := &t.shape.columns[column]
	if column < FirstField {
		return t.ownType(column, c)
	}
	return t.capturedType(c, t.sentType(c))
}

// sentType returns the type that the schemas and the values of a field give it.
func (t *Table) sentType(c *Column) value.Type {
	// A string that looks like a time is text if others do not, or if a table has declared it so.
	isDeclared := c.Schema != nil && c.Schema.Name == "" && t.isOfChanges()
	switch f := c.typing.family; {
	case c.SchemaKinds == 1<<data.String && (c.Kinds.Has(cell.Text) || isDeclared):
		return c.typeIn(texts, format{})
	case c.typing.isMixed && f < documents && t.catalog.OnError != Skip && t.catalog.OnError != Keep:
		return value.Mixed
	default:
		return c.typeIn(f, format{})
	}
}

// ownType is for the columns that every table has. A key or a value has no declared type to violate, and among words, 42 is a word too.
func (t *Table) ownType(column int, c *Column) value.Type {
	fixed := map[int]value.Type{
		Partition: value.Int8, Offset: value.Int8, Timestamp: value.TimestampTZ, WindowStart: value.TimestampTZ, WindowEnd: value.TimestampTZ,
		Operation: value.Text, Headers: value.JSONB,
	}
	if typ, isFixed := fixed[column]; isFixed {
		return typ
	}
	var families []family
	for k := cell.Bool; k <= cell.Bytes; k++ {
		if c.Kinds.Has(k) {
			families = append(families, familyOfKind(k))
		}
	}
	switch families = slices.Compact(families); {
	case len(families) == 0:
		return value.Unknown
	case len(families) == 1:
		return c.typeIn(families[0], map[int]format{Key: t.keys, Value: t.values}[column])
	case c.Kinds.Has(cell.Bytes):
		return value.Mixed
	case c.Kinds.Has(cell.Text) || c.Kinds.Has(cell.Time):
		return value.Text
	}
	return value.JSONB
}

func (c *Column) typeIn(f family, binary format) value.Type {
	switch f {
	case numbers:
		return c.numberType(binary)
	case instants:
		return max(c.typing.instant, value.Date)
	case texts:
		return c.textType()
	default:
		return [...]value.Type{booleans: value.Bool, binaries: value.Bytes, documents: value.JSONB}[f]
	}
}

// numberType makes a number without a schema exact.
func (c *Column) numberType(binary format) value.Type {
	const short, floats = 1<<data.Int8 | 1<<data.Int16, 1<<data.Float32 | 1<<data.Float64
	switch kinds := c.SchemaKinds; {
	case c.typing.proven == value.Numeric:
		return value.Numeric
	case kinds == 1<<data.Float32, binary.isFloat && binary.width == 4:
		return value.Float4
	case kinds&floats != 0, binary.isFloat:
		return value.Float8
	case c.Kinds&cell.Set(cell.HugeInt, cell.Decimal, cell.Float) != 0, c.Schema != nil && retype.IsDecimal(c.Schema):
		return value.Numeric
	case kinds&^short == 0:
		return value.Int2
	case kinds&^(short|1<<data.Int32) == 0:
		return value.Int4
	}
	return value.Int8
}

func (c *Column) textType() value.Type {
	switch {
	case c.typing.proven == value.TimeTZ:
		return value.TimeTZ
	case c.Schema == nil || c.SchemaKinds != 1<<c.Schema.Kind:
		return value.Text
	case c.Schema.Name == zonedTime:
		return value.TimeTZ
	}
	switch counts, unit := retype.TimeType(c.Schema); {
	case unit == 0 || counts == "timestamp":
		return value.Text
	case counts == "time" && !c.typing.hasDuration: // MySQL's can be longer than a day
		return value.Time
	}
	return value.Interval
}

// strictColumn is a column that holds only the values of its family.
type strictColumn struct {
	index  int
	name   string
	typ    value.Type
	family family
}

// Strict makes a value that the type of its column cannot hold an error of its record.
func (s *Scanner) Strict() {
	for i := FirstField; i < len(s.used); i++ {
		c, typ := s.table.shape.columns[i], s.table.Type(i)
		if s.used[i] && c.typing.family != noFamily && c.typing.family < documents && !typ.IsHeldAsJSON() && !typ.IsText() {
			s.strict = append(s.strict, strictColumn{i, c.Name, typ, c.typing.family})
		}
	}
}
