package app

import (
	"os"
	"testing"

	"github.com/weirstream/weir/streams/internal/graph"
)

func TestArgumentsMakeAnotherVersion(t *testing.T) {
	g, args := &graph.Topology{}, os.Args
	defer func() { os.Args = args }()
	os.Args = []string{"app", "-minimum", "1"}
	first := identify(g)
	os.Args = []string{"bin/app", "-minimum", "1"}
	same := identify(g)
	os.Args = []string{"app", "-minimum", "2"}
	if other := identify(g); same != first || other == first || !HasSameWaits(g, other) {
		t.Errorf("got %x, %x and %x", first, same, other)
	}
}
