package commitlog

import (
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
)

func TestMain(m *testing.M) {
	testkit.FewerChecks()
	m.Run()
}
