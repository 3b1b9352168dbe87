package httpsource

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// defaultConverters keep an event as it was sent, whatever the worker's converters are. Transforms need its fields, so with those it is
// parsed, and written as plain JSON again.
func defaultConverters(c plugin.Config) map[string]string {
	if len(c.List("transforms")) > 0 {
		return map[string]string{"key.converter": "StringConverter", "value.converter": "JsonConverter", "value.converter.schemas.enable": "false"}
	}
	return map[string]string{"key.converter": "StringConverter", "value.converter": "StringConverter"}
}

// valueFor returns the function that gives an event the type which the value converter expects.
func valueFor(c plugin.Config) func(event []byte) (plugin.Value, error) {
	class := strings.TrimSpace(c.String("value.converter"))
	if class == "" {
		class = defaultConverters(c)["value.converter"]
	}
	switch strings.TrimSuffix(class[strings.LastIndexByte(class, '.')+1:], "Converter") {
	case "String":
		return func(event []byte) (plugin.Value, error) { return textValue(string(event)), nil }
	case "ByteArray":
		return func(event []byte) (plugin.Value, error) { return plugin.Value{Data: event}, nil }
	}
	return parseValue
}

func textValue(text string) plugin.Value { return plugin.Value{Data: text} }

// maxNumberBytes limits the text of a number, since parsing takes more than linear time.
const maxNumberBytes = 1000

// parser turns an event into data without a schema. No number becomes a float, so none is rounded.
type parser struct {
	*jsontext.Decoder

	digits int // that decimals may still take; 1e9999 is short, but has ten thousand
}

func parseValue(event []byte) (plugin.Value, error) {
	// Unlike newDecoder, it fails for half a surrogate pair, which would become U+FFFD.
	p := parser{Decoder: jsontext.NewDecoder(bytes.NewBuffer(event), jsontext.AllowDuplicateNames(true)), digits: 8 * len(event)}
	data, err := p.value()
	return plugin.Value{Data: data}, err
}

func (p *parser) value() (any, error) {
	token, err := p.ReadToken()
	if err != nil {
		return nil, err
	}
	switch token.Kind() {
	case '{':
		return p.object()
	case '[':
		return p.list()
	case '"':
		return token.String(), nil
	case '0':
		return p.number(token.String())
	case 't', 'f':
		return token.Bool(), nil
	default:
		return nil, nil
	}
}

func (p *parser) object() (any, error) {
	object := map[string]any{}
	for {
		token, err := p.ReadToken()
		if err != nil || token.Kind() == '}' {
			return object, err
		}
		name := token.String()
		if _, isRepeated := object[name]; isRepeated {
			return nil, fmt.Errorf("an object repeats the name %.40q, so one of its values would be lost; send each name once", name)
		}
		if object[name], err = p.value(); err != nil {
			return nil, err
		}
	}
}

func (p *parser) list() (any, error) {
	list := []any{}
	for p.PeekKind() != ']' {
		item, err := p.value()
		if err != nil {
			return nil, err
		}
		list = append(list, item)
	}
	_, err := p.ReadToken()
	return list, err
}

func (p *parser) number(text string) (any, error) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n, nil
	}
	if len(text) <= maxNumberBytes {
		if d, err := plugin.ParseDecimal(text); err == nil {
			if p.digits -= max(d.Scale, d.Unscaled.BitLen()/3); p.digits >= -maxNumberBytes {
				return d, nil
			}
		}
	}
	return nil, fmt.Errorf("the number %.40s has too many digits to be kept exactly; send it as a string", text)
}
