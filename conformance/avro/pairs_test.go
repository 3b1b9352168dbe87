package avro

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/avro"
)

// generator writes a random schema. Each decision depends only on the seed and on its place in the schema, so two
// generators with one seed write the same schema, except at the places where one of them mutates.
type generator struct {
	seed     uint64
	mutation *rand.Rand
	rate     float64
	defined  []string
}

func (g *generator) pick(place string, n int) int {
	if g.mutation.Float64() < g.rate {
		return g.mutation.IntN(n)
	}
	h := uint64(14695981039346656037)
	for _, c := range []byte(place) {
		h = (h ^ uint64(c)) * 1099511628211
	}
	return rand.New(rand.NewPCG(g.seed, h)).IntN(n)
}

func (g *generator) of(place string, choices ...string) string {
	return choices[g.pick(place, len(choices))]
}

// rarely returns one of the choices once in n times, and "" otherwise.
func (g *generator) rarely(place string, n int, choices ...string) string {
	if g.pick(place+"?", n) > 0 {
		return ""
	}
	return g.of(place, choices...)
}

// object joins members in a random order.
func (g *generator) object(place string, members ...string) string {
	members = append(members, g.rarely(place+"p", 6, `"p":1.50`, `"p":1e7`, `"p":[-0,0.0001,12345678.9,1E-3]`, `"p":{"b":null,"a":true}`,
		`"p":"\u0001\u001f\t\/é\"😀"`, `"p":1,"q":2,"p":3`, `/* c */"p":""`), g.rarely(place+"d", 8, `"doc":"d"`, `"doc":""`, `"doc":1`))
	members = slices.DeleteFunc(members, func(m string) bool { return m == "" })
	turn := g.pick(place+"t", len(members))
	return "{ " + strings.Join(slices.Concat(members[turn:], members[:turn]), ", ") + "}"
}

// typ returns a type and a default that fits it, or "".
func (g *generator) typ(place string, depth int, inUnion bool) (text, value string) {
	kind := g.pick(place+"k", 14)
	if depth == 0 && kind < 8 {
		kind = 13
	}
	switch {
	case kind < 5 || depth > 3 || inUnion && (kind == 9 || kind == 10):
		return g.primitive(place)
	case kind == 5 && len(g.defined) > 0:
		return `"` + g.of(place+"r", g.defined...) + `"`, ""
	case kind <= 6:
		return g.object(place, `"type":"enum"`, g.name(place), `"symbols":`+g.of(place+"s", `["A"]`, `["A","B"]`, `["B","A","C"]`),
			g.rarely(place+"e", 3, `"default":"A"`)), `"A"`
	case kind == 7:
		return g.object(place, `"type":"fixed"`, g.name(place), `"size":`+g.of(place+"s", "1", "2")), `"a"`
	case kind == 8:
		elem, _ := g.typ(place+"/e", depth+1, false)
		if g.pick(place+"m", 2) == 0 {
			return g.object(place, `"type":"map"`, `"values":`+elem), "{}"
		}
		return g.object(place, `"type":"array"`, `"items":`+elem), "[]"
	case kind <= 10:
		return g.union(place, depth)
	}
	return g.record(place, depth), ""
}

func (g *generator) primitive(place string) (text, value string) {
	i := g.pick(place+"i", 8)
	text = `"` + []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}[i] + `"`
	if g.pick(place+"o", 4) == 0 {
		text = g.object(place, `"type":`+text, g.rarely(place+"l", 2, `"logicalType":"date"`, `"logicalType":"timestamp-micros"`,
			`"logicalType":"decimal","precision":4,"scale":2`, `"scale":9,"precision":4,"logicalType":"decimal"`, `"logicalType":"x"`))
	}
	return text, []string{"null", "true", "-1", "9007199254740993", "1", "2.50e-5", `"\u00ff"`, `"s"`}[i]
}

func (g *generator) union(place string, depth int) (text, value string) {
	var branches []string
	for i := range 1 + g.pick(place+"n", 3) {
		branch, fits := `"null"`, "null"
		if i > 0 || g.pick(place+"z", 3) == 0 {
			branch, fits = g.typ(fmt.Sprint(place, "/", i), depth+1, true)
		}
		if !slices.Contains(branches, branch) {
			branches, value = append(branches, branch), fits
		}
	}
	return "[" + strings.Join(branches, ",") + "]", value
}

func (g *generator) name(place string) string {
	stem := fmt.Sprint("T", strings.ReplaceAll(place, "/", "_"))
	name, space := stem+g.of(place+"N", "", "", "", "x")+g.rarely(place+"!", 300, "-", "é"), g.of(place+"S", "a", "a", "a.b", "")
	members := `"name":"` + name + `","namespace":"` + space + `"`
	switch g.pick(place+"f", 4) {
	case 0:
		members = `"name":"` + space + "." + name + `"`
	case 1:
		return `"name":"` + name + `"` // in the enclosing namespace
	}
	g.defined = append(g.defined, strings.TrimPrefix(space+"."+name, "."))
	return members + g.rarely(place+"a", 3, `,"aliases":["`+stem+`"]`, `,"aliases":["a.`+stem+`x","a.`+stem+`"]`, `,"aliases":[".`+stem+`"]`)
}

func (g *generator) record(place string, depth int) string {
	name := g.name(place)
	var fields []string
	for i := range g.pick(place+"n", 5) {
		at := fmt.Sprint(place, "/", i)
		typ, value := g.typ(at, depth+1, false)
		if odd := g.rarely(at+"V", 150, "null", `"NaN"`, "3000000000", "1.0", "[1]", `{"f0":1}`); odd != "" {
			value = odd
		}
		if value != "" {
			value = g.of(at+"v", "", `"default":`+value)
		}
		fields = append(fields, g.object(at+"F", fmt.Sprintf(`"name":"%s%d"`, g.of(at+"g", "f", "f", "g"), i), `"type":`+typ, value,
			g.rarely(at+"A", 8, fmt.Sprintf(`"aliases":["h","g%d"]`, i), `"aliases":[]`),
			g.rarely(at+"O", 10, `"order":"ascending"`, `"order":"DESCENDING"`, `"order":"ignore"`)))
	}
	return g.object(place, `"type":"`+g.of(place+"E", "record", "record", "record", "error")+`"`,
		name, `"fields":[`+strings.Join(fields, ",")+`]`)
}

type pair struct {
	Reader, Writer string
	Rules          []string `json:",omitempty"`
}

func judge(p pair) (got pair) {
	reader, _ := avro.Parse(p.Reader, nil, false)
	writer, _ := avro.Parse(p.Writer, nil, false)
	if reader != nil {
		got.Reader = reader.Text()
	}
	if writer != nil {
		got.Writer = writer.Text()
	}
	if reader != nil && writer != nil {
		for _, d := range reader.Reads(writer, schemaformat.Options{}) {
			if !d.Warning {
				got.Rules = append(got.Rules, d.Rule)
			}
		}
	}
	return got
}

// Weir accepts the same schemas as Apache Avro, prints the same text, reaches the same verdicts, and names every rule
// that Java names. It names more where Java hides the cause within a union.
func TestVerdictsAndTextsAreApacheAvros(t *testing.T) {
	t.Parallel()
	pairs := make([]pair, 12_000)
	for i := range pairs {
		mutation := rand.New(rand.NewPCG(1, uint64(i)))
		pairs[i].Reader, _ = (&generator{seed: uint64(i), mutation: mutation}).typ("", 0, false)
		pairs[i].Writer, _ = (&generator{seed: uint64(i), mutation: mutation, rate: []float64{0.03, 0.1, 0.25}[i%3]}).typ("", 0, false)
		if i%2 == 0 {
			pairs[i].Reader, pairs[i].Writer = pairs[i].Writer, pairs[i].Reader
		}
	}
	counts := map[string]int{}
	for i, want := range ask[pair](t, "pairs", pairs) {
		got := judge(pairs[i])
		lacksRule := slices.ContainsFunc(want.Rules, func(rule string) bool { return !slices.Contains(got.Rules, rule) })
		if got.Reader != want.Reader || got.Writer != want.Writer || lacksRule || len(want.Rules) == 0 && len(got.Rules) > 0 {
			if counts["different"]++; counts["different"] <= 5 {
				t.Errorf("pair %d: %v\nWeir: %v\nJava: %v", i, pairs[i], got, want)
			}
		}
		switch {
		case want.Reader == "" || want.Writer == "":
			counts["invalid"]++
		case len(want.Rules) == 0:
			counts["compatible"]++
		default:
			counts["incompatible"]++
		}
		for _, rule := range want.Rules {
			counts[rule]++
		}
	}
	t.Log(counts)
	if counts["compatible"]+counts["incompatible"] < 10_000 || min(counts["compatible"], counts["incompatible"]) < 3000 || len(counts) < 10 {
		t.Error("the pairs do not cover both verdicts and all rules")
	}
}
