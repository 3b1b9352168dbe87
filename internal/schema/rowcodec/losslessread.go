package rowcodec

import (
	"encoding"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/weirstream/weir/schema/data"
)

// losslessValue returns the value in parsed JSON, and reports whether that has the lossless encoding.
func losslessValue(parsed any) (any, bool) {
	if list, _ := parsed.([]any); len(list) == 2 && list[0] == losslessMark {
		return list[1], true
	}
	return nil, false
}

// read sets the zero value v to the result of losslessValue.
func (e *lossless) read(v reflect.Value, x any) error {
	if err := e.load(v, x); err != nil {
		return fmt.Errorf("%w; the row is from a store or an internal topic, so if its type has changed, "+
			"restore the type or reset the application", err)
	}
	return nil
}

func (e *lossless) load(v reflect.Value, x any) error {
	t := v.Type()
	l := e.layoutOf(t)
	switch {
	case l.err != nil:
		return l.err
	case x == nil && (l.form == formPointer || l.form == formNullable || canBeNil(t)):
		return nil
	case x == nil:
		return errNull
	}
	switch l.form {
	case formPointer:
		v.Set(reflect.New(t.Elem()))
		return e.load(v.Elem(), x)
	case formNullable:
		value, valid := nullableParts(v)
		valid.SetBool(true)
		return e.load(value, x)
	case formAny:
		return e.loadDynamic(v, x)
	case formList:
		return e.loadList(v, x)
	case formMap:
		return e.loadMap(v, x)
	case formRecord:
		return e.loadRecord(v, x, l)
	default:
		return loadScalar(v, x, l.form)
	}
}

func storedMisfit(v reflect.Value, x any) error {
	return fmt.Errorf("%.40s does not fit in %v", fmt.Sprint(x), v.Type())
}

func loadScalar(v reflect.Value, x any, f form) error {
	switch x := x.(type) {
	case bool:
		if f == formBool {
			v.SetBool(x)
			return nil
		}
	case json.Number:
		if loadNumber(v, string(x), f) {
			return nil
		}
	case string:
		return loadText(v, x, f)
	case map[string]any:
		if len(x) == 0 && f == formText {
			return nil
		}
		text, ok := x[binaryMark].(string)
		if raw, err := base64.StdEncoding.DecodeString(text); ok && err == nil {
			return loadText(v, string(raw), f)
		}
	}
	return storedMisfit(v, x)
}

// loadNumber reports whether the number fits.
func loadNumber(v reflect.Value, text string, f form) bool {
	switch f {
	case formInt:
		n, err := strconv.ParseInt(text, 10, v.Type().Bits())
		v.SetInt(n)
		return err == nil
	case formUint:
		n, err := strconv.ParseUint(text, 10, v.Type().Bits())
		v.SetUint(n)
		return err == nil
	case formFloat:
		n, err := strconv.ParseFloat(text, v.Type().Bits())
		v.SetFloat(n)
		return err == nil
	case formDecimal:
		d, err := data.ParseDecimal(text)
		*(*data.Decimal)(v.Addr().UnsafePointer()) = d
		return err == nil
	default:
		return false
	}
}

func loadText(v reflect.Value, text string, f form) (err error) {
	switch at := v.Addr().UnsafePointer(); f {
	case formString:
		v.SetString(text)
	case formBytes:
		v.SetBytes([]byte(text))
	case formTime:
		*(*time.Time)(at), err = parseTime(text, 0)
	case formDuration:
		*(*time.Duration)(at), err = time.ParseDuration(text)
	case formText:
		u, _ := reflect.TypeAssert[encoding.TextUnmarshaler](textHolder(v))
		err = u.UnmarshalText([]byte(text))
	default:
		if f != formFloat || !loadNumber(v, text, f) { // NaN and the infinities
			err = storedMisfit(v, text)
		}
	}
	return err
}

func (e *lossless) loadDynamic(v reflect.Value, x any) error {
	object, _ := x.(map[string]any)
	for mark, inner := range object {
		if t := e.dynamicType(mark); t != nil {
			value := reflect.New(t).Elem()
			err := e.load(value, inner)
			v.Set(value)
			return err
		}
	}
	return storedMisfit(v, x)
}

func (e *lossless) loadList(v reflect.Value, x any) error {
	list, ok := x.([]any)
	if v.Kind() == reflect.Slice {
		v.Set(reflect.MakeSlice(v.Type(), len(list), len(list)))
	}
	if !ok || v.Len() != len(list) {
		return storedMisfit(v, x)
	}
	for i, item := range list {
		if err := e.load(v.Index(i), item); err != nil {
			return fmt.Errorf("item %d: %w", i, err)
		}
	}
	return nil
}

func (e *lossless) loadMap(v reflect.Value, x any) error {
	pairs, ok := x.([]any)
	if !ok {
		return storedMisfit(v, x)
	}
	v.Set(reflect.MakeMapWithSize(v.Type(), len(pairs)))
	for _, item := range pairs {
		pair, _ := item.([]any)
		if len(pair) != 2 {
			return storedMisfit(v, x)
		}
		key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		if err := errors.Join(e.load(key, pair[0]), e.load(elem, pair[1])); err != nil {
			return fmt.Errorf("entry %.40v: %w", pair[0], err)
		}
		if !key.Comparable() {
			return storedMisfit(v, x)
		}
		v.SetMapIndex(key, elem)
	}
	return nil
}

// loadOwnJSON sets the hidden fields of a struct. It leaves the others zero, because they are stored as columns.
func loadOwnJSON(v reflect.Value, x any, fields []field) error {
	var text string
	if err := loadScalar(reflect.ValueOf(&text).Elem(), x, formString); err != nil {
		return err
	}
	err := json.Unmarshal([]byte(text), v.Addr().Interface())
	for i := range fields {
		if _, ok := fields[i].valueOf(v); ok {
			fields[i].in(v).SetZero()
		}
	}
	return err
}

func (e *lossless) loadRecord(v reflect.Value, x any, l *layout) error {
	object, ok := x.(map[string]any)
	if !ok {
		return storedMisfit(v, x)
	}
	if own := object[jsonMark]; own != nil && l.ownJSON {
		if err := loadOwnJSON(v, own, l.fields); err != nil {
			return err
		}
	}
	for i := range l.fields {
		f := &l.fields[i]
		value, ok := object[f.column]
		if !ok && !f.computed {
			names := slices.Sorted(maps.Keys(object))
			at, err := f.find(names)
			if err != nil {
				return err
			} else if at >= 0 {
				value = object[names[at]]
			}
		}
		if value == nil && (f.tag.optional || f.via != nil) {
			continue
		}
		if err := e.load(f.in(v), value); err != nil {
			return f.wrap(f.column, err)
		}
	}
	return nil
}
