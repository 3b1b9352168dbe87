//go:build examples

package main

import (
	"bytes"
	"errors"
	"flag"
	"strings"
	"testing"
)

// TestLedger runs the example twice on one data directory. The second run has nothing left to do.
func TestLedger(t *testing.T) {
	dir := t.TempDir()
	for range 2 {
		var out, log bytes.Buffer
		if err := run(t.Context(), []string{"-once", "-json", "-data", dir, "-orders", "300"}, &out, &log); err != nil {
			t.Fatalf("%v\n%s", err, &log)
		}
		if want := `{"in":300,"done":299,"dead":1,"replayed":19,"quarantined":1}` + "\n"; out.String() != want {
			t.Errorf("got %s, want %s\n%s", &out, want, &log)
		}
	}
}

func TestInvalidFlags(t *testing.T) {
	for args, want := range map[string]string{"-orders 0": "at least 1", "orders": "is not a flag", "-none": "invalid flags", "-help": flag.ErrHelp.Error()} {
		err := run(t.Context(), strings.Fields(args), &bytes.Buffer{}, &bytes.Buffer{})
		if err == nil || !strings.Contains(err.Error(), want) || (args != "-help") != errors.Is(err, errUsage) {
			t.Errorf("%s: %v, want %s", args, err, want)
		}
	}
}
