package remote

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/serde"
)

// Encode serializes a key. The result is not nil, which would mean no key.
func Encode[K any](s serde.Serde[K], topic string, key K) ([]byte, error) {
	b, err := s.Append(nil, topic, key)
	return append([]byte{}, b...), err
}

// format returns stored bytes as text. If the serde fails or the result is not text, it returns the bytes as such, and the error.
func format(c *untyped.Serde, topic string, stored []byte) (string, error) {
	decoded, err := c.DecodeAny(topic, stored)
	if err != nil {
		return formatBytes(stored), err
	}
	switch v := reflect.ValueOf(decoded); {
	case v.Kind() == reflect.String && !utf8.ValidString(v.String()): // JSON would make different keys look the same
		return formatBytes(stored), errors.New("the string is not valid UTF-8")
	case v.Kind() == reflect.String:
		return v.String(), nil
	case isBytes(v):
		return formatBytes(v.Bytes()), nil
	case len(stored) > 0 && stored[0] == '{' && !v.CanInt() && !v.CanUint() && !v.CanFloat() && utf8.Valid(stored) && json.Valid(stored):
		return string(stored), nil // the serde may write fields that package json would not
	}
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	if e.Encode(decoded) != nil || text.String() == "{}\n" { // such as NaN, or a struct without exported fields
		return fmt.Sprintf("%+v", decoded), nil //nolint:nilerr // this form needs no JSON
	}
	return strings.TrimSuffix(text.String(), "\n"), nil
}

// parse serializes a key that is written as format writes it.
func parse(c *untyped.Serde, topic, text string) ([]byte, error) {
	b, err := c.EncodeAny(topic, func(pointer any) error {
		switch v := reflect.ValueOf(pointer).Elem(); {
		case v.Kind() == reflect.String:
			v.SetString(text)
		case isBytes(v):
			b, err := parseBytes(text)
			v.SetBytes(b)
			return err
		default:
			if err := json.Unmarshal([]byte(text), pointer); err != nil {
				return fmt.Errorf("want the JSON of a %s: %w", v.Type(), err)
			}
		}
		return nil
	})
	return append([]byte{}, b...), err
}

func isBytes(v reflect.Value) bool {
	return v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8
}

const hexPrefix = "0x"

// formatBytes returns bytes as they are if they are printable, and otherwise in hexadecimal.
func formatBytes(b []byte) string {
	if text := string(b); utf8.Valid(b) && !strings.ContainsFunc(text, unicode.IsControl) && !strings.HasPrefix(text, hexPrefix) {
		return text
	}
	return hexPrefix + hex.EncodeToString(b)
}

func parseBytes(text string) ([]byte, error) {
	if digits, ok := strings.CutPrefix(text, hexPrefix); ok {
		return hex.DecodeString(digits)
	}
	return []byte(text), nil
}
