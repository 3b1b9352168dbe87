package scenarios

import (
	"slices"
	"strings"
)

// shrink reduces a scenario as far as possible while it still shows an unexplained mismatch.
func (k *kafka) shrink(s *scenario) *scenario {
	differs := func(t *scenario) bool {
		return len(t.nodes) > 0 && valid(t) && !k.agrees(t) && k.explain(t) == nil
	}
	for {
		before := s.String()
		s = fewerInputs(s, differs)
		for _, t := range simpler(s) {
			if differs(t) {
				s = t
				break
			}
		}
		if s.String() == before {
			return s
		}
	}
}

func (s *scenario) clone() *scenario {
	return parse(s.String())
}

// fewerInputs leaves out runs of records, long ones first.
func fewerInputs(s *scenario, differs func(*scenario) bool) *scenario {
	for size := len(s.inputs) / 2; size > 0; size /= 2 {
		for from := len(s.inputs) - size; from >= 0; from -= size {
			t := s.clone()
			t.inputs = slices.Delete(t.inputs, from, from+size)
			if differs(t) {
				s = t
			}
		}
	}
	return s
}

// simpler returns the one-step simplifications of a scenario: without one argument, or without
// one node, whose readers then read one of its inputs instead.
func simpler(s *scenario) (all []*scenario) {
	if s.disk {
		t := s.clone()
		t.disk = false
		all = append(all, t)
	}
	for i, n := range s.nodes {
		replacements := n.in
		if n.source() {
			replacements = []string{""}
		}
		for _, in := range replacements {
			t := s.clone()
			t.nodes = slices.Delete(t.nodes, i, i+1)
			for _, m := range t.nodes {
				for j := range m.in {
					if m.in[j] == n.name {
						m.in[j] = in
					}
				}
			}
			t.inputs = slices.DeleteFunc(t.inputs, func(line string) bool { return in == "" && strings.HasPrefix(line, n.in[0]+" ") })
			all = append(all, t)
		}
		if n.op == "cogroup" && len(n.in) > 1 {
			t := s.clone()
			t.nodes[i].in = t.nodes[i].in[:len(n.in)-1]
			all = append(all, t)
		}
		for _, arg := range n.args {
			key, _, _ := strings.Cut(arg, "=")
			if key != "n" && key != "until" && key != "every" && key != "win" {
				t := s.clone()
				t.nodes[i].set(key, "")
				all = append(all, t)
			}
		}
	}
	return all
}
