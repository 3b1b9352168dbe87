package rest

import (
	"encoding/json"
	"errors"
	"unicode/utf8"
)

// jsonBytes encodes bytes in JSON as null, as a string if they are valid UTF-8, or else as {"base64": "..."}.
type jsonBytes struct {
	b    []byte
	set  bool // the field was present in the decoded JSON
	text bool // it was a string
}

type base64JSON struct {
	Base64 []byte `json:"base64"`
}

// MarshalJSON implements json.Marshaler.
func (j jsonBytes) MarshalJSON() ([]byte, error) {
	switch {
	case j.b == nil:
		return []byte("null"), nil
	case utf8.Valid(j.b):
		return json.Marshal(string(j.b))
	}
	return json.Marshal(base64JSON{j.b})
}

// UnmarshalJSON implements json.Unmarshaler.
func (j *jsonBytes) UnmarshalJSON(text []byte) error {
	*j = jsonBytes{set: true}
	var s *string
	if err := json.Unmarshal(text, &s); err == nil {
		if s != nil {
			j.b, j.text = []byte(*s), true
		}
		return nil
	}
	var raw base64JSON
	if err := json.Unmarshal(text, &raw); err != nil || raw.Base64 == nil {
		return errors.New(`want a string, null, or {"base64": "..."}`)
	}
	j.b = raw.Base64
	return nil
}
