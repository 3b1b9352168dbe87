package readable

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strings"
)

// View is a key or a value as APIs return it. It has only text, so that no JSON parser rounds its numbers.
type View struct {
	Text      string  `json:"text"` // hexadecimal digits after 0x for binary data
	JSON      bool    `json:"json,omitempty"`
	Truncated bool    `json:"truncated,omitempty"`
	Origin    string  `json:"origin,omitempty"` // see [Value.Origin]
	Window    *Window `json:"window,omitempty"`
	Change    *Change `json:"change,omitempty"`
}

// View returns the first limit bytes of a value's text. It returns nil for null, and for binary data that was not recognized.
func (v *Value) View(limit int) *View {
	text := v.Text
	switch {
	case v.Kind == Null, v.Kind == Binary && v.Window == nil:
		return nil
	case v.Kind == Binary:
		text = fmt.Appendf(nil, "0x%x", text)
	}
	head := Prefix(text, limit)
	return &View{
		Text: string(head), JSON: v.Kind == JSON, Truncated: len(head) < len(text), Origin: v.Origin, Window: v.Window, Change: v.change(limit),
	}
}

// String returns the whole value as [View.String] does, and otherwise null or hexadecimal digits.
func (v *Value) String() string {
	switch view := v.View(math.MaxInt); {
	case view != nil:
		return view.String()
	case v.Kind == Null:
		return "null"
	}
	return fmt.Sprintf("0x%x", v.Text)
}

// String returns the text, with JSON on one line. A windowed key is KEY@START. A change event is its operation, its row, and the changes
// of its fields.
func (v *View) String() string {
	text := v.Text
	if c := v.Change; c != nil {
		text = strings.TrimSpace(c.Operation + " " + compact(c.Row))
		for _, f := range c.Fields {
			text += fmt.Sprintf("  %s: %s -> %s", f.Name, compact(f.Before), compact(f.After))
		}
		if len(c.Unknown) > 0 && c.Operation != "delete" { // most deletes have only the key
			text += "  not sent: " + strings.Join(c.Unknown, ", ")
		}
	} else if v.JSON {
		text = compact(text)
	}
	if v.Window != nil {
		text += "@" + v.Window.String()
	}
	return Escape(text)
}

func compact(text string) string {
	var out bytes.Buffer
	if !strings.ContainsAny(text, "\r\n\t") || json.Compact(&out, []byte(text)) != nil {
		return text
	}
	return out.String()
}

// JSON returns the value as JSON, with text and binary data as a string. It returns nil for null.
func (v *Value) JSON() []byte {
	switch v.Kind {
	case JSON:
		return v.Text
	case Text:
		return AppendString(nil, string(v.Text))
	case Binary:
		return fmt.Appendf(nil, `"0x%x"`, v.Text)
	default:
		return nil
	}
}
