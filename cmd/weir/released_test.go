package main

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

var record = flag.String("record", "", "write the commands of this tree to testdata/released/VERSION.txt")

// TestReleasedCommandsStillExist checks that scripts written for the commands and flags of earlier versions keep working.
func TestReleasedCommandsStillExist(t *testing.T) {
	t.Parallel()
	var current []string
	var walk func(path string, cmd *cobra.Command)
	walk = func(path string, cmd *cobra.Command) {
		path += " " + cmd.Name()
		current = append(current, path)
		for usage := range strings.Lines(cmd.Flags().FlagUsages()) {
			name, _, _ := strings.Cut(strings.TrimSpace(usage), "   ") // as in "-b, --brokers strings"
			current = append(current, path+" "+name)
		}
		for _, sub := range cmd.Commands() {
			walk(path, sub)
		}
	}
	for _, cmd := range commands(&cli.CLI{}) {
		walk("weir", cmd)
	}
	const dir = "testdata/released"
	if *record != "" {
		if err := os.WriteFile(filepath.Join(dir, *record+".txt"), []byte(strings.Join(current, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	versions, err := filepath.Glob(filepath.Join(dir, "*.txt"))
	if err != nil || len(versions) == 0 {
		t.Fatalf("no released version in %s: %v", dir, err)
	}
	for _, version := range versions {
		text, err := os.ReadFile(version)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if line = strings.TrimSuffix(line, "\n"); !slices.Contains(current, line) {
				t.Errorf("released in %s but now missing: %s", filepath.Base(version), line)
			}
		}
	}
}
