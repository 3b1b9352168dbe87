package oracle

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// doc returns a document of alternating names and values.
func doc(pairs ...any) bson.D {
	d := bson.D{}
	for pair := range slices.Chunk(pairs, 2) {
		d = append(d, bson.E{Key: fmt.Sprint(pair[0]), Value: pair[1]})
	}
	return d
}

func pick[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func relaxedJSON(v any) string {
	text := string(must(bson.MarshalExtJSON(doc("v", v), false, false)))
	return text[len(`{"v":`) : len(text)-1]
}

func decimal(text string) bson.Decimal128 { return must(bson.ParseDecimal128(text)) }

// nan is the NaN that MongoDB reads from text. That of package math has other bits.
var nan = math.Float64frombits(0x7ff8 << 48)

var someID = bson.ObjectID{0x65, 1, 2, 3, 4, 5, 6, 7, 8, 9, 0xa, 0xff}

// edgeValues has the values that every format carries.
var edgeValues = []any{
	nil, true, false,
	bson.MinKey{},
	bson.MaxKey{},
	bson.Undefined{},
	someID,
	bson.ObjectID{},
	bson.D{},
	bson.A{},
	bson.A{bson.A{}, nil},
	int32(0), int32(1), int32(math.MinInt32), int32(math.MaxInt32),
	int64(0), int64(1), int64(1<<53 + 1), int64(math.MinInt64), int64(math.MaxInt64),
	0.0, math.Copysign(0, -1), 1.0, 0.1, 1e7, 1e-4, 1e21, 1e23, float64(1 << 31), float64(1 << 63), 0.30000000000000004,
	nan, math.Inf(1), math.Inf(-1), math.MaxFloat64, math.SmallestNonzeroFloat64,
	decimal("0"), decimal("-0"), decimal("1"), decimal("1.00"), decimal("0E+3"), decimal("-0.000001"), decimal("1E-7"), decimal("1E-6176"),
	decimal("9.999999999999999999999999999999999E+6144"), decimal("NaN"), decimal("Infinity"), decimal("-Infinity"),
	bson.DateTime(0), bson.DateTime(-1), bson.DateTime(1772665200123), bson.DateTime(-62135596800001), bson.DateTime(253402300800000),
	bson.DateTime(math.MinInt64), bson.DateTime(math.MaxInt64),
	bson.Timestamp{},
	bson.Timestamp{T: 1, I: 2},
	bson.Timestamp{T: math.MaxUint32, I: math.MaxUint32},
	bson.Binary{Data: []byte{}},
	bson.Binary{Data: []byte{0, 0xfb, 0xff}},
	bson.Binary{Subtype: 1, Data: []byte{1}},
	bson.Binary{Subtype: 2, Data: []byte("old")},
	bson.Binary{Subtype: 3, Data: []byte("0123456789abcdef")},
	bson.Binary{Subtype: 4, Data: []byte("0123456789abcdef")},
	bson.Binary{Subtype: 5, Data: []byte("0123456789abcdef")},
	bson.Binary{Subtype: 9, Data: []byte{3, 0, 1}},
	bson.Binary{Subtype: 0x80, Data: []byte{1}},
	bson.Binary{Subtype: 0xff, Data: []byte{1, 2}},
	bson.Regex{},
	bson.Regex{Pattern: `^a/"\d+é$`, Options: "imsx"},
	bson.Symbol(""), bson.Symbol("symbol"),
	bson.DBPointer{DB: "shop.orders", Pointer: someID},
	bson.JavaScript(`f("é")`),
	bson.CodeWithScope{Code: "x", Scope: doc("x", int64(1), "y", bson.A{1.0})},
	bson.CodeWithScope{Scope: bson.D{}},
	"", "null", "NaN", "1", "$a", "$$ROOT", "$$REMOVE", `{"$date": 1}`, "a\x00b", "\"\\/\b\f\n\r\t\x7f", "\u2028\ufeff\ufffd\uffff\U0010ffff", "订单 😀",
	doc("$ref", "plain", "$id", int32(1)), doc("$set", doc("a", int32(1))), doc("$literal", "$a"), doc("$gt", int32(0)), doc("$each", bson.A{"a"}),
}

// binaryValues has the values that only BSON carries.
var binaryValues = []any{
	math.Float64frombits(0xfff8<<48 | 7), bson.NewDecimal128(0xfc<<56, 0), bson.NewDecimal128(0x7e<<56, 1), bson.NewDecimal128(0x6c10<<48, 1),
	doc("$date", int32(1)), doc("$oid", someID.Hex()), doc("$numberLong", "1"), doc("$regex", "a", "$options", "i"), doc("$undefined", true),
}

// edgeIDs has no two ids that MongoDB treats as equal, and none that equals a numbered id.
var edgeIDs = []any{
	bson.MinKey{},
	bson.MaxKey{},
	nil, true, false, nan, math.Inf(1), math.Inf(-1), math.Copysign(0, -1), int64(math.MinInt64), int64(math.MaxInt64),
	int64(1<<53 + 1), float64(1 << 53), decimal("1E+6000"), decimal("0.1"), 0.1, "", "$a", "a.b", "a\x00b", "订单 😀",
	bson.D{},
	doc("a", nil),
	doc("a", int32(1), "b", int32(2)), doc("b", int32(2), "a", int32(1)), doc("a", bson.A{int32(1)}), doc("a", bson.Regex{Pattern: "a"}),
	bson.DateTime(-1),
	bson.Binary{Data: []byte{}},
	bson.Binary{Subtype: 0x80, Data: []byte{1}},
	bson.JavaScript("f()"), bson.Symbol("symbol"),
}

var (
	plainNames = []string{"a", "b", "c", "d", "e", "f", "list", "n"}
	// There is no field "x", because an update event cannot describe changes of both "x.y" and y in x.
	oddNames = []string{"", "0", "1", "01", "-1", "x.y", "x.0", "x.z.", "x..z", "$p", "$", "$[]", "é 😀", `"\`, "__proto__", "fullDocument"}
)

// generator makes the values that a route can carry.
type generator struct {
	rand   *rand.Rand
	values []any
	twins  bool // ids come in several forms that are equal
}

func newGenerator(r route) generator {
	g := generator{rand: rand.New(rand.NewPCG(r.seed, 2)), values: slices.Clone(edgeValues), twins: r.twins}
	if r.format == rawBSON {
		g.values = append(g.values, binaryValues...)
	}
	return g
}

// id returns the id with a number. Neighboring numbers are far apart in the index.
func (g generator) id(collection string, n int) any {
	if n < len(edgeIDs) {
		return edgeIDs[n]
	}
	form, mixed := n/10, n*7919%10007
	if g.twins && g.rand.IntN(4) == 0 {
		form++
	}
	switch kind := n % 10; {
	case kind < 2 || collection == folded && kind < 8:
		text := fmt.Sprint([]string{"a", "é", "z", "_", "ω"}[mixed%5], "key", n)
		if collection == folded && form%2 == 0 {
			return strings.ToUpper(text)
		}
		return text
	case kind < 4:
		return []any{int32(n), int64(n), float64(n)}[form%3]
	default:
		return []any{
			bson.ObjectID{byte(mixed), byte(n >> 8), byte(n)},
			bson.Binary{Subtype: 4, Data: fmt.Appendf(nil, "%08d%08d", mixed, n)},
			decimal(fmt.Sprint(n, ".50")),
			bson.Timestamp{T: uint32(mixed), I: uint32(n)},
			bson.DateTime(int64(n-100) * 1e12), doc("tenant", pick(rand.New(rand.NewPCG(uint64(n), 0)), "a", "B", "c"), "n", int64(n)),
		}[kind-4]
	}
}

// document returns a document without an id. It is padded, because the server sends an update as a replacement if that is shorter.
func (g generator) document() bson.D {
	return append(doc(secret, strings.Repeat("s", 8), "padding", strings.Repeat("p", 150)), g.fields(3+g.rand.IntN(6), 0)...)
}

func (g generator) name() string {
	if g.rand.IntN(4) == 0 {
		return pick(g.rand, oddNames...)
	}
	return pick(g.rand, plainNames...)
}

func (g generator) fields(n, depth int) bson.D {
	d := bson.D{}
	for range n {
		d = withField(d, g.name(), g.value(depth+1))
	}
	return d
}

// withField sets a field in its place, or appends it.
func withField(d bson.D, name string, value any) bson.D {
	d = slices.Clone(d)
	if i := slices.IndexFunc(d, func(e bson.E) bool { return e.Key == name }); i >= 0 {
		d[i].Value = value
		return d
	}
	return append(d, bson.E{Key: name, Value: value})
}

func (g generator) value(depth int) any {
	switch n := g.rand.IntN(200); {
	case n == 0:
		return g.nested(60)
	case n < 40 && depth < 4:
		return g.fields(g.rand.IntN(5), depth)
	case n < 80 && depth < 4:
		list := bson.A{}
		for range g.rand.IntN(7) {
			list = append(list, g.value(depth+2))
		}
		return list
	case n < 95:
		return g.text()
	case n < 110:
		return g.number()
	default:
		return pick(g.rand, g.values...)
	}
}

func (g generator) nested(depth int) any {
	if depth == 0 {
		return g.number()
	}
	inner := g.nested(depth - 1)
	return pick[any](g.rand, bson.A{inner}, doc(g.name(), inner))
}

func (g generator) number() any {
	double := math.Float64frombits(g.rand.Uint64())
	if math.IsNaN(double) {
		double = nan
	}
	return pick[any](g.rand, g.rand.Int32N(100), -g.rand.Int64(), double, g.rand.Float64(),
		decimal(fmt.Sprint(g.rand.Int64(), "E", g.rand.IntN(60)-40)))
}

// text returns characters from all of Unicode.
func (g generator) text() string {
	var text strings.Builder
	for range g.rand.IntN(40) {
		if r := g.rand.Int32N(pick[rune](g.rand, 0x80, 0x800, 0x10000, unicode.MaxRune+1)); !utf16.IsSurrogate(r) {
			text.WriteRune(r)
		}
	}
	return text.String()
}
