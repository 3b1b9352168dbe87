package rowcodec

import (
	"encoding/json"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/weirstream/weir/internal/schema/connectjson"
	"github.com/weirstream/weir/internal/schema/toast"
	"github.com/weirstream/weir/schema/data"
)

// documentSetter returns the setter for text that holds JSON. A document is read like a row of plain JSON, except that
// its members may be absent or null, since no schema makes them the same in every row.
func documentSetter(t reflect.Type, tg tag) func(Pointer, []byte) error {
	tg.optional = true
	compile := sync.OnceValues(func() (*Plan, error) {
		return compiler{toast: &toast.Placeholder{}, structs: map[reflect.Type][]member{}}.plan(nil, t, tg)
	})
	return func(at Pointer, b []byte) error {
		p, err := compile()
		if err != nil {
			return err
		}
		v, err := connectjson.Parse(b)
		if err != nil {
			return fmt.Errorf("the text is not the JSON of a %v: %w", t, err)
		}
		return p.store(at, v, nil)
	}
}

// misreadAsDocument reports whether reading a column as the JSON of t would leave it null, or take base64 for a number.
func misreadAsDocument(t reflect.Type, tg tag) bool {
	return isSQLWrapper(t) && (tg.scaled || !decodesItself(t))
}

// takesAnyObject reports whether t would take the object that encoding/json writes for a sql.Null[T], as if that were the T.
func takesAnyObject(t reflect.Type) bool {
	t = pointee(t)
	return isRecord(t) || isAny(t) || t.Kind() == reflect.Map || decodesItself(t) && !isText(t) && t != reflect.TypeFor[json.Number]()
}

// intoUntyped reads a value that its schema gives no type. A string takes what is not a JSON string as JSON text.
func (p *Plan) intoUntyped(tg tag) {
	set, isString := documentSetter(p.typ, tg), p.typ.Kind() == reflect.String && !isText(p.typ)
	p.value = func(at Pointer, v any) error {
		text, _ := v.(string)
		if isString && (text == "" || text[0] != '"') {
			return put(at, text)
		}
		return set(at, []byte(text))
	}
}

// decodesItself reports whether a type in a document is left to encoding/json.
func decodesItself(t reflect.Type) bool {
	switch t {
	case reflect.TypeFor[time.Time](), reflect.TypeFor[data.Decimal]():
		return false
	case reflect.TypeFor[json.Number]():
		return true
	}
	return reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]())
}

func (p *Plan) unmarshal(at Pointer, v any) (err error) {
	// Package reflect does not tell a struct's own method from one that it gets from an embedded pointer, which is nil.
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("UnmarshalJSON of %v panicked: %v; if the type embeds a pointer, use that pointer's type directly", p.typ, r)
		}
	}()
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	into := reflect.NewAt(p.typ, at)
	if err = json.Unmarshal(text, into.Interface()); err == nil && missedValid(into.Elem()) {
		return fmt.Errorf("UnmarshalJSON of %v set the embedded value but not Valid; give the type its own method, or use a pointer", p.typ)
	}
	return err
}
