package connectjson

import (
	"fmt"
	"testing"
)

func TestSchemalessNumbersKeepEveryDigit(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"100":                  "int64 100",
		"9007199254740993":     "int64 9007199254740993",
		"18446744073709551616": "data.Decimal 18446744073709551616",
		"104.99":               "float64 104.99",
		"100.00":               "float64 100",
		"-0.0":                 "float64 -0",
		"1.5E300":              "float64 1.5e+300",
		"0.30000000000000004":  "float64 0.30000000000000004",
		"9007199254740993.0":   "data.Decimal 9007199254740993.0",
		"12345678901.12345678": "data.Decimal 12345678901.12345678",
		"1e-400":               fmt.Sprintf("data.Decimal 0.%0400d", 1),
		"1e400":                fmt.Sprintf("data.Decimal 1%0400d", 0),
	} {
		v, err := Codec{}.Read(nil, []byte(text))
		if got := fmt.Sprintf("%T %v", v, v); got != want || err != nil {
			t.Errorf("%s is %s, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"1e99999", "[1e99999]", `{"a": 1e-99999}`} {
		if v, err := (Codec{}).Read(nil, []byte(text)); err == nil {
			t.Errorf("%s is %v, want an error", text, v)
		}
	}
}

func TestScaleOfADecimalIsBounded(t *testing.T) {
	t.Parallel()
	for scale, valid := range map[string]bool{"16383": true, "-1000": true, "2000000000": false, "-9223372036854775808": false} {
		text := []byte(`{"schema":{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"` + scale +
			`"}},"payload":"AQ=="}`)
		_, template, plain := readPlainly(Codec{}, text)
		if _, fast := template.Read(text); plain != valid || fast != valid {
			t.Errorf("scale %s: read %v, by the template %v; want %v", scale, plain, fast, valid)
		}
	}
}
