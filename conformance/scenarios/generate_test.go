package scenarios

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// The output kinds of a node, which determine the operators that can follow it.
const (
	kindStream   = "stream"
	kindTable    = "table"
	kindWindowed = "windows" // a table whose keys have windows
	kindGlobal   = "global"
)

// generator generates one random scenario.
type generator struct {
	*rand.Rand
	s       *scenario
	outKind map[string]string // output kind of each node
}

// generate returns the scenario for a seed.
func generate(seed uint64) *scenario {
	g := &generator{rand.New(rand.NewPCG(seed, 14)), &scenario{}, map[string]string{}}
	g.s.disk = g.IntN(8) == 0
	g.source(pick(g, kindStream, kindStream, kindTable))
	for range 1 + g.IntN(5) {
		g.operator()
	}
	g.addInputs()
	return g.s
}

func pick[T any](g *generator, of ...T) T { return of[g.IntN(len(of))] }

// addNode adds a node; arguments without a value are left out.
func (g *generator) addNode(outKind, op string, in []string, args ...string) string {
	n := &node{name: string(rune('a' + len(g.s.nodes))), op: op, in: in}
	for _, arg := range args {
		if arg != "" && !strings.HasSuffix(arg, "=") {
			n.args = append(n.args, arg)
		}
	}
	g.s.nodes = append(g.s.nodes, n)
	g.outKind[n.name] = outKind
	return n.name
}

// source adds a topic that is read as a stream, a table or a global table.
func (g *generator) source(outKind string) string {
	topic := []string{string(rune('A' + len(g.s.nodes)))}
	if outKind == kindTable {
		return g.addNode(kindTable, "table", topic, g.table()...)
	}
	return g.addNode(outKind, outKind, topic)
}

// table returns random store options for a non-windowed table.
func (g *generator) table() []string {
	switch g.IntN(10) {
	case 0, 1:
		return []string{"store=no"}
	case 2, 3, 4:
		return []string{"cache=off"}
	case 5:
		return []string{"history=" + pick(g, "10", "50", "1000")}
	default:
		return nil
	}
}

func (g *generator) cache() string { return pick(g, "", "", "cache=off") }
func (g *generator) kind() string  { return pick(g, "", "kind=left", "kind=outer") }
func (g *generator) left() string  { return pick(g, "", "kind=left") }
func (g *generator) n() string     { return fmt.Sprint("n=", 2+g.IntN(3)) }

// other returns a node with the given output kind: an existing one or a new source.
func (g *generator) other(outKind string) string {
	var present []string
	for _, n := range g.s.nodes {
		if g.outKind[n.name] == outKind {
			present = append(present, n.name)
		}
	}
	if len(present) > 0 && (outKind == kindWindowed || g.IntN(3) > 0) {
		return pick(g, present...)
	}
	return g.source(outKind)
}

// operator adds an operator after a node, usually the last one.
func (g *generator) operator() {
	from := g.s.nodes[max(len(g.s.nodes)-1-g.IntN(2)*g.IntN(3), 0)].name
	in := []string{from}
	switch g.outKind[from] {
	case kindStream:
		g.addStreamOp(in)
	case kindTable:
		g.addTableOp(in)
	case kindWindowed:
		g.ofWindows(in)
	default:
		g.addNode(kindStream, "joinglobal", []string{g.other(kindStream), from}, g.left(), g.n())
	}
}

func (g *generator) addStreamOp(in []string) {
	switch g.IntN(20) {
	case 0:
		g.addNode(kindStream, pick(g, "filter", "filternot"), in, g.n())
	case 1:
		g.addNode(kindStream, pick(g, "mapvalues", "flatmapvalues"), in)
	case 2:
		g.addNode(kindStream, pick(g, "map", "selectkey"), in, g.n())
	case 3:
		other := g.other(kindStream)
		if other == in[0] {
			other = g.source(kindStream)
		}
		g.addNode(kindStream, "merge", append(in, other))
	case 4:
		g.addNode(kindStream, "repartition", in)
	case 5:
		g.addNode(kindTable, "totable", in, g.table()...)
	case 6:
		g.addNode(kindStream, "process", in, "clock="+pick(g, "wall", "stream"), "every="+pick(g, "5", "10", "100"))
	case 7, 8, 9, 10:
		before, after := pick(g, 0, 3, 5, 10, 20), pick(g, 0, 3, 5, 10, 20)
		if g.IntN(10) == 0 {
			before = -min(3, after)
		}
		g.addNode(kindStream, "join", append(in, g.other(kindStream)), g.kind(), fmt.Sprint("before=", before), fmt.Sprint("after=", after), g.grace())
	case 11, 12:
		g.joinTable(in)
	case 13:
		g.addNode(kindStream, "joinglobal", append(in, g.other(kindGlobal)), g.left(), g.n())
	case 14, 15:
		for range 1 + g.IntN(2) {
			in = append(in, g.other(kindStream))
		}
		g.aggregate("cogroup", in)
	default:
		g.aggregate(pick(g, "count", "reduce", "aggregate"), in)
	}
}

func (g *generator) joinTable(in []string) {
	t := g.other(kindTable)
	grace := ""
	if g.s.node(t).arg("history") != "" && g.IntN(2) == 0 {
		grace = "grace=" + pick(g, "0", "3", "10")
	}
	g.addNode(kindStream, "jointable", append(in, t), g.left(), grace)
}

func (g *generator) grace() string { return "grace=" + pick(g, "", "", "1", "5", "10", "50") }

// aggregate adds an aggregation of streams, of one kind of windows or none.
func (g *generator) aggregate(op string, in []string) {
	args := []string{pick(g, "", "", "by=value"), g.n()}
	if g.IntN(5) == 0 {
		g.addNode(kindTable, op, in, append(args, g.table()...)...)
		return
	}
	size := pick(g, 5, 10, 20)
	win := fmt.Sprint(pick(g, "tumbling", "sliding", "session"), ":", size)
	if g.IntN(3) == 0 {
		win = fmt.Sprint("hopping:", size, ":", 1+g.IntN(size))
	}
	args = append(args, "win="+win, g.grace(), g.cache())
	if op != "cogroup" && g.IntN(3) == 0 {
		args = append(args, "emit=close")
	}
	if g.IntN(4) == 0 {
		args = append(args, "keep="+pick(g, "100", "1000"))
	}
	g.addNode(kindWindowed, op, in, args...)
}

func (g *generator) addTableOp(in []string) {
	switch g.IntN(12) {
	case 0, 1:
		g.addNode(kindTable, pick(g, "filter", "filternot"), in, append(g.table(), g.n())...)
	case 2:
		g.addNode(kindTable, pick(g, "mapvalues", "transform"), in, g.table()...)
	case 3:
		g.addNode(kindStream, "tostream", in)
	case 4:
		g.addNode(kindTable, "suppress", in, "until="+pick(g, "0", "5", "20"), pick(g, "", "max=1", "max=3"))
	case 5, 6, 7:
		g.addNode(kindTable, "regroup", in, append(g.table(), g.n(), pick(g, "", "by=key"), "agg="+pick(g, "count", "reduce", "aggregate"))...)
	case 8:
		g.joinTable([]string{g.other(kindStream)})
	case 9, 10:
		g.addNode(kindTable, "join", append(in, g.other(kindTable)), append(g.table(), g.kind())...)
	default:
		g.addNode(kindTable, "joinforeign", append(in, g.other(kindTable)), append(g.table(), g.left(), g.n())...)
	}
}

func (g *generator) ofWindows(in []string) {
	switch g.IntN(8) {
	case 0:
		g.addNode(kindWindowed, pick(g, "filter", "filternot"), in, g.n())
	case 1:
		g.addNode(kindWindowed, pick(g, "mapvalues", "transform"), in)
	case 2:
		g.addNode(kindStream, "tostream", in)
	case 3:
		g.addNode(kindTable, "regroup", in, append(g.table(), g.n(), pick(g, "", "by=key"), "agg="+pick(g, "count", "reduce", "aggregate"))...)
	case 4:
		g.addNode(kindWindowed, "join", append(in, g.other(kindWindowed)), g.kind())
	default:
		g.addNode(kindWindowed, "suppress", in, "until="+pick(g, "close", "close", "close", "0", "5", "20"))
	}
}

// addInputs generates the records. Their timestamps move forward, backward and far ahead, in
// steps of the durations that the topology uses, plus or minus a millisecond.
func (g *generator) addInputs() {
	var topics []string
	lengths := []int{1, 2, 3}
	for _, n := range g.s.nodes {
		if n.source() {
			topics = append(topics, n.in[0])
		}
		for _, arg := range n.args {
			key, value, _ := strings.Cut(arg, "=")
			for part := range strings.SplitSeq(value, ":") {
				if ms, err := strconv.Atoi(part); err == nil && key != "n" && key != "max" {
					lengths = append(lengths, max(ms, 0))
				}
			}
		}
	}
	now := g.IntN(30)
	for i := range 3 + g.IntN(40) {
		if g.IntN(12) == 0 && slices.ContainsFunc(g.s.nodes, func(n *node) bool { return n.is("clock", "wall") }) {
			g.s.inputs = append(g.s.inputs, fmt.Sprint("wait ", pick(g, 1, 5, 10, 95, 300)))
			continue
		}
		var at int
		switch g.IntN(20) {
		case 0, 1, 2, 3:
			now += max(pick(g, lengths...)+g.IntN(3)-1, 0)
			at = now
		case 4, 5, 6, 7:
			at = max(now-pick(g, lengths...)+g.IntN(3)-1, 0)
		case 8:
			now += pick(g, 100, 1000, 61_000, 200_000, 100_000_000)
			at = now
		default:
			now += g.IntN(4)
			at = now
		}
		key, value := fmt.Sprint("k", g.IntN(4)), strconv.FormatInt(int64(i)+10, 36)
		if g.IntN(20) == 0 {
			key = "~"
		}
		if g.IntN(8) == 0 {
			value = "~"
		}
		g.s.inputs = append(g.s.inputs, fmt.Sprintf("%s %s=%s@%d", pick(g, topics...), key, value, at))
	}
}

// outputKind returns a node's output kind for the given input kinds, or "" if it cannot read them.
func outputKind(n *node, in []string) string {
	all := func(want string) bool { return !slices.ContainsFunc(in, func(s string) bool { return s != want }) }
	pairs := map[string]string{"jointable": kindStream + kindTable, "joinglobal": kindStream + kindGlobal, "joinforeign": kindTable + kindTable}
	outKind := map[string]string{"jointable": kindStream, "joinglobal": kindStream, "joinforeign": kindTable, "tostream": kindStream, "regroup": kindTable, "totable": kindTable}[n.op]
	wants := []string{kindStream}
	switch n.op {
	case "jointable", "joinglobal", "joinforeign":
		if strings.Join(in, "") != pairs[n.op] {
			return ""
		}
		return outKind
	case "tostream", "regroup", "suppress", "transform":
		wants = []string{kindTable, kindWindowed}
	case "filter", "filternot", "mapvalues", "join":
		wants = []string{kindStream, kindTable, kindWindowed}
	case "count", "reduce", "aggregate", "cogroup":
		outKind = kindTable
		if n.arg("win") != "" {
			outKind = kindWindowed
		}
	}
	if !slices.Contains(wants, in[0]) || !all(in[0]) || n.is("until", "close") && in[0] != kindWindowed {
		return ""
	}
	if outKind == "" {
		return in[0]
	}
	return outKind
}
