package main

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/axiomhq/hyperloglog"
)

// stat is the aggregate for one page in one window: its view count and its visitors.
// Adding a visitor is idempotent, so the unique count stays correct when a record is
// reprocessed after a crash.
type stat struct {
	PV       int64
	UV       int64
	visitors string // space-delimited set of visitors; empty if sketch is used
	sketch   *hyperloglog.Sketch
}

// addView returns s after one more view by the visitor.
func (s stat) addView(visitor string) stat {
	s.PV++
	if s.sketch != nil {
		s.sketch.Insert([]byte(visitor))
		s.UV = int64(s.sketch.Estimate())
		return s
	}
	if s.visitors == "" {
		s.visitors = " "
	}
	if !strings.Contains(s.visitors, " "+visitor+" ") {
		s.visitors += visitor + " "
		s.UV++
	}
	return s
}

// newStat returns the initial value of an aggregate; kind is exact or hll.
func newStat(kind string) func() stat {
	if kind == "hll" {
		return func() stat { return stat{sketch: hyperloglog.New14()} }
	}
	return func() stat { return stat{} }
}

// statSerde encodes a stat as JSON with the numbers first, so that kcat shows
// them: {"pv":2,"uv":1,"visitors":" 10.0.0.1 "}.
type statSerde struct{}

type statJSON struct {
	PV       int64  `json:"pv"`
	UV       int64  `json:"uv"`
	Visitors string `json:"visitors,omitempty"`
	Sketch   string `json:"hll,omitempty"`
}

// Append appends the encoding of s to dst.
func (statSerde) Append(dst []byte, _ string, s stat) ([]byte, error) {
	dst = append(dst, `{"pv":`...)
	dst = strconv.AppendInt(dst, s.PV, 10)
	dst = append(dst, `,"uv":`...)
	dst = strconv.AppendInt(dst, s.UV, 10)
	if s.sketch != nil {
		raw, err := s.sketch.MarshalBinary()
		if err != nil {
			return nil, err
		}
		dst = append(dst, `,"hll":"`...)
		dst = base64.StdEncoding.AppendEncode(dst, raw)
		return append(dst, `"}`...), nil
	}
	dst = append(dst, `,"visitors":"`...)
	dst = append(dst, s.visitors...)
	return append(dst, `"}`...), nil
}

// Decode reads what Append wrote. The visitor list can be long, so it is sliced out without
// JSON parsing. That is safe because visitorToken leaves nothing to unescape.
func (statSerde) Decode(_ string, b []byte) (stat, error) {
	numbers, visitors, exact := bytes.Cut(b, []byte(`,"visitors":"`))
	if exact {
		visitors, exact = bytes.CutSuffix(visitors, []byte(`"}`))
		numbers = append(bytes.Clone(numbers), '}')
	} else {
		numbers = b
	}
	var j statJSON
	if err := json.Unmarshal(numbers, &j); err != nil {
		return stat{}, fmt.Errorf("decode a stored count: %w", err)
	}
	s := stat{PV: j.PV, UV: j.UV}
	switch {
	case exact:
		s.visitors = string(visitors)
	case j.Sketch != "":
		raw, err := base64.StdEncoding.DecodeString(j.Sketch)
		if err != nil {
			return stat{}, fmt.Errorf("decode a stored sketch: %w", err)
		}
		s.sketch = new(hyperloglog.Sketch)
		if err := s.sketch.UnmarshalBinary(raw); err != nil {
			return stat{}, fmt.Errorf("decode a stored sketch: %w", err)
		}
	default:
		return stat{}, errors.New("stored count has no visitors")
	}
	return s, nil
}

// visitorToken returns the stored form of a visitor's address. Printable ASCII that needs no
// escaping in JSON is kept, and every other byte becomes %XX.
func visitorToken(address string) string {
	plain := true
	for i := range len(address) {
		plain = plain && plainByte(address[i])
	}
	if plain {
		return address
	}
	var b strings.Builder
	for i := range len(address) {
		if plainByte(address[i]) {
			b.WriteByte(address[i])
		} else {
			fmt.Fprintf(&b, "%%%02X", address[i])
		}
	}
	return b.String()
}

func plainByte(c byte) bool { return c > ' ' && c < 0x7f && c != '"' && c != '\\' && c != '%' }
