package connect

import (
	"os"
	"strings"
	"testing"
)

func TestExtraConnectorsAreInTheReference(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../../docs/connect-keys.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range extraConnectors() {
		if !strings.Contains(string(page), c.Class) {
			t.Errorf("the reference does not have %s; add it to connect/internal/keypage", c.Class)
		}
	}
}
