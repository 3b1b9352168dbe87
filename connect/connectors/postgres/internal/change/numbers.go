package change

import (
	"cmp"
	"encoding/hex"
	"errors"
	"math/big"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/retype"
)

// errSpecial is returned for NaN and infinity, which a decimal cannot represent.
var errSpecial error = &plugin.TaskError{
	Cause: errors.New("a decimal cannot represent this value"), Remedy: "set decimal.handling.mode=string or double",
}

// numeric returns the codec for numeric(precision, scale). Without a modifier, each value has its own scale.
func (f *Format) numeric(modifier int32) codec {
	precision, scale := 0, 0
	if modifier >= 4 {
		precision, scale = int((modifier-4)>>16)&0xffff, int(int16((modifier-4)<<5)>>5) // the scale is a signed 11-bit number
	}
	switch {
	case f.Decimals == "double":
		return codec{
			schema: plugin.Schema{Kind: plugin.Float64}, zero: float64(0),
			read: func(text string) (any, error) { return strconv.ParseFloat(text, 64) },
		}
	case f.Decimals == "string":
		return codec{schema: plugin.Schema{Kind: plugin.String}, zero: "0", placeholder: f.Placeholder, read: func(text string) (any, error) {
			return cmp.Or(specialName(text), text), nil
		}}
	case modifier < 4:
		return variableScale()
	}
	s := debezium.DecimalSchema(precision, scale)
	return codec{schema: s, zero: plugin.Decimal{Unscaled: new(big.Int), Scale: scale}, read: func(text string) (any, error) {
		if specialName(text) != "" {
			return nil, errSpecial
		}
		d, err := plugin.ParseDecimal(text)
		if err == nil && d.Scale != scale {
			d, _ = d.Rescale(scale)
		}
		return d, err
	}}
}

// specialName returns Debezium's name for NaN or an infinity, and "" for other numbers.
func specialName(text string) string {
	switch text {
	case "NaN":
		return "NAN"
	case "Infinity":
		return "POSITIVE_INFINITY"
	case "-Infinity":
		return "NEGATIVE_INFINITY"
	}
	return ""
}

// variableScale returns the codec for decimals that each have their own scale.
func variableScale() codec {
	s := named(plugin.Object, "io.debezium.data.VariableScaleDecimal")
	s.Doc = "Variable scaled decimal"
	s.Fields = []plugin.Field{
		{Name: "scale", Schema: &plugin.Schema{Kind: plugin.Int32}},
		{Name: "value", Schema: &plugin.Schema{Kind: plugin.Bytes}},
	}
	return codec{schema: s, zero: plugin.Struct{int32(0), []byte{0}}, read: func(text string) (any, error) {
		if specialName(text) != "" {
			return nil, errSpecial
		}
		if strings.Contains(text, ".") {
			text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
		}
		d, err := plugin.ParseDecimal(text)
		if err != nil {
			return nil, err
		}
		return plugin.Struct{int32(d.Scale), retype.TwosComplement(d.Unscaled)}, nil
	}}
}

// money returns the codec for money. The session's lc_monetary makes the server format it as "$1,234.50".
func (f *Format) money() codec {
	digits := func(text string) string {
		negative := strings.HasPrefix(text, "-") || strings.HasPrefix(text, "(")
		text = strings.Map(func(r rune) rune {
			if r >= '0' && r <= '9' || r == '.' {
				return r
			}
			return -1
		}, text)
		if negative {
			return "-" + text
		}
		return text
	}
	if f.Decimals != "precise" {
		x := f.numeric(-1)
		read := x.read
		x.read = func(text string) (any, error) { return read(digits(text)) }
		return x
	}
	s := named(plugin.Bytes, plugin.DecimalName)
	s.Params = map[string]string{plugin.ScaleParam: strconv.Itoa(f.MoneyDigits)}
	return codec{schema: s, zero: plugin.Decimal{Unscaled: new(big.Int), Scale: f.MoneyDigits}, read: func(text string) (any, error) {
		d, err := plugin.ParseDecimal(digits(text))
		if err == nil {
			d, _ = d.Rescale(f.MoneyDigits)
		}
		return d, err
	}}
}

// binary returns the codec for bytea and bit strings.
func (f *Format) binary(name string, modifier int32) (codec, bool) {
	switch name {
	case "bytea":
		return f.encoded(func(text string) ([]byte, error) {
			text, ok := strings.CutPrefix(text, `\x`)
			if !ok {
				return nil, errors.New(`bytes do not begin with \x`)
			}
			return hex.DecodeString(text)
		}), true
	case "bit", "varbit":
		if modifier == 1 || modifier < 0 && name == "bit" {
			return codec{
				schema: plugin.Schema{Kind: plugin.Bool}, zero: false,
				read: func(text string) (any, error) { return strings.Contains(text, "1"), nil },
			}, true
		}
		length := int32(1<<31 - 1)
		if modifier > 0 {
			length = modifier
		}
		return codec{schema: debezium.BitsSchema(int(length)), zero: []byte{}, read: bits}, true
	}
	return codec{}, false
}

// bits converts a bit string to little-endian bytes.
func bits(text string) (any, error) {
	raw := make([]byte, (len(text)+7)/8)
	for i := range len(text) {
		if text[len(text)-1-i] == '1' {
			raw[i/8] |= 1 << (i % 8)
		}
	}
	for len(raw) > 0 && raw[len(raw)-1] == 0 {
		raw = raw[:len(raw)-1]
	}
	return raw, nil
}

// encoded returns the codec for binary values, following binary.handling.mode.
func (f *Format) encoded(raw func(text string) ([]byte, error)) codec {
	encode := debezium.BinaryEncoder(f.Binary)
	if encode == nil {
		return codec{
			schema: plugin.Schema{Kind: plugin.Bytes}, zero: []byte{}, placeholder: []byte(f.Placeholder),
			read: func(text string) (any, error) { return raw(text) },
		}
	}
	return codec{
		schema: plugin.Schema{Kind: plugin.String}, zero: "", placeholder: encode([]byte(f.Placeholder)), isEncoded: true,
		read: func(text string) (any, error) {
			b, err := raw(text)
			return encode(b), err
		},
	}
}
