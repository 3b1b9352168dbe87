package testkit

import (
	"errors"
	"flag"
	"math"
	"os"
	"path/filepath"
	"testing"
)

func TestEnvVariableSelectsSize(t *testing.T) {
	for value, want := range map[string]string{"": "normal", "0": "normal", "1": "full"} {
		t.Setenv("TEST_FULL", value)
		if got := Size("normal", "full"); got != want {
			t.Errorf("TEST_FULL=%s: %s, want %s", value, got, want)
		}
	}
}

func TestExplicitFlagOverridesDefault(t *testing.T) {
	original := flag.CommandLine
	defer func() { flag.CommandLine = original }()
	flag.CommandLine = flag.NewFlagSet("", flag.PanicOnError)
	given, other := flag.Int("given", 1, ""), flag.Int("other", 1, "")
	if err := flag.Set("given", "2"); err != nil {
		t.Fatal(err)
	}
	setDefault("given", "3")
	setDefault("other", "3")
	if *given != 2 || *other != 3 {
		t.Errorf("%d and %d, want 2 and 3", *given, *other)
	}
}

func TestMemDirRequiresFreeSpaceAndIsRemoved(t *testing.T) {
	parent := t.TempDir()
	for name, c := range map[string]struct {
		parent  string
		minFree int64
		inside  bool
	}{
		"enough space":   {parent, 0, true},
		"too little":     {parent, math.MaxInt64, false},
		"no file system": {filepath.Join(parent, "missing"), 1, false},
		"not writable":   {os.DevNull, 0, false},
	} {
		var dir string
		t.Run(name, func(t *testing.T) {
			dir = dirIn(t, c.parent, c.minFree)
			if _, err := os.Stat(dir); err != nil || (filepath.Dir(dir) == c.parent) != c.inside {
				t.Errorf("%s, %v", dir, err)
			}
		})
		if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: %s after the test: %v", name, dir, err)
		}
	}
}
