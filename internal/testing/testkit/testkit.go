// Package testkit has helpers that keep tests fast: test sizes, parallelism and in-memory directories. It does not import
// the broker, so any test can use it without increasing its link time.
package testkit

import (
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"

	"github.com/weirstream/weir/internal/env"
)

// Full reports whether TEST_FULL=1 requests full-size tests. It is an environment variable because go test ./... fails
// in every package that does not define a given flag. It has no WEIR_ prefix because a broker would read it as a setting.
func Full() bool { return os.Getenv("TEST_FULL") == "1" }

// Size returns full if [Full], and normal otherwise.
func Size[T any](normal, full T) T {
	if Full() {
		return full
	}
	return normal
}

// Soak skips a test unless [Full]. The reason says what makes it slow.
func Soak(tb testing.TB, reason string) {
	tb.Helper()
	if !Full() {
		tb.Skip(reason + "; TEST_FULL=1 runs it")
	}
}

// Overlap raises test parallelism to 12, unless -parallel is given. The default of one test per core leaves a small
// machine idle while tests wait for timeouts and rebalances. It also makes the garbage collector run less often, which would
// take a fifth of the time of such tests. Call it in TestMain.
func Overlap() {
	debug.SetGCPercent(300)
	flag.Parse()
	setDefault("test.parallel", "12")
}

// FewerChecks makes rapid try 25 cases of each property instead of 100, for packages where a case opens a database.
// It does nothing in full-size runs, or if a number is given. Call it in TestMain.
func FewerChecks() {
	flag.Parse()
	if !Full() && os.Getenv("RAPID_CHECKS") == "" {
		setDefault("rapid.checks", "25")
	}
}

// SmallFlags overrides flag defaults unless [Full]. Call it in TestMain.
func SmallFlags(defaults map[string]string) {
	flag.Parse()
	if Full() {
		return
	}
	for name, value := range defaults {
		setDefault(name, value)
	}
}

// setDefault sets a flag that the command line has not set.
func setDefault(name, value string) {
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == name })
	if given {
		return
	}
	if err := flag.Set(name, value); err != nil {
		panic(fmt.Sprintf("testkit: %v", err))
	}
}

// MemDir is like t.TempDir, but uses an in-memory file system, where fsync is free. It falls back to t.TempDir if there
// is none or it is too small, as in containers.
func MemDir(tb testing.TB) string {
	tb.Helper()
	return dirIn(tb, "/dev/shm", 1<<30)
}

// dirIn returns a temporary directory in parent if that has minFree bytes free, and tb.TempDir otherwise.
func dirIn(tb testing.TB, parent string, minFree int64) string {
	tb.Helper()
	dir := filepath.Join(parent, "weir-"+rand.Text())
	if freeBytes(parent) < minFree || env.RealFS().MkdirAll(dir, 0o700) != nil {
		return tb.TempDir()
	}
	tb.Cleanup(func() {
		if err := env.RealFS().RemoveAll(dir); err != nil {
			tb.Error(err)
		}
	})
	return dir
}

// freeBytes returns the free space of the file system of dir, or 0 if it is unknown.
func freeBytes(dir string) int64 {
	volume, err := env.RealFS().Volume(dir)
	if err != nil {
		return 0
	}
	defer func() { _ = volume.Close() }()
	_, free, err := volume.Space()
	if err != nil {
		return 0
	}
	return free
}
