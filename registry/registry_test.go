package registry

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/all"
)

func TestNewRefusesABadConfig(t *testing.T) {
	t.Parallel()
	brokers := []string{"unused.invalid:1"}
	for want, c := range map[string]Config{
		"set Brokers":        {},
		"BACKWARD":           {Brokers: brokers, Compatibility: "sideways"},
		"want one of":        {Brokers: brokers, ClientProperties: map[string]string{"security.protocol": "x"}},
		"needs security":     {Brokers: brokers, ClientProperties: map[string]string{"rest.login": "true"}},
		"listeners.https":    {Brokers: brokers, Listen: "https://127.0.0.1:0"},
		"listen=127.0.0.1:x": {Brokers: brokers, Listen: "127.0.0.1:x"},
	} {
		if _, err := New(c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestCacheIsBoundedAndTellsInputsApart(t *testing.T) {
	t.Parallel()
	avro, _ := all.Format(schemaformat.Avro)
	c := &cachedFormat{Format: avro}
	const invalid = `{"type":"record","name":"R","fields":[{"name":"a","type":"int","default":"x"}]}`
	first, err := c.Parse(invalid, nil, true)
	if again, _ := c.Parse(invalid, nil, true); err != nil || again != first {
		t.Fatalf("parsed twice, or %v", err)
	}
	if _, err := c.Parse(invalid, nil, false); err == nil {
		t.Error("the lenient result served a strict parse")
	}
	for i := range 5 {
		if _, err := c.Parse(`"int"`+strings.Repeat(" ", generationSize/2-10-i), nil, true); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(c.young) + len(c.old); n > 4 {
		t.Errorf("the cache holds %d schemas", n)
	}
}
