package cluster

import (
	"os"
	"strconv"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

func TestMain(m *testing.M) {
	testkit.SmallFlags(map[string]string{"kills": "1", "minutes": "0", "faults": strconv.Itoa(len(allFaults()))})
	os.Exit(rig.Main(m))
}
