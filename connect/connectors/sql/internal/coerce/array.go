package coerce

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

var errEmptyDimension = errors.New("cannot hold an empty array inside an array; a column of type jsonb can")

// AppendText appends a parameter that is not null in PostgreSQL's text format.
func AppendText(out []byte, param any) []byte {
	switch x := param.(type) {
	case string:
		return append(out, x...)
	case int64:
		return strconv.AppendInt(out, x, 10)
	case float64:
		return appendFloat(out, x, 64)
	case bool:
		return strconv.AppendBool(out, x)
	case []byte:
		return hex.AppendEncode(append(out, `\x`...), x)
	}
	return fmt.Append(out, param)
}

// toArray converts a value for a PostgreSQL array column. Each item is converted by the rule of the element type.
func toArray(c *Column, v value) (any, bool, error) {
	w := arrayWriter{elem: c.elem}
	var err error
	switch list, ok := v.data.([]any); {
	case ok:
		err = w.list(elemOf(v.schema), list)
	case c.elem.Unchecked(): // only the server can check the items, and knows their delimiter
		return v.data, false, nil
	default:
		err = w.literal(v.numberText())
	}
	return string(w.out), w.rounded, err
}

type arrayWriter struct {
	elem    *Column
	out     []byte
	rounded bool
}

func (w *arrayWriter) list(s *plugin.Schema, items []any) error {
	w.out = append(w.out, '{')
	for i, item := range items {
		if i > 0 {
			w.out = append(w.out, w.delimiter())
		}
		var err error
		if inner, nested := item.([]any); nested && w.elem.rule.class != documents && w.elem.rule.class != vectors {
			if len(inner) == 0 {
				return errEmptyDimension
			}
			err = w.list(elemOf(s), inner)
		} else {
			err = w.item(s, item)
		}
		if err != nil {
			return err
		}
	}
	w.out = append(w.out, '}')
	return nil
}

// delimiter returns the character between items, which PostgreSQL has in pg_type.typdelim.
func (w *arrayWriter) delimiter() byte {
	switch w.elem.base {
	case "box":
		return ';'
	case "geometry", "geography":
		return ':'
	}
	return ','
}

func (w *arrayWriter) item(s *plugin.Schema, data any) error {
	param, rounded, err := w.elem.convert(s, data)
	if err != nil {
		return fmt.Errorf("has an item type that %w", err)
	}
	if w.rounded = w.rounded || rounded; param == nil {
		w.out = append(w.out, "NULL"...)
		return nil
	}
	w.out = appendQuoted(w.out, param)
	return nil
}

// literal copies an array in PostgreSQL's text form, which is how sources send one, and converts
// its items. The server checks the structure.
func (w *arrayWriter) literal(text string) error {
	start := strings.IndexByte(text, '{') // bounds such as [0:2]= may come first
	if start < 0 {
		return fmt.Errorf("takes an array or text such as {1,2}, not %.60q", text)
	}
	w.out, text = append(w.out, text[:start]...), text[start:]
	for text != "" {
		if strings.IndexByte("{},"+arraySpace, text[0]) >= 0 {
			w.out, text = append(w.out, text[0]), text[1:]
			continue
		}
		var item any
		item, text = cutItem(text)
		if err := w.item(nil, item); err != nil {
			return err
		}
	}
	return nil
}

const arraySpace = " \t\n\r\v\f"

// cutItem reads the first item of an array literal: a string, or nil for NULL.
func cutItem(text string) (item any, rest string) {
	var out []byte
	quoted, literal, i := false, 0, 0 // literal is how much of out is safe from trimming
	for ; i < len(text) && (quoted || text[i] != ',' && text[i] != '}'); i++ {
		switch {
		case text[i] == '"':
			quoted, literal = !quoted, len(out)
		case text[i] == '\\' && i+1 < len(text):
			i++
			out = append(out, text[i])
			literal = len(out)
		default:
			out = append(out, text[i])
		}
	}
	if strings.EqualFold(strings.TrimRight(text[:i], arraySpace), "null") {
		return nil, text[i:]
	}
	return string(out[:literal]) + strings.TrimRight(string(out[literal:]), arraySpace), text[i:]
}
