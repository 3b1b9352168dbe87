package httpsink

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/weirstream/weir/connect/internal/httpclient"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connectjson"
)

// maxLine limits what records add to the URL or to the headers. Servers reject about twice as much with a status that
// is not a record's fault, so one record would stop the task.
const maxLine = 4096

// route is what the records of one request have in common.
type route struct {
	method, path, batchKey, contentType string
	forwarded                           string // header lines, each "name:value\n"
}

// message is an encoded record.
type message struct {
	index  int // in the argument of Write
	origin *plugin.Origin
	body   []byte
}

// encoder turns records into requests.
type encoder struct {
	method                    string
	path, batchKey            template
	forward                   []string
	json, batched             bool
	prefix, separator, suffix string
	keyHeader, keyField       string
	keys                      keyMaker
}

func newEncoder(t plugin.Task, path template) (*encoder, error) {
	c := t.Config
	e := &encoder{
		method: strings.ToUpper(httpclient.Enum(c, "request.method")), path: path, batchKey: parseTemplate(c.String("batch.key.pattern")),
		forward: c.List("headers.forward"), json: httpclient.Enum(c, "request.body.format") == "json", batched: c.Int("batch.max.size") > 1,
		prefix: c.String("batch.prefix"), separator: c.String("batch.separator"), suffix: c.String("batch.suffix"),
		keyHeader: c.String("idempotency.key.header"), keyField: c.String("idempotency.key.field"),
		keys: keyMaker{scope: cmp.Or(c.String("idempotency.key.scope"), t.Connector)},
	}
	if e.json && c.Flag("batch.json.as.array") {
		e.prefix, e.separator, e.suffix = e.prefix+"[", ",", "]"+e.suffix
	}
	for _, name := range append([]string{e.keyHeader}, e.forward...) {
		if name != "" && !isHeaderName(name) {
			return nil, fmt.Errorf("%q is not a header that can be set; change headers.forward or idempotency.key.header", name)
		}
	}
	return e, nil
}

func (e *encoder) route(r *plugin.Record) (to route, err error) {
	to = route{method: e.method, contentType: "application/json"}
	switch r.Value.Data.(type) {
	case nil:
		to = route{method: http.MethodDelete}
	case string:
		if !e.json {
			to.contentType = "text/plain; charset=utf-8"
		}
	case []byte:
		if !e.json {
			to.contentType = "application/octet-stream"
		}
	}
	if to.path, err = e.path.expand(r, true); err != nil {
		return to, err
	}
	if to.batchKey, err = e.batchKey.expand(r, false); err != nil {
		return to, err
	}
	to.forwarded, err = e.forwardedHeaders(r)
	return to, err
}

func (e *encoder) forwardedHeaders(r *plugin.Record) (string, error) {
	var lines []byte
	for _, name := range e.forward {
		for _, h := range r.Headers {
			if !strings.EqualFold(h.Name, name) || h.Value.IsNull() {
				continue
			}
			value, err := appendText(nil, h.Value)
			lines = fmt.Appendf(lines, "%s:%s\n", name, value)
			if err != nil || !isHeaderValue(string(value)) || len(lines) > maxLine {
				return "", fmt.Errorf("header %s cannot be forwarded: want text without control characters, at most %d bytes in all", name, maxLine)
			}
		}
	}
	return string(lines), nil
}

// appendText appends text and bytes as they are, and any other value as JSON.
func appendText(out []byte, v plugin.Value) ([]byte, error) {
	switch x := v.Data.(type) {
	case string:
		return append(out, x...), nil
	case []byte:
		return append(out, x...), nil
	}
	return appendJSON(out, v)
}

func appendJSON(out []byte, v plugin.Value) ([]byte, error) {
	return connectjson.Codec{Numeric: true}.Append(out, v.Schema, v.Data)
}

func (e *encoder) appendBody(out []byte, r *plugin.Record) (_ []byte, err error) {
	start := len(out)
	switch {
	case r.Value.IsNull():
		return out, nil
	case e.json:
		out, err = appendJSON(out, r.Value)
	default:
		out, err = appendText(out, r.Value)
	}
	if err != nil || e.keyField == "" {
		return out, err
	}
	if !e.acceptsKeyField(r.Value, out[start:]) {
		return nil, errors.New("idempotency.key.field needs a JSON object that does not have this field yet")
	}
	out = bytes.TrimRight(out[:bytes.LastIndexByte(out, '}')], " \t\r\n")
	if out[len(out)-1] != '{' {
		out = append(out, ',')
	}
	out = append(connectjson.AppendString(out, e.keyField), `:"`...)
	return append(e.keys.appendKey(out, &r.Origin), `"}`...), nil
}

func (e *encoder) acceptsKeyField(v plugin.Value, encoded []byte) bool {
	switch v.Data.(type) {
	case plugin.Struct, map[string]any:
		_, exists := v.Field(e.keyField)
		return !exists
	}
	var fields map[string]json.RawMessage
	return json.Unmarshal(encoded, &fields) == nil && fields != nil && fields[e.keyField] == nil
}

// header returns the headers of a request, or false if its keys are too many for one.
func (e *encoder) header(to route, messages []message) (http.Header, bool) {
	h := http.Header{}
	for line := range strings.Lines(to.forwarded) {
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		h.Add(name, value)
	}
	if to.contentType != "" && h["Content-Type"] == nil {
		h["Content-Type"] = []string{to.contentType}
	}
	if e.keyHeader == "" {
		return h, true
	}
	keys := e.keys.list(messages)
	if len(messages) == 1 {
		h.Set(e.keyHeader, string(keys))
	} else {
		h.Set(e.keyHeader, digest(keys))
	}
	if !e.batched || e.keyField != "" {
		return h, true
	}
	h.Set(recordKeysHeader, string(keys))
	return h, len(keys) <= maxLine
}

func (e *encoder) join(messages []message) []byte {
	size := len(e.prefix) + len(e.suffix)
	for i := range messages {
		size += len(messages[i].body) + len(e.separator)
	}
	body := append(make([]byte, 0, size), e.prefix...)
	for i := range messages {
		if i > 0 {
			body = append(body, e.separator...)
		}
		body = append(body, messages[i].body...)
	}
	return append(body, e.suffix...)
}
