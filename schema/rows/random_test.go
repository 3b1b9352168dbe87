package rows_test

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema"
	"github.com/weirstream/weir/schema/avro"
	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/jsonschema"
	"github.com/weirstream/weir/schema/protobuf"
	"github.com/weirstream/weir/schema/rows"
)

type randomRow struct {
	Small  int8
	Large  int64
	Narrow float32
	Wide   float64
	Text   string
	Bytes  []byte
	Free   data.Decimal
	Fixed  data.Decimal `row:",scale=3"`
	Zoned  time.Time
	Millis time.Time     `row:",millis"`
	Day    time.Time     `row:",date"`
	Span   time.Duration `row:",micros"`
	Prices map[int32]data.Decimal
}

// retypedRow is randomRow with other units and scales.
type retypedRow struct {
	Small  int8
	Large  int64
	Narrow float32
	Wide   float64
	Text   string
	Bytes  []byte
	Free   data.Decimal `row:",scale=3"`
	Fixed  data.Decimal
	Zoned  time.Time `row:",micros"`
	Millis time.Time
	Day    time.Time `row:",millis"`
	Span   time.Duration
	Prices map[int32]data.Decimal `row:",scale=3"`
}

func newRandomRow(r *rand.Rand) randomRow {
	signed := func(bits int) int64 { return int64(r.Uint64()) >> (64 - bits + r.IntN(bits)) }
	decimal := func() data.Decimal {
		return data.Decimal{Unscaled: new(big.Int).Lsh(big.NewInt(signed(64)), r.UintN(70)), Scale: 3}
	}
	return randomRow{
		Small: int8(signed(8)), Large: signed(64), Narrow: float32(math.Ldexp(r.NormFloat64(), r.IntN(240)-120)),
		Wide: math.Ldexp(r.NormFloat64(), r.IntN(2000)-1000), Text: string([]rune{r.Int32N(128), r.Int32N(0x20000)}),
		Bytes: big.NewInt(signed(64)).Bytes(), Free: decimal(), Fixed: decimal(), Zoned: time.UnixMicro(signed(62)).UTC(),
		Millis: time.UnixMilli(signed(52)).UTC(), Day: time.Unix(signed(26)*86400, 0).UTC(), Span: time.Duration(signed(53)) * 1000,
		Prices: map[int32]data.Decimal{int32(signed(32)): decimal()},
	}
}

func TestRandomRowsSurvive(t *testing.T) {
	t.Parallel()
	serdes := map[string]rows.Codec[randomRow]{"envelope": rows.Serde[randomRow]()}
	for name, f := range map[string]rowFormat{"avro": avro.Rows, "protobuf": protobuf.Rows, "json": jsonschema.Rows} {
		client := registrytest.New().Client()
		if _, err := rows.Serde[retypedRow](f(client)).Append(nil, "t", retypedRow{}); err != nil {
			t.Fatal(err)
		}
		serdes[name] = rows.Serde[randomRow](f(registrytest.New().Client()))
		serdes[name+", retyped"] = rows.Serde[randomRow](f(client, schema.UseLatest()))
	}
	for name, serde := range serdes {
		r := rand.New(rand.NewPCG(1, 2))
		for range 50 {
			want := newRandomRow(r)
			record, err := serde.Append(nil, "t", want)
			if err != nil {
				t.Errorf("%s: %v: %v", name, want, err)
				break
			}
			if got, err := serde.Decode("t", record); err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%s: got %v, %v; want %v", name, got, err, want)
				break
			}
		}
	}
}
