package conformance

import (
	"bytes"
	"context"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

// TestFranzSuite runs the tests of franz-go's kgo package, in the version that go.mod pins, against one broker and
// against three brokers with three replicas. A test that kgo.txt lists as passing must keep passing. A test that skips
// itself, or is not run, must be listed with the reason. CONFORMANCE_RATCHET=write adds newly passing tests to the file.
func TestFranzSuite(t *testing.T) {
	for name, c := range map[string]struct {
		brokers func(t *testing.T) []string
		env     []string
	}{
		"one broker":     {func(t *testing.T) []string { return []string{newBroker(t, setFlags(quickHeartbeats())...).addr} }, []string{"KGO_TEST_RF=1", "KGO_TEST_RECORDS=20000"}},
		"three replicas": {func(t *testing.T) []string { return rig.StartWeirCluster(t, 3, nil).Addrs() }, []string{"KGO_TEST_RF=3", "KGO_TEST_RECORDS=20000"}},
	} {
		t.Run(name, func(t *testing.T) {
			if !testkit.Full() && name != "one broker" {
				t.Skip("the gate runs on one broker only")
			}
			listed := readRatchet(t, "kgo.txt")
			var skip []string
			for name, why := range listed {
				if strings.HasPrefix(why, "not run: ") {
					skip = append(skip, "^"+name+"$")
				}
			}
			choice := []string{"-skip", strings.Join(skip, "|")} // so that tests that are new in the suite run too
			if !testkit.Full() {
				choice = []string{"-run", anyOf(runnable(listed))}
			}
			scram := newBroker(t, "--set", "listeners=SASL_PLAINTEXT://127.0.0.1:0", "--set", "sasl.enabled.mechanisms=SCRAM-SHA-256",
				"--set", "weir.sasl.initial.users=SCRAM-SHA-256=[name=ann,password=secret]")
			env := append(slices.Clip(c.env), "KGO_SEEDS="+strings.Join(c.brokers(t), ","), "KGO_LOG_LEVEL=none",
				"KGO_TEST_SCRAM_SEEDS="+scram.addr, "KGO_TEST_SCRAM=ann:secret")
			out := repeatRegexTest(t, env, goTest(t, env, append(choice, kgoPackage)...))
			passed := compareRatchet(t, "kgo.txt", listed, out)
			if passed < 30 {
				t.Errorf("%d tests passed, want at least 30", passed)
			}
		})
	}
}

const kgoPackage = "github.com/twmb/franz-go/pkg/kgo"

// repeatRegexTest works around a race in one of franz-go's tests. It subscribes to two topics and __consumer_offsets, stops
// reading once any two of them have had records, and then expects the first two. On several brokers, the third can come earlier.
// That shows as a failure before the test's timeout of 30 s. A later result in the output replaces an earlier one.
func repeatRegexTest(t *testing.T, env []string, out []byte) []byte {
	t.Helper()
	const name = "Test848RegexBrokerResolves"
	failedEarly := regexp.MustCompile(`(?m)^--- FAIL: ` + name + ` \([12]?\d\.`)
	last := out
	for attempt := 0; attempt < 10 && failedEarly.Match(last) && strings.Contains(excerpt(last, name), "did not consume from"); attempt++ {
		last = goTest(t, env, "-run", anyOf([]string{name}), kgoPackage)
		out = append(out, last...)
	}
	return out
}

// goTest runs another module's tests and returns their output.
func goTest(t *testing.T, env []string, args ...string) []byte {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 9*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "go", append([]string{"test", "-v", "-count=1", "-vet=off", "-timeout=8m"}, args...)...)
	cmd.Env = append(os.Environ(), env...)
	cmd.WaitDelay = 10 * time.Second
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil {
		t.Logf("go test: %v", err) // the list of expected results decides which failures matter
	}
	return out.Bytes()
}

// readRatchet reads a file of test names and their expected results: "passes", "skips: reason" if the test skips
// itself, or "not run: reason". In the gate it keeps a quarter of the tests that run.
func readRatchet(t *testing.T, file string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if name, what, ok := strings.Cut(strings.TrimSpace(line), " "); ok && name != "#" {
			listed[name] = what
		}
	}
	if !testkit.Full() {
		for i, name := range runnable(listed) {
			if i%4 != 0 {
				delete(listed, name)
			}
		}
	}
	return listed
}

// runnable returns the listed tests that are to run, sorted.
func runnable(listed map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(listed)), func(name string) bool { return strings.HasPrefix(listed[name], "not run: ") })
}

// anyOf returns a pattern for -run that matches exactly these tests.
func anyOf(names []string) string { return "^(" + strings.Join(names, "|") + ")$" }

// compareRatchet compares the result of each test with the expected one, and returns how many passed.
func compareRatchet(t *testing.T, file string, listed map[string]string, out []byte) (passed int) {
	t.Helper()
	got := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^--- (PASS|FAIL|SKIP): (\S+) \(`).FindAllSubmatch(out, -1) {
		got[string(m[2])] = string(m[1])
	}
	var broken []string // logged together at the end, so that a truncated log still names them
	for name, want := range listed {
		switch {
		case want == "passes" && got[name] != "PASS":
			broken = append(broken, name)
			t.Errorf("%s is listed as passing, but its result is: %q\n%s", name, got[name], excerpt(out, name))
		case strings.HasPrefix(want, "skips: ") && got[name] != "SKIP":
			t.Errorf("%s no longer skips itself: %q", name, got[name])
		}
	}
	for name, is := range got {
		switch {
		case is == "PASS":
			passed++
			if listed[name] == "" {
				t.Logf("%s passes and is not listed", name)
				listed[name] = "passes"
			}
		case listed[name] == "":
			t.Errorf("%s: %s and is not listed\n%s", name, is, excerpt(out, name))
		}
	}
	t.Logf("%d tests passed, %d did not run or skipped themselves; broken: %v", passed, len(listed)-passed, broken)
	if os.Getenv("CONFORMANCE_RATCHET") == "write" && testkit.Full() {
		writeRatchet(t, file, listed)
	}
	return passed
}

func writeRatchet(t *testing.T, file string, listed map[string]string) {
	t.Helper()
	lines := []string{}
	for name, what := range listed {
		lines = append(lines, name+" "+what+"\n")
	}
	slices.Sort(lines)
	if err := os.WriteFile(file, []byte("# The expected result of each test of the suite. A test that passes must keep passing.\n"+strings.Join(lines, "")), 0o644); err != nil {
		t.Fatal(err)
	}
}

// excerpt returns the end of one test's output, or of all output if the test did not run. The output of parallel tests
// is interleaved: a line that starts with === names the test that the following lines belong to.
func excerpt(out []byte, name string) string {
	var own []byte
	inTest := false
	for line := range bytes.Lines(out) {
		if fields := bytes.Fields(line); len(fields) > 2 && string(fields[0]) == "===" {
			test, _, _ := strings.Cut(string(fields[2]), "/")
			inTest = test == name
			continue
		}
		if inTest {
			own = append(own, line...)
		}
	}
	if own == nil {
		own = out
	}
	return string(own[max(0, len(own)-4000):])
}
