package transform

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

func TestEventRouterCopiesTheSpanContext(t *testing.T) {
	const renamed = "tracing.span.context.field=span"
	for _, c := range []struct {
		column   string
		value    any
		settings []string
		want     string
		remark   bool
	}{
		{"tracingspancontext", "traceparent=00-a-b-01", nil, "id=u1 traceparent=00-a-b-01", false},
		{
			"span", "#\n#Mon Jan 05 10:00:00 UTC 2026\r\nbaggage=k\\=v\ntraceparent=00-a-b-01\ntracestate=x\\=1\nother=1\n",
			[]string{renamed},
			"id=u1 traceparent=00-a-b-01 tracestate=x=1 baggage=k=v", false,
		},
		{"span", "traceparent=00-a-b-01", nil, "tracestate=old id=u1", false},
		{"span", nil, []string{renamed}, "tracestate=old id=u1", false},
		{"span", "00-a-b-01", []string{renamed}, "tracestate=old id=u1", true},
		{"span", "traceparent=\x00", []string{renamed}, "tracestate=old id=u1", true},
	} {
		var fields []plugin.Field
		for _, name := range []string{"id", "aggregatetype", "aggregateid", "payload", c.column} {
			fields = append(fields, plugin.Field{Name: name, Schema: textSchema(true)})
		}
		x, err := debeziumTransform(t, "outbox.EventRouter", c.settings)
		if err != nil {
			t.Fatal(err)
		}
		r := newTable(fields...).change("c", nil, plugin.Struct{"u1", "order", "7", "x", c.value})
		shared := []plugin.Header{{Name: "tracestate", Value: plugin.Value{Data: "old"}}}
		r.Headers = shared
		if r, err = x(r); r == nil || errors.As(err, new(plugin.RemarkError)) != c.remark {
			t.Fatalf("%q: %v, %v", c.value, r, err)
		}
		var got []string
		for _, h := range r.Headers {
			got = append(got, fmt.Sprint(h.Name, "=", h.Value.Data))
		}
		if strings.Join(got, " ") != c.want || shared[0].Value.Data != "old" {
			t.Errorf("%q: got %q, want %q; the source's headers are now %v", c.value, got, c.want, shared)
		}
	}
}
