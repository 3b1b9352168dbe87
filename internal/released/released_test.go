package released

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/connect/connectors"
	"github.com/weirstream/weir/connect/convert"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/connect/transform"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// record is the name of a version to write down instead of comparing with those that were.
var record = flag.String("record", "", "write the API, the keys and the data of this tree to testdata/VERSION")

func TestMain(m *testing.M) {
	testkit.Overlap()
	os.Exit(m.Run())
}

// versions are the folders of testdata.
func versions(t *testing.T) []string {
	t.Helper()
	found, err := filepath.Glob("testdata/*/api.txt")
	if err != nil || len(found) == 0 {
		t.Fatalf("no released version in testdata: %v", err)
	}
	for i := range found {
		found[i] = filepath.Dir(found[i])
	}
	return found
}

// settings lists what operators rely on: keys, metrics, API versions.
func settings(t *testing.T) (lines []string) {
	t.Helper()
	for name, keys := range map[string]func() (*config.Set, error){"broker": broker.Keys, "topic": broker.TopicKeys} {
		set, err := keys()
		if err != nil {
			t.Fatal(err)
		}
		for _, k := range set.Keys() {
			lines = append(lines, strings.Join([]string{"key", name, k.Name, k.Type.String()}, " "))
		}
	}
	for _, m := range broker.Metrics() {
		slices.Sort(m.Labels)
		lines = append(lines, strings.Join(append([]string{"metric", m.Name}, m.Labels...), " "))
	}
	for _, a := range broker.APIs() {
		for v := a.Min; v <= a.Max; v++ {
			lines = append(lines, fmt.Sprintf("api %s %d", a.Name, v))
		}
	}
	slices.Sort(lines)
	return lines
}

// plugins lists the classes that configurations of connect may name, and their keys. An alias is as good as a name.
func plugins() (lines []string) {
	add := func(kind, class string, aliases []string, keys []plugin.Key) {
		for _, name := range append([]string{class}, aliases...) {
			lines = append(lines, kind+" "+name)
		}
		for _, k := range keys {
			for _, name := range append([]string{k.Name}, k.Aliases...) {
				lines = append(lines, "key "+class+" "+name)
			}
		}
	}
	for _, p := range connectors.All(env.Real(), nil) {
		add("connector", p.Class, p.Aliases, p.Keys)
	}
	for _, p := range convert.Formats() {
		add("converter", p.Class, p.Aliases, p.Keys)
	}
	for _, p := range transform.All() {
		add("transform", p.Class, p.Aliases, p.Keys)
	}
	for _, p := range transform.Predicates() {
		add("predicate", p.Class, p.Aliases, p.Keys)
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// TestPromisesStand compares the tree with all that earlier versions had.
func TestPromisesStand(t *testing.T) {
	if *record == "" { // else the other tests wait for the new directory
		t.Parallel()
	}
	now := slices.Concat(loadSurface(t), settings(t), plugins())
	if *record != "" {
		dir := filepath.Join("testdata", *record)
		if err := os.MkdirAll(dir, 0o750); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "api.txt"), []byte(strings.Join(now, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	has := map[string]bool{}
	for _, line := range now {
		has[line] = true
	}
	except, err := os.ReadFile("testdata/except.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(except)) {
		has[strings.TrimSuffix(line, "\n")] = true
	}
	for _, version := range versions(t) {
		text, err := os.ReadFile(filepath.Join(version, "api.txt"))
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if line = strings.TrimSuffix(line, "\n"); !has[line] {
				t.Errorf("%s had this, and programs use it: %s", filepath.Base(version), line)
			}
		}
	}
}
