package catalog

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

// A key with wildcards covers all matching names: their values are validated, and they are not reported as unknown.
func TestWildcardKeys(t *testing.T) {
	c := New([]plugin.Connector{{
		Class: "Test", Source: nil, Keys: []plugin.Key{{Name: "mask.*.chars", Type: plugin.Whole, Doc: "How many."}},
	}})
	r := c.Check(map[string]string{"name": "a", "connector.class": "Test", "mask.3.chars": "7", "mask.4.chars": "x", "mask.3.words": "7"})
	if err := r.Err("Test"); err == nil || r.Errors() != 1 || !strings.Contains(err.Error(), "mask.4.chars") {
		t.Errorf("errors: %v", err)
	}
	if message := strings.Join(r.Warnings, "; "); !strings.Contains(message, "mask.3.words is ignored") || strings.Contains(message, "chars") {
		t.Errorf("warnings: %s", message)
	}
}
