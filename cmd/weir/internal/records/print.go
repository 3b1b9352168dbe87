package records

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/streams/serde"
)

const isoMillis = "2006-01-02T15:04:05.000Z"

// printFunc prints one record.
type printFunc func(*kgo.Record) error

func (f *consumeFlags) printer(c *cli.CLI) (printFunc, error) {
	key, errKey := parseType("--key-type", f.keyType)
	value, errValue := parseType("--value-type", f.valueType)
	if err := errors.Join(errKey, errValue); err != nil {
		return nil, err
	}
	write, err := f.writer(c)
	if err != nil {
		return nil, err
	}
	return func(r *kgo.Record) error {
		keyText, err := key.text(r, r.Key)
		if err != nil {
			return err
		}
		valueText, err := value.text(r, r.Value)
		if err != nil {
			return err
		}
		return write(r, keyText, valueText)
	}, nil
}

// writer returns a function that writes a record. key and value are the decoded text, or nil if they were not decoded.
func (f *consumeFlags) writer(c *cli.CLI) (func(r *kgo.Record, key, value *string) error, error) {
	if c.JSON() {
		enc := json.NewEncoder(c.Out)
		enc.SetEscapeHTML(false)
		return func(r *kgo.Record, key, value *string) error {
			j := toJSON(r)
			j.KeyText, j.ValueText = key, value
			return enc.Encode(j)
		}, nil
	}
	verbs := strings.NewReplacer("%%", "%%", "%h", "%h{%k=%v }", "%d{iso}", "%d{go["+isoMillis+"]}")
	formatter, err := kgo.NewRecordFormatter(verbs.Replace(f.format))
	if err != nil {
		return nil, cli.Usagef("--format: %w", err)
	}
	var line []byte
	return func(r *kgo.Record, key, value *string) error {
		if key != nil {
			r.Key = []byte(*key)
		}
		if value != nil {
			r.Value = []byte(*value)
		}
		line = formatter.AppendRecord(line[:0], r)
		_, err := c.Out.Write(line)
		return err
	}, nil
}

// decoder turns a key or a value into text.
type decoder func([]byte) (string, error)

// dataType is the value of --key-type or --value-type.
type dataType struct {
	flag, name string
	decode     decoder // nil for strings, which are printed as they are
}

func parseType(flag, name string) (dataType, error) {
	t := dataType{flag: flag, name: name}
	if name == "string" {
		return t, nil
	}
	if t.decode = decoderFor(name); t.decode == nil {
		return t, cli.Usagef("%s %s: want string, hex, int32, int64, float64, windowed[:TYPE] or session[:TYPE]", flag, name)
	}
	return t, nil
}

// text decodes b, which is a part of r. It returns nil if there is nothing to decode.
func (t dataType) text(r *kgo.Record, b []byte) (*string, error) {
	if t.decode == nil || b == nil {
		return nil, nil
	}
	text, err := t.decode(b)
	if err != nil {
		return nil, fmt.Errorf("%s-%d, offset %d: cannot decode with %s %s: %w; %[4]s hex shows the bytes",
			r.Topic, r.Partition, r.Offset, t.flag, t.name, err)
	}
	return &text, nil
}

// decoderFor returns nil for an unknown type. The names of Java's types are accepted too.
func decoderFor(name string) decoder {
	switch name {
	case "string":
		return func(b []byte) (string, error) { return string(b), nil }
	case "hex":
		return func(b []byte) (string, error) { return hex.EncodeToString(b), nil }
	case "int32", "int":
		return number(serde.Int32(), func(n int32) string { return strconv.Itoa(int(n)) })
	case "int64", "long":
		return number(serde.Int64(), func(n int64) string { return strconv.FormatInt(n, 10) })
	case "float64", "double":
		return number(serde.Float64(), formatFloat)
	case "windowed", "session":
		name += ":string"
	}
	kind, inner, _ := strings.Cut(name, ":")
	if kind != "windowed" && kind != "session" {
		return nil
	}
	if key := decoderFor(inner); key != nil {
		return windowed(key, kind == "session")
	}
	return nil
}

func number[T any](s serde.Serde[T], format func(T) string) decoder {
	return func(b []byte) (string, error) {
		n, err := s.Decode("", b)
		return format(n), err
	}
}

// formatFloat uses an exponent only where JSON would; %g already uses one for a million.
func formatFloat(x float64) string {
	if abs := math.Abs(x); abs != 0 && (abs < 1e-6 || abs >= 1e21) {
		return strconv.FormatFloat(x, 'e', -1, 64)
	}
	return strconv.FormatFloat(x, 'f', -1, 64)
}

// windowed decodes the key of a time window, which holds only the start, or of a session.
func windowed(inner decoder, session bool) decoder {
	s := serde.TimeWindowed(serde.Bytes(), 0)
	if session {
		s = serde.SessionWindowed(serde.Bytes())
	}
	return func(b []byte) (string, error) {
		w, err := s.Decode("", b)
		if err != nil {
			return "", err
		}
		start, end := time.UnixMilli(w.Start).UTC(), time.UnixMilli(w.End).UTC()
		if end.Year() > 9999 { // any long enough text would pass for a window otherwise
			return "", errors.New("it does not end with a time")
		}
		text, err := inner(w.Key)
		text += "@" + start.Format(isoMillis)
		if session {
			text += "/" + end.Format(isoMillis)
		}
		return text, err
	}
}
