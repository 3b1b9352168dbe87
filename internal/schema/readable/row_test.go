package readable_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/schema/data"
)

func TestDocumentIsAsItWasSent(t *testing.T) {
	const envelope = `{"schema":{"type":"struct","fields":[{"field":"j","type":"string","optional":true,"name":"io.debezium.data.Json"}]},"payload":{"j":`
	schema := &data.Schema{Kind: data.Object, Fields: []data.Field{{Name: "j", Schema: &data.Schema{Kind: data.String, Name: "io.debezium.data.Json"}}}}
	for sent, want := range map[any]string{`{"b": 1,  "a":2}`: `{"b": 1,  "a":2}`, "null": "null", "no JSON": "", nil: ""} {
		r := readable.Reader{Decode: func(context.Context, schemajson.Part) (data.Value, error) {
			return data.Value{Schema: schema, Data: data.Struct{sent}}, nil
		}}
		quoted, _ := json.Marshal(sent)
		for _, record := range []string{envelope + string(quoted) + "}}", "\x00\x00\x00\x00\x01\x00"} {
			v, err := r.Read(t.Context(), schemajson.Part{Data: []byte(record)})
			if got := v.Document(new(v.Row()), "j"); err != nil || string(got) != want {
				t.Errorf("the document of %q is %q (%v), want %q", record, got, err, want)
			}
		}
	}
}
