package backup

import (
	"os"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
