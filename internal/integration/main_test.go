// Package integration_test has the tests that need a broker and do not belong to one component: those of the shared client
// packages, of weirtest, and of all components together. They are in one package because each test binary with a broker takes
// seconds to link.
package integration_test

import (
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
)

func TestMain(m *testing.M) {
	testkit.Overlap()
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
