package movein

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/conformance/rig"
)

// guide hands out the commands of docs/recipes/kafka.md in their order, with the addresses of the test's clusters.
type guide struct {
	t        *testing.T
	commands [][]string
}

func readGuide(t *testing.T, from, to *rig.Cluster) *guide {
	t.Helper()
	page, err := os.ReadFile("../../docs/recipes/kafka.md")
	check(t, err)
	g := &guide{t: t}
	addresses := strings.NewReplacer("kafka1:9092", from.Addr(), "weir1:9092", to.Addr())
	for _, line := range regexp.MustCompile(`(?m)^weir .*`).FindAllString(string(page), -1) {
		g.commands = append(g.commands, strings.Fields(addresses.Replace(line))[1:])
	}
	return g
}

// next returns the arguments of the next command, which must start with the given words.
func (g *guide) next(words string) []string {
	g.t.Helper()
	if len(g.commands) == 0 || !strings.HasPrefix(strings.Join(g.commands[0], " "), words) {
		g.t.Fatalf("want weir %s next, but the guide has %q", words, g.commands)
	}
	args := g.commands[0]
	g.commands = g.commands[1:]
	return args
}

func (g *guide) run(words string) {
	g.t.Helper()
	args, began := g.next(words), time.Now()
	output, err := exec.CommandContext(g.t.Context(), rig.Binary(), args...).CombinedOutput()
	g.t.Logf("weir %s, in %s:\n%s", strings.Join(args, " "), time.Since(began).Round(time.Millisecond), output)
	check(g.t, err)
}

// TestMoveFromKafka moves running applications from Apache Kafka to three Weir brokers with the commands of the guide. They stop
// in the middle of their input, and must end with the results that the test computes from it.
func TestMoveFromKafka(t *testing.T) {
	from := startKafka(t)
	createTopics(t, from, 3, "orders", "lines", keptState, lostState)
	in := newInput(t)
	apps := []app{&javaConsumer{t: t}, newJavaStreams(t), newPageViews(t, in.accessLog), newSink(t)}
	in.write(from)
	startAll(apps, from)
	awaitExact(t, apps, in)

	to := clusterAt(rig.StartWeirCluster(t, 3, nil).Addrs())
	g := readGuide(t, from, to)
	g.run("mirror create")
	runner := start(t, rig.Binary(), g.next("mirror run")...)
	in.write(from)
	awaitExact(t, apps, in)
	g.run("mirror describe")

	in.write(from) // the applications are busy with this when they stop
	stopAll(apps)
	in.write(from) // and this is their backlog
	g.run("mirror promote")
	g.run("group describe")

	startAll(apps, to)
	for range 4 {
		in.write(to)
	}
	awaitExact(t, apps, in)
	g.run("mirror delete")
	runner.stop()
	in.write(to) // a record that is repeated late would come before these
	awaitExact(t, apps, in)
	stopAll(apps)
	if len(g.commands) > 0 {
		t.Errorf("the guide has more commands: %q", g.commands)
	}
}

func startAll(apps []app, c *rig.Cluster) {
	for _, a := range apps {
		a.start(c)
	}
}

func stopAll(apps []app) {
	for _, a := range apps {
		a.stop()
	}
}

// awaitExact waits until each application has the results of all input so far.
func awaitExact(t *testing.T, apps []app, in *input) {
	t.Helper()
	deadline := time.Now().Add(2 * time.Minute)
	for _, a := range apps {
		for diff := a.diff(in); diff != ""; diff = a.diff(in) {
			if time.Now().After(deadline) {
				t.Errorf("%T after %d orders (-want +got):\n%.2000s", a, len(in.orders), diff)
				break
			}
			time.Sleep(200 * time.Millisecond)
		}
	}
	if t.Failed() {
		t.FailNow()
	}
}
