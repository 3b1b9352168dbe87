package avrodata

import (
	"bytes"
	"fmt"
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/schema/schemaformat/avro"
	"github.com/weirstream/weir/internal/schema/slab"
	"github.com/weirstream/weir/schema/data"
)

func scalarTypes() (all []string) {
	for _, plain := range []string{
		`'string'`, `'bytes'`, `'int'`, `'long'`, `'float'`, `'double'`, `'boolean'`, `{'type':'int','logicalType':'date'}`,
		`{'type':'long','logicalType':'timestamp-millis'}`, `{'type':'long','logicalType':'timestamp-micros'}`,
		`{'type':'bytes','logicalType':'decimal','precision':4,'scale':2}`, `{'type':'bytes','logicalType':'decimal','precision':64,'scale':2}`,
		`{'type':'fixed','name':'F','size':3,'logicalType':'decimal','precision':4,'scale':2}`,
	} {
		all = append(all, plain, `['null',`+plain+`]`, `[`+plain+`,'null']`)
	}
	return all
}

func TestDirectWritesEqualPlannedOnes(t *testing.T) {
	t.Parallel()
	values := []any{
		nil, "", "é", int64(math.MinInt64), int64(7), int32(-300), 1.5, true,
		[]byte{1},
		time.UnixMicro(-1500),
		data.Decimal{},
		data.NewDecimal(-128, 2), data.NewDecimal(128, 1), data.NewDecimal(math.MaxInt64, 2),
	}
	written := map[directKind]bool{}
	for _, s := range []*data.Schema{
		of(data.String), of(data.Int32), of(data.Int64), of(data.Float64), of(data.Bytes), decimal("2"), decimal("1"), decimal("x"),
		{Kind: data.Int64, Name: data.TimestampName},
		{Kind: data.Int32, Name: data.DateName},
		{Kind: data.Int64, Name: "io.debezium.time.MicroTimestamp"},
	} {
		for _, text := range scalarTypes() {
			n := parse(text).Root()
			write, err := (&planner{}).value(s, n)
			if err != nil {
				continue
			}
			d := directOf(s, n)
			for _, v := range values {
				if got := d.append(nil, v); got != nil {
					written[d.kind] = true
					if want, err := write(nil, v, 0); err != nil || !bytes.Equal(got, want) {
						t.Errorf("%v of %+v as %s is %x; want %x, %v", v, s, text, got, want, err)
					}
				}
			}
		}
	}
	if len(written) != int(directDecimal) {
		t.Errorf("only these kinds were written: %v", written)
	}
}

func TestRepeatedSourcesAreWrittenLikeOthers(t *testing.T) {
	t.Parallel()
	s := object("E", "n", of(data.Int64), "source", object("io.debezium.connector.x.Source", "a", of(data.String).OrNull()))
	caching, plain := must(NewWriter(s, Options{Values: &slab.Values{}})), must(NewWriter(s, Options{}))
	for i, a := range []any{"a", "a", "b", nil, nil, true, true, "b"} {
		v := data.Struct{int64(i) << 10, data.Struct{a}}
		if got, want := fmt.Sprint(caching.Append(nil, v)), fmt.Sprint(plain.Append(nil, v)); got != want {
			t.Errorf("%v is %s, want %s", v, got, want)
		}
	}
}

func FuzzReaderWithValues(f *testing.F) {
	for _, payload := range []string{"", "\x00", "\x01", "\x02\x02", "\x02\x04ab", "\x00\x02\xff", "\x12123456789", "abc", "12345678"} {
		f.Add([]byte(payload))
	}
	var schemas []*avro.Schema
	for _, text := range scalarTypes() {
		schemas = append(schemas, record(`{'name':'a','type':`+text+`}`))
	}
	var readers [][2]*Reader
	for _, s := range schemas {
		readers = append(readers, [2]*Reader{must(NewReader(s, Options{Values: &slab.Values{}})), must(NewReader(s, Options{}))})
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		for i, pair := range readers {
			own := bytes.Clone(payload)
			got, err := pair[0].Read(own)
			clear(own) // the value must not share it
			want, wantErr := pair[1].Read(payload)
			if fmt.Sprint(err) != fmt.Sprint(wantErr) || !reflect.DeepEqual(got.Data, want.Data) && fmt.Sprint(want.Data) != "[NaN]" {
				t.Errorf("%x of %s is %v, %v; want %v, %v", payload, schemas[i].Text(), got.Data, err, want.Data, wantErr)
			}
		}
	})
}
