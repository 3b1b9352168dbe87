package databases

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

// sample is a random value, with the facts that an oracle needs about how it was generated.
type sample struct {
	schema *plugin.Schema
	data   any

	number  *big.Rat  // set for finite numbers, booleans and numeric strings
	at      time.Time // set for times and time strings
	part    string    // the meaningful part of at: date, time, local or instant
	json    string    // set for objects and lists
	items   []sample  // set for lists
	isList  bool
	special bool // NaN or infinite
}

func (s sample) String() string { return fmt.Sprintf("%T %.200q", s.data, fmt.Sprint(s.data)) }

// sampler generates samples, many of them at the limits of some column type.
type sampler struct{ *rand.Rand }

func pickOne[T any](r sampler, from ...T) T { return from[r.IntN(len(from))] }

func rational(text string) *big.Rat {
	n, ok := new(big.Rat).SetString(text)
	if !ok {
		panic(text)
	}
	return n
}

func (r sampler) any() sample {
	return pickOne(r, r.number, r.number, r.text, r.bytes, r.time, r.object, r.specialFloat, func() sample { return r.list(r.number) })()
}

func (r sampler) digits(maxDigits int) string {
	digits := make([]byte, 1+r.IntN(maxDigits))
	for i := range digits {
		digits[i] = "01234567899900"[r.IntN(14)]
	}
	return string(digits)
}

func (r sampler) number() sample {
	text := pickOne(r, "", "-") + r.digits(pickOne(r, 1, 2, 4, 8, 20, 40))
	switch r.IntN(5) {
	case 0:
		edge := new(big.Int).Lsh(big.NewInt(pickOne[int64](r, 1, -1)), pickOne[uint](r, 0, 7, 8, 11, 15, 16, 23, 24, 31, 32, 53, 63, 64))
		text = edge.Add(edge, big.NewInt(r.Int64N(3)-1)).String()
	case 1, 2:
		text += "." + r.digits(pickOne(r, 1, 2, 3, 10, 35))
	case 3:
		text += pickOne(r, "", "", ".0", "e2", "e-2", "e36", "e-50", "e300")
	}
	n := rational(text)
	switch r.IntN(9) {
	case 0, 1:
		return sample{schema: pickOne(r, nil, kind(plugin.String)), data: text, number: n}
	case 2, 3:
		if f, _ := n.Float64(); !math.IsInf(f, 0) {
			return sample{schema: pickOne(r, nil, kind(plugin.Float64)), data: f, number: rational(strconv.FormatFloat(f, 'g', -1, 64))}
		}
	case 4:
		if f, _ := n.Float32(); !math.IsInf(float64(f), 0) {
			return sample{schema: kind(plugin.Float32), data: f, number: rational(strconv.FormatFloat(float64(f), 'g', -1, 32))}
		}
	case 5, 6, 7:
		if i := n.Num().Int64(); n.IsInt() && n.Num().IsInt64() {
			if int64(int16(i)) == i {
				return pickOne(r, sample{schema: kind(plugin.Int16), data: int16(i), number: n}, sample{data: i, number: n},
					sample{data: i&1 == 1, number: big.NewRat(i&1, 1)})
			}
			return sample{data: i, number: n}
		}
	}
	schema, d := decimal(text)
	return sample{schema: schema, data: d, number: n}
}

func (r sampler) specialFloat() sample {
	return sample{data: pickOne(r, math.NaN(), math.Inf(1), math.Inf(-1)), special: true}
}

func (r sampler) text() sample {
	var text strings.Builder
	for range r.IntN(pickOne(r, 3, 8)) {
		text.WriteString(pickOne(r, "a", "a", "b", "A", "é", "ж", "🍵", " ", " ", "\t", "'", `"`, `\`, ",", "{", "NULL"))
	}
	return sample{data: pickOne(r, text.String(), text.String(), text.String(), text.String()+"      ",
		text.String()+"\x00", text.String()+"\xff", strings.Repeat("é", 126)+text.String())}
}

func (r sampler) member() sample {
	return sample{data: pickOne(r, "a", "b", "A", "a ", "it's", "", "a,b", "b,a", "a,a", "c")}
}

func (r sampler) bytes() sample {
	raw := make([]byte, r.IntN(6))
	for i := range raw {
		raw[i] = pickOne[byte](r, 0, 1, ' ', 'a', '\\', '"', 0xff)
	}
	return sample{schema: kind(plugin.Bytes), data: raw}
}

func (r sampler) time() sample {
	at := time.Date(pickOne(r, 1900, 1975, 2026, 2026, 2037, 9000), time.Month(1+r.IntN(12)), 1+r.IntN(20),
		pickOne(r, 0, 12, 23), pickOne(r, 0, 59), pickOne(r, 0, 59), pickOne(r, 0, 0, 5e8, 123e6, 999999e3, r.IntN(1e9)), time.UTC)
	date := at.Truncate(24 * time.Hour)
	clock := time.Unix(0, 0).UTC().Add(at.Sub(date))
	named := func(name string) *plugin.Schema { return &plugin.Schema{Kind: plugin.Int64, Name: name} }
	zoned := at.In(time.FixedZone("", pickOne(r, 0, -5*3600, 5*3600+1800)))
	return pickOne(r,
		sample{schema: named(plugin.DateName), data: date, at: date, part: "date"},
		sample{schema: named(plugin.TimeName), data: clock, at: clock, part: "time"},
		sample{schema: named(plugin.TimestampName), data: at, at: at.In(sinkZone), part: "instant"},
		sample{data: date.Format(time.DateOnly), at: date, part: "date"},
		sample{data: clock.Format("15:04:05.999999999"), at: clock, part: "time"},
		sample{data: zoned.Format(time.RFC3339Nano), at: zoned, part: "instant"},
		sample{data: at.Format("2006-01-02" + pickOne(r, "T", " ") + "15:04:05.999999999"), at: at, part: "local"},
	)
}

// sinkZone is the db.timezone of the property test.
var sinkZone = time.FixedZone("Etc/GMT-3", 3*3600)

func (r sampler) object() sample {
	n, word := r.number(), pickOne(r, "", `a"\`, "<é🍵>")
	for _, isString := n.data.(string); isString || n.schema != nil; _, isString = n.data.(string) {
		n = r.number()
	}
	quoted, _ := json.Marshal(word)
	text := fmt.Sprintf(`{"n": %v, "s": %s, "l": [[], null, {}]}`, n.data, quoted)
	return pickOne(r,
		sample{data: map[string]any{"n": n.data, "s": word, "l": []any{[]any{}, nil, map[string]any{}}}, json: text},
		sample{data: text, json: text},
		sample{data: map[string]any{}, json: "{}"},
	)
}

func (r sampler) list(item func() sample) sample {
	s := sample{isList: true}
	data := []any{}
	for range r.IntN(3) {
		next := item()
		if len(s.items) > 0 && r.IntN(3) == 0 {
			next = sample{}
		}
		s.items, data = append(s.items, next), append(data, next.data)
	}
	if s.data = data; len(data) == 0 {
		s.json = "[]"
	}
	return s
}
