package readable_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"testing"

	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/internal/schema/toast"
)

func TestOldRowHasOnlyWhatTheServerSent(t *testing.T) {
	const row = `"type":"struct","optional":true,"fields":[{"field":"id","type":"int32"},{"field":"amount",` + decimal + `},` +
		`{"field":"status","type":"string","default":"pending"},{"field":"day","type":"int32","name":"io.debezium.time.Date"}]`
	const schema = `{"type":"struct","fields":[{"field":"before",` + row + `},{"field":"after",` + row + `},` +
		`{"field":"source","type":"struct","fields":[{"field":"snapshot","type":"string","optional":true,"default":"false"}]}]}`
	const (
		placeholders = `{"id":1,"amount":"AA==","status":"pending","day":0}`
		complete     = `{"id":1,"amount":"CfY=","status":"pending","day":0}`
		whole        = `{"id":1,"amount":25.50,"status":"pending","day":"1970-01-01"}`
	)
	for name, tc := range map[string]struct {
		connector, key, before, after string
		hasSchema                     bool
		want                          string
	}{
		"default identity":    {"postgresql", `{"id":1}`, placeholders, "null", true, `delete {"id":1}`},
		"a key of zero":       {"postgresql", `{"id":0}`, `{"id":0,"status":"pending"}`, "null", true, `delete {"id":0}`},
		"an extracted key":    {"postgresql", `1`, placeholders, "null", true, `delete {"id":1}`},
		"a key as other text": {"postgresql", `Struct{id=1}`, placeholders, "null", true, `delete {"id":1}`},
		"unknown defaults":    {"postgresql", `{"id":1}`, placeholders, "null", false, `delete {"id":1}`},
		"zeros of all types": {
			"postgresql", `{"id":1}`, `{"id":0,"a":"00000000-0000-0000-0000-000000000000","b":"0s","c":"","d":"00:00:00Z","e":[],"f":{"x":0},"g":"***"}`,
			`{"id":1,"a":1,"b":1,"c":1,"d":1,"e":1,"f":1,"g":1}`, false, `update {"id":1,"a":1,"b":1,"c":1,"d":1,"e":1,"f":1,"g":1}`,
		},
		"full identity":    {"postgresql", `{"id":1}`, complete, "null", true, "delete " + whole},
		"no key":           {"postgresql", "", `{"id":1,"status":"pending"}`, "null", true, `delete {"id":1,"status":"pending"}`},
		"another database": {"mysql", `{"id":1}`, `{"id":1,"n":0}`, "null", false, `delete {"id":1,"n":0}`},
		"an update": {
			"postgresql", `{"id":1}`, `{"id":1,"a":"x","n":0}`, `{"id":1,"a":"x","n":2}`, false, `update {"id":1,"a":"x","n":2}  n: 0 -> 2`,
		},
		"an index as identity": {
			"postgresql", `{"id":1}`, `{"id":0,"a":"x","n":null}`, `{"id":1,"a":"y","n":2}`, false, `update {"id":1,"a":"y","n":2}  a: "x" -> "y"`,
		},
	} {
		op := map[bool]string{true: "d", false: "u"}[tc.after == "null"]
		event := fmt.Sprintf(`{"before":%s,"after":%s,"source":{"connector":%q},"op":%q}`, tc.before, tc.after, tc.connector, op)
		if tc.hasSchema {
			event = `{"schema":` + schema + `,"payload":` + event + `}`
		}
		r, key := &readable.Reader{}, readable.Value{}
		if tc.key != "" {
			key, _ = r.Read(t.Context(), schemajson.Part{Data: []byte(tc.key), IsKey: true})
		}
		v, _ := r.Read(t.Context(), schemajson.Part{Data: []byte(event)})
		if v.SetKey(&key); v.String() != tc.want {
			t.Errorf("%s: got %s, want %s", name, v.String(), tc.want)
		}
	}
}

func TestUnchangedValuesAreNotShown(t *testing.T) {
	raw := []byte(toast.DefaultPlaceholder)
	var numbers []int
	for _, b := range raw {
		numbers = append(numbers, int(b))
	}
	for _, placeholder := range []any{
		string(raw),
		base64.StdEncoding.EncodeToString(raw),
		[]string{string(raw)},
		numbers,
		new(big.Int).SetBytes(raw),
		map[string]string{string(raw): string(raw)},
		map[string]any{"wkb": raw},
		fmt.Sprintf("%x", raw),
		fmt.Sprintf("{%q:%[1]q}", raw),
	} {
		text, err := json.Marshal(placeholder)
		event := fmt.Sprintf(`{"after":{"long":%s,"real":["a value that is as long as a placeholder"]},"op":"u"}`, text)
		want := `update {"real":["a value that is as long as a placeholder"]}  not sent: long`
		if got := shown(t, &readable.Reader{}, event, false); got != want || err != nil {
			t.Errorf("%s: got %s, %v", text, got, err)
		}
	}
}
