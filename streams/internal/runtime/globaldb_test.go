package runtime

import (
	"testing"

	"github.com/weirstream/weir/statestore"
)

func TestGlobalVersionIsNeverReused(t *testing.T) {
	inner, err := statestore.Memory().Open("")
	if err != nil {
		t.Fatal(err)
	}
	d := &globalDB{DB: inner}
	seen := map[uint64]bool{0: true, d.Version(): true}
	for name, change := range map[string]func() error{
		"apply": func() error { return d.Apply(&statestore.Batch{}, nil) },
		"load":  func() error { return d.Load(&statestore.Batch{}, nil) },
		"reload": func() error {
			if err := d.BeginReload(); err != nil || d.Version() != 0 {
				t.Errorf("a reload has the version %d: %v", d.Version(), err)
			}
			return d.EndReload()
		},
	} {
		if err := change(); err != nil || seen[d.Version()] {
			t.Errorf("%s: version %d: %v", name, d.Version(), err)
		}
		seen[d.Version()] = true
	}
}
