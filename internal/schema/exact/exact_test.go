package exact_test

import (
	"encoding/json"
	"maps"
	"testing"

	"github.com/weirstream/weir/internal/schema/exact"
)

func TestValuesSurviveTheirHeader(t *testing.T) {
	values := map[string]string{"at": "2026-01-31T10:00:00.123456+02:00", `a&b="c"#`: `[0:1]={"größe\\",100%}`, "empty": ""}
	value := []byte(`{"id":1}`)
	sealed := exact.Seal(exact.Format(values), value)
	quoted, _ := json.Marshal(exact.Seal(exact.Format(map[string]string{"at": "1"}), value))
	if got := exact.Parse(exact.Unseal([]byte(sealed), value)); !maps.Equal(got, values) {
		t.Errorf("got %v from %s", got, sealed)
	}
	if got := exact.Parse(sealed); !maps.Equal(got, values) {
		t.Errorf("got %v with the seal", got)
	}
	if got := exact.Unseal([]byte(`{"payload":`+string(quoted)+`}`), value); got != "at=1" {
		t.Errorf("got %q from an envelope", got)
	}
	if got := exact.Unseal([]byte(sealed), []byte(`{"id":2}`)); got != "" {
		t.Errorf("got %q for another value", got)
	}
	for _, other := range []string{"", "at", "at=%zz", "%=1"} {
		if got := exact.Parse(other); got != nil {
			t.Errorf("got %v from %q", got, other)
		}
	}
}
