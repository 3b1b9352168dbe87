// Package testkit has helpers for test sizes, skips, parallelism and directories. It does not import the broker, so any
// test can use it without increasing its link time.
package testkit

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"testing"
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

// SkipMissing skips a test that lacks a server, a tool or a privilege. With TEST_STRICT=1 the test fails instead, so that
// a run which is meant to cover everything cannot pass without it.
func SkipMissing(tb testing.TB, format string, args ...any) {
	tb.Helper()
	if os.Getenv("TEST_STRICT") == "1" {
		tb.Fatalf("TEST_STRICT=1 forbids this skip: %s", fmt.Sprintf(format, args...))
	}
	tb.Skipf(format, args...)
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
