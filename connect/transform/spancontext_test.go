package transform

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/telemetry/tracehook"
)

func TestEventRouterCopiesTheSpanContext(t *testing.T) {
	const (
		parent = "traceparent=00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
		column = "tracingspancontext"
		placed = "table.fields.additional.placement=aggregateid:header:"
	)
	for _, c := range []struct {
		column        string
		value         any
		setting, want string
		remark        bool
	}{
		{column, parent, "", parent, false},
		{
			"span", "#\n#Mon Jan 05 10:00:00 UTC 2026\r\nbaggage=k\\=v\n" + parent + "\r\ntracestate=x\\=1\nother=1\n",
			"tracing.span.context.field=span", parent + " tracestate=x=1 baggage=k=v", false,
		},
		{"span", parent, "", "", false},
		{column, parent, "tracing.span.context.field=", "", false},
		{column, nil, "", "", false},
		{column, int64(7), "", "", false},

		// The user's own headers are never replaced.
		{column, parent, placed + "baggage", "baggage=7 " + parent, false},
		{column, parent + "\nbaggage=k=v", placed + "baggage", "baggage=7 " + parent, false},
		{column, parent + "\ntracestate=x=1", placed + "traceparent", "traceparent=7", false},

		// A bad context neither fails the event nor makes it too large.
		{column, parent + "\n=x\n:y\nz", "", parent, false},
		{column, parent + "\nbaggage=" + strings.Repeat("k", 1<<15), "", parent, false},
		{column, "00-a-b-01", "", "", true},
		{column, "traceparent=00-a-b-01", "", "", true},
		{column, "traceparent=\x00", "", "", true},
		{column, "traceparent=\\u12", "", "", true},
	} {
		var fields []plugin.Field
		for _, name := range []string{"id", "aggregatetype", "aggregateid", "payload", c.column} {
			fields = append(fields, plugin.Field{Name: name, Schema: textSchema(true)})
		}
		x, err := debeziumTransform(t, "outbox.EventRouter", strings.Fields(c.setting))
		if err != nil {
			t.Fatal(err)
		}
		r := newTable(fields...).change("c", nil, plugin.Struct{"u1", "order", "7", "x", c.value})
		synctest.Test(t, func(*testing.T) { r, err = x(r) }) // fails if the parser leaves a goroutine behind
		if r == nil || errors.As(err, new(plugin.RemarkError)) != c.remark {
			t.Fatalf("%.99q: %v, %v", c.value, r, err)
		}
		var got []string
		for _, h := range r.Headers {
			if tracehook.IsHeader(h.Name) {
				got = append(got, fmt.Sprint(h.Name, "=", h.Value.Data))
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%.99q: got %.99q, want %q", c.value, got, c.want)
		}
	}
}
