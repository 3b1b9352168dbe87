package rest

import (
	"encoding/json"
	"errors"
	"unicode/utf8"
)

// jsonBytes encodes bytes in JSON as null, as a string if they are valid UTF-8, or else as {"base64": "..."}.
type jsonBytes struct {
	b   []byte
	set bool // the field was present in the decoded JSON
}

type base64JSON struct {
	Base64 []byte `json:"base64"`
}

// MarshalJSON implements json.Marshaler.
func (o jsonBytes) MarshalJSON() ([]byte, error) {
	switch {
	case o.b == nil:
		return []byte("null"), nil
	case utf8.Valid(o.b):
		return json.Marshal(string(o.b))
	}
	return json.Marshal(base64JSON{o.b})
}

// UnmarshalJSON implements json.Unmarshaler.
func (o *jsonBytes) UnmarshalJSON(text []byte) error {
	o.set, o.b = true, nil
	var s *string
	if err := json.Unmarshal(text, &s); err == nil {
		if s != nil {
			o.b = []byte(*s)
		}
		return nil
	}
	var raw base64JSON
	if err := json.Unmarshal(text, &raw); err != nil || raw.Base64 == nil {
		return errors.New(`want a string, null, or {"base64": "..."}`)
	}
	o.b = raw.Base64
	return nil
}
