package datafile

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"iter"
)

// Objects returns the objects of a stream of JSON objects and arrays of objects, each as soon as it has been read. Numbers keep
// their digits. An error is the last element.
func Objects(in io.Reader) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		w := &window{in: decoded(in)}
		d := jsontext.NewDecoder(w)
		for n := 1; ; n++ {
			row, err := nextObject(d, w)
			if errors.Is(err, io.EOF) {
				return
			}
			if row.Object = n; !yield(row, err) || err != nil {
				return
			}
		}
	}
}

func nextObject(d *jsontext.Decoder, w *window) (Row, error) {
	for kind := d.PeekKind(); kind == ']' || kind == '[' && d.StackDepth() == 0; kind = d.PeekKind() {
		if _, err := d.ReadToken(); err != nil {
			return notJSON(w, err)
		}
	}
	value, err := d.ReadValue()
	if err != nil {
		return notJSON(w, err)
	}
	w.take(d.InputOffset() - int64(len(value)))
	row := Row{Place: Place{Line: w.lines + 1}}
	w.take(d.InputOffset())
	value = value.Clone()
	if err := value.Compact(); err != nil {
		return row, err
	}
	if value.Kind() != '{' {
		return row, fmt.Errorf("%.40s is not an object; --input text sends each line as it is, and --input csv reads CSV", value)
	}
	row.JSON = value
	return row, nil
}

// notJSON gives an error of the decoder its line.
func notJSON(w *window, err error) (Row, error) {
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		w.take(syntax.ByteOffset)
		switch {
		case errors.Is(err, io.ErrUnexpectedEOF):
			err = errors.New("the JSON ends too early; check that the file is complete")
		case errors.Is(err, jsontext.ErrDuplicateName):
			err = fmt.Errorf("an object has the field %q twice; remove one", syntax.JSONPointer.LastToken())
		default:
			err = fmt.Errorf("want JSON in UTF-8: %w", syntax.Err)
		}
	}
	return Row{Place: Place{Line: w.lines + 1}}, err
}
