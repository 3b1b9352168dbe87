package trial

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/wiring"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/trial/internal/production"
)

// TestDoubtsOfAUserWithFewPermissions has the doubts that only a cluster with ACLs causes.
func TestDoubtsOfAUserWithFewPermissions(t *testing.T) {
	b := streams.NewBuilder()
	streams.From(b, "in", serde.String(), serde.String()).To("out", serde.String(), serde.String())
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		change func(*production.Point)
		want   string
	}{
		"none":             {func(*production.Point) {}, ""},
		"no quiet moment":  {func(p *production.Point) { p.Consistent = false }, "may be split"},
		"compacted input":  {func(p *production.Point) { p.Topics["in"].HasGaps = true }, "DescribeConfigs"},
		"compacted output": {func(p *production.Point) { p.Topics["out"].HasGaps = true }, "DescribeConfigs"},
		"known configs": {func(p *production.Point) {
			p.Topics["in"] = &production.Topic{HasGaps: true, Configs: map[string]string{"cleanup.policy": "compact"}}
		}, ""},
	} {
		point := &production.Point{Consistent: true, Topics: map[string]*production.Topic{"in": {}, "out": {}}}
		c.change(point)
		o := &output{topic: "out"}
		run := &trial{topology: (*wiring.Topology)(topology), end: &state{Point: point, rules: saved.NewRules, isRunning: true}, main: &replay{}, outputs: map[string]*output{"out": o}}
		if err := run.bind(); err != nil {
			t.Fatal(err)
		}
		run.describeFlow()
		if run.findDoubts(); !strings.Contains(o.doubt.reason, c.want) || (o.doubt.until == never) != (c.want != "") {
			t.Errorf("%s: got %v, want %q", name, o.doubt, c.want)
		}
	}
}
