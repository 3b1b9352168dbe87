package decode

import (
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/internal/schema/slab"
)

func TestUsualValuesAreReadLikeOthers(t *testing.T) {
	east := time.FixedZone("east", 3600)
	values := []any{
		nil, "", "é", "\xff", "12.50", "-0.01", "0.00", "12.5", "12", "NaN", []byte("1"), int64(1), int64(math.MinInt32), int64(math.MaxInt32 + 1),
		1.5, true, time.UnixMicro(1).UTC(), time.Unix(1, 0).In(east),
	}
	var v slab.Values
	read := map[usualKind]bool{}
	for _, r := range []Decoder{
		{zone: time.UTC, numbers: "none"}, {zone: east, numbers: "best_fit"}, {zone: east, times: "micros_long"}, {zone: east, times: "nanos_string"},
	} {
		for kind := range strings.FieldsSeq("text bigint integer smallint float8 real bool bytea numeric date time timestamp timestamptz") {
			for _, c := range []database.Column{{}, {Precision: 9, Scale: 2, Zoned: true}, {Precision: 9, Unsigned: true}, {Precision: 3, Scale: -1}} {
				c.Kind = kind
				f := r.Field(c)
				for _, data := range values {
					if got := f.ReadUsual(&v, data); got != nil {
						read[f.usual] = true
						if want, err := r.Read(&f, data); err != nil || !reflect.DeepEqual(got, want) {
							t.Errorf("%#v of %+v is %#v; want %#v, %v", data, c, got, want, err)
						}
					}
				}
			}
		}
	}
	if len(read) != int(usualTimestamp) {
		t.Errorf("only these kinds were read: %v", read)
	}
}
