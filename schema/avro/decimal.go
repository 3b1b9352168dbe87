package avro

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	lib "github.com/twmb/avro"

	"github.com/weirstream/weir/internal/schema/retype"
	"github.com/weirstream/weir/schema/data"
)

// decimalTypes returns the options that make Avro's decimals data.Decimal.
func decimalTypes() []lib.SchemaOpt {
	return []lib.SchemaOpt{lib.CustomType{
		LogicalType: "decimal",
		GoType:      reflect.TypeFor[data.Decimal](),
		Encode:      encodeDecimal,
		Decode: func(v any, n *lib.SchemaNode) (any, error) {
			raw, _ := v.([]byte)
			if len(raw) == 0 {
				return nil, errors.New("the decimal has no digits")
			}
			return retype.DecimalOf(raw, n.Scale), nil
		},
	}, lib.CustomType{ // once decimals are custom, the library would write the bytes of a string as digits
		LogicalType: "decimal",
		GoType:      reflect.TypeFor[string](),
		Encode: func(v any, n *lib.SchemaNode) (any, error) {
			text, _ := v.(string)
			d, err := data.ParseDecimal(text)
			if err != nil {
				return nil, err
			}
			return encodeDecimal(d, n)
		},
	}}
}

func encodeDecimal(v any, n *lib.SchemaNode) (any, error) {
	d, _ := v.(data.Decimal)
	rounded := d.Round(n.Scale)
	if !rounded.Equal(d) || len(strings.TrimPrefix(rounded.Unscaled.String(), "-")) > n.Precision {
		return nil, fmt.Errorf("the number does not fit in decimal(%d,%d): round it, or widen the schema", n.Precision, n.Scale)
	}
	return retype.PaddedTwosComplement(rounded.Unscaled, n.Size), nil
}
