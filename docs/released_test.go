package docs

import (
	"archive/tar"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
)

// A program that follows the manual of the last release keeps working. These tests take that manual and its examples from git,
// and put them into a copy of today's tree.

var checkReleased = flag.Bool("released", false, "check the manual and the examples of the last release against this tree")

// excuse is a change that a file of the last release needs. It takes the upgrade step in that file, whose rest is still checked.
type excuse struct {
	file, from, to string
	// step is a phrase of the step in the changelog. It is empty only for the import of an internal package, which no user has.
	step string
}

// excuses lists all breaks since the last release.
func excuses() []excuse {
	return append(removedConditions(), []excuse{
		{"docs/reference/service-settings.md", "| `Log` |", "| `Logger` |", "Rename `Config.Log` to `Logger`"},
		{"docs/reference/connect-keys.md", "| `note` |", "| |", "the code `note` is gone"},
	}...)
}

// removedConditions excuses the codes that a page of the reference has lost. An upgrade step must name each.
func removedConditions() (all []excuse) {
	const capture = "copy_may_differ deletes_may_be_lost naming_not_applied truncation_skipped "
	for page, codes := range map[string]string{
		"connect-keys":                  "partitions_added",
		"connectors/elasticsearch-sink": "replaced_by_older",
		"connectors/mysql-source":       capture + "cascades_not_logged",
		"connectors/postgres-source": capture + `bit_lengths_lost foreign_table_left_out generated_column_left_out identity_not_set key_deferrable
			operations_not_published publication_not_via_root rows_filtered sent_as_partitions slot_without_failover snapshot_continues`,
		"connectors/mongo-source": `changes_lost collection_cloned collection_dropped collection_renamed document_incomplete scope_changed
			selection_changed snapshot_abandoned start_ignored start_in_future`,
		"connectors/mongo-sink":  "documents_missing key_type_changed removal_unordered shard_has_arbiter update_rejected",
		"connectors/jdbc-source": "materialized_view numeric_times remote_rows sequence_out_of_order subquery_limit times_unreadable value_changed",
		"connectors/jdbc-sink": `base64_stored_as_bytes base64_stored_as_text cascades_not_applied hex_or_base64 key_from_value key_not_unique
			legacy_table_name long_value_uncertain order_not_stored rows_not_truncated rows_out_of_order setting_ignored target_cascades
			text_stored_as_number topic_replaced truncation_of_older_rows`,
	} {
		for code := range strings.FieldsSeq(codes) {
			all = append(all, excuse{"docs/reference/" + page + ".md", "| `" + code + "` |", "| |", "`" + code + "`"})
		}
	}
	return all
}

// apply returns the changed text of the file. steps are the upgrade steps since the last release.
func (e excuse) apply(text, steps string) (string, error) {
	switch {
	case !strings.Contains(text, e.from):
		return "", fmt.Errorf("%s of the last release lacks %q; correct or delete the excuse", e.file, e.from)
	case e.step == "" && !strings.Contains(e.from, "/internal/"):
		return "", fmt.Errorf("the excuse for %q in %s needs an upgrade step", e.from, e.file)
	case !strings.Contains(strings.Join(strings.Fields(steps), " "), e.step):
		return "", fmt.Errorf("CHANGELOG.md has no unreleased upgrade step with %q; add it", e.step)
	}
	return strings.ReplaceAll(text, e.from, e.to), nil
}

func TestExcuse(t *testing.T) {
	const text, steps = `import "weir/internal/a"; c.Log = l`, "- Rename `Log` to\n  `Logger`."
	for e, want := range map[excuse]string{
		{from: "c.Log", to: "c.Logger", step: "`Log` to `Logger`"}: `import "weir/internal/a"; c.Logger = l`,
		{from: "weir/internal/a", to: "weir/internal/b"}:           `import "weir/internal/b"; c.Log = l`,
		{from: "c.Out", step: "Rename"}:                            "correct or delete the excuse",
		{from: "c.Log"}:                                            "needs an upgrade step",
		{from: "c.Log", step: "Delete"}:                            "has no unreleased upgrade step",
	} {
		if got, err := e.apply(text, steps); got != want && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%+v: %q, %v, want %q", e, got, err, want)
		}
	}
}

// releases returns the commits of the releases, newest first.
func releases(t *testing.T) []string {
	t.Helper()
	return submatches(t, "CHANGELOG.md", `(?m)^## ([0-9a-f]{7,})$`)
}

// unreleasedSteps returns the upgrade steps since the last release.
func unreleasedSteps(t *testing.T) string {
	t.Helper()
	unreleased, _, _ := strings.Cut(contents(t, "CHANGELOG.md"), "\n## "+releases(t)[0])
	_, steps, _ := strings.Cut(unreleased, "\n### Upgrade steps\n")
	steps, _, _ = strings.Cut(steps, "\n### ")
	return steps
}

// releasedPlace returns where a file of the last release goes in today's tree, or "" if users have not followed it.
func releasedPlace(name string) string {
	isTest := strings.HasSuffix(name, "_test.go")
	switch top, _, _ := strings.Cut(name, "/"); {
	case top == "conformance", isTest && path.Dir(name) == "examples/pv-uv": // those tests use the internals of the repository
		return ""
	case top == "README.md", top == "examples", top == "docs" && path.Ext(name) != ".go":
		return name
	case isTest && strings.HasPrefix(path.Base(name), "example"): // away from today's tests, whose names they share
		return "examples/packages/" + name
	}
	return ""
}

// releasedFiles returns the manual and the examples of the last release by their paths there, with the excuses applied.
func releasedFiles(t *testing.T) map[string]string {
	t.Helper()
	if !*checkReleased {
		t.Skip("compiles and runs the examples of the last release; run with -released")
	}
	commit := releases(t)[0]
	if out, err := exec.Command("git", "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		testkit.SkipMissing(t, "this clone lacks commit %s: run git fetch --unshallow (%v: %s)", commit, err, out)
	}
	archive, err := exec.Command("git", "-C", root, "archive", commit).Output()
	files := map[string]string{}
	for in := tar.NewReader(bytes.NewReader(archive)); err == nil; {
		var h *tar.Header
		if h, err = in.Next(); err == nil && h.Typeflag == tar.TypeReg && releasedPlace(h.Name) != "" {
			var text []byte
			text, err = io.ReadAll(in)
			files[h.Name] = string(text)
		}
	}
	if !errors.Is(err, io.EOF) {
		t.Fatalf("read commit %s: %v", commit, err)
	}
	for _, e := range excuses() {
		if files[e.file], err = e.apply(files[e.file], unreleasedSteps(t)); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// releasedTree returns a copy of the repository that has the manual and the examples of the last release instead of its own.
func releasedTree(t *testing.T) string {
	t.Helper()
	files, tree := releasedFiles(t), t.TempDir()
	copyTree(t, tree)
	var err error
	for _, name := range append(pagesIn(t, tree), "examples") {
		err = errors.Join(err, os.RemoveAll(filepath.Join(tree, name)))
	}
	for name, text := range files {
		to := filepath.Join(tree, releasedPlace(name))
		err = errors.Join(err, os.MkdirAll(filepath.Dir(to), 0o755), os.WriteFile(to, []byte(text), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

// TestReleasedProgramsCompile compiles the examples, without the time that linking takes. A block of code that is from none of
// them is from a test, and today's tests must still have it.
func TestReleasedProgramsCompile(t *testing.T) {
	tree := releasedTree(t)
	checkCodeBlocks(t, tree)
	run(t, exec.Command("go", "-C", tree, "list", "-buildvcs=false", "-export", "-test", "-tags=examples", "-f={{/**/}}", "./examples/..."))
}

// TestReleasedExamples runs the examples by their tests, which check their results.
func TestReleasedExamples(t *testing.T) {
	run(t, exec.Command("go", "-C", releasedTree(t), "test", "-buildvcs=false", "-count=1", "-vet=off", "-tags=examples", "./examples/..."))
}

// TestReleasedPages runs the commands of every page.
func TestReleasedPages(t *testing.T) {
	tree := releasedTree(t)
	runPages(t, tree, func(t *testing.T, to string) {
		if err := os.CopyFS(to, os.DirFS(tree)); err != nil {
			t.Fatal(err)
		}
	})
}

// TestReleasedReference checks that the reference still has the keys, metrics and conditions that it had: the names in the first
// column of its tables.
func TestReleasedReference(t *testing.T) {
	firstColumn, name := regexp.MustCompile("(?m)^\\| `.*?` \\|"), regexp.MustCompile("`[^`]+`")
	for page, text := range releasedFiles(t) {
		if !strings.HasPrefix(page, "docs/reference/") {
			continue
		}
		names := name.FindAllString(strings.Join(firstColumn.FindAllString(text, -1), ""), -1)
		if len(names) == 0 {
			continue
		}
		today := contents(t, page)
		for _, n := range names {
			if !strings.Contains(today, n) {
				t.Errorf("%s has lost %s; restore it, or add an upgrade step and an excuse", page, n)
			}
		}
	}
}
