package topology

import (
	"cmp"
	"regexp"
	"slices"
)

// RepartitionStep marks where records pass through an internal topic in an [Entry.Path].
const RepartitionStep = "repartition"

// match pairs each entry of the old topology with its successor in the new one. Entries with a user-supplied name are
// paired by name. The others are paired by their position in the topology, most similar first.
func match(old, next Snapshot) map[*Entry]*Entry {
	successor, taken := map[*Entry]*Entry{}, map[*Entry]bool{}
	var oldEntries, newEntries []*Entry
	for i := range next.Entries {
		n := &next.Entries[i]
		if o := old.Find(n); o != nil && !n.Generated {
			successor[o] = n
		} else {
			newEntries = append(newEntries, n)
		}
	}
	for i := range old.Entries {
		if o := &old.Entries[i]; !o.Removed && successor[o] == nil {
			oldEntries = append(oldEntries, o)
		}
	}
	type pair struct {
		old, next *Entry
		score     int
	}
	var pairs []pair
	for _, o := range oldEntries {
		oldPeers, candidates := compatibleWith(o, oldEntries), compatibleWith(o, newEntries)
		for i, n := range candidates {
			if o.Name == n.Name || similar(o, n) {
				pairs = append(pairs, pair{o, n, score(o, n, len(oldPeers) == len(candidates) && oldPeers[i] == o)})
			}
		}
	}
	slices.SortStableFunc(pairs, func(a, b pair) int { return cmp.Compare(b.score, a.score) })
	for _, p := range pairs {
		if successor[p.old] == nil && !taken[p.next] {
			successor[p.old], taken[p.next] = p.next, true
		}
	}
	return successor
}

// compatibleWith returns the entries that could hold the records of e.
func compatibleWith(e *Entry, entries []*Entry) []*Entry {
	return slices.DeleteFunc(slices.Clone(entries), func(other *Entry) bool {
		return !related(e, other) || !readable(e, other)
	})
}

// related reports whether two entries belong to the same kind of operator on the same input.
func related(a, b *Entry) bool {
	if a.Repartition != b.Repartition || a.Operator != b.Operator {
		return false
	}
	return overlap(a.Sources, b.Sources) || len(a.Patterns) > 0 && len(b.Patterns) > 0 ||
		matchesAny(a.Patterns, b.Sources) || matchesAny(b.Patterns, a.Sources)
}

// onlyInputDiffers reports whether next is the operator of old on other topics, as after a move to a new input topic.
func onlyInputDiffers(old, next *Entry) bool {
	return !old.Removed && !related(old, next) && old.Operator == next.Operator &&
		slices.Equal(old.Path, next.Path) && slices.Equal(old.Sinks, next.Sinks)
}

// readable reports whether next interprets the records of old correctly. A versioned store reads the rows of a
// key-value store as their first versions.
func readable(old, next *Entry) bool {
	return old.Shape() == next.Shape() || old.Kind == KeyValue && next.Kind == Versioned
}

// similar distinguishes a renamed entry from a removal plus an addition. A renamed entry leads to the same output, or
// its upstream operators were only added or only removed. Renumbering never changes a user-supplied name, so if either
// entry has one, both the number of repartitions and the output must be the same.
func similar(a, b *Entry) bool {
	if !a.Generated || !b.Generated {
		return hops(a.Path) == hops(b.Path) && sameOutput(a, b)
	}
	if hops(a.Path) != hops(b.Path) {
		return sameOutput(a, b)
	}
	return sameOutput(a, b) || subsequence(a.Path, b.Path) || subsequence(b.Path, a.Path)
}

// sameOutput reports whether two entries share an output topic, or either has none.
func sameOutput(a, b *Entry) bool {
	return len(a.Sinks) == 0 || len(b.Sinks) == 0 || overlap(a.Sinks, b.Sinks)
}

// score ranks a pair. Each criterion outweighs all that follow it. A generated name is the weakest, because
// renumbering easily moves it to another operator.
func score(a, b *Entry, sameOrder bool) int {
	total := 0
	for _, same := range []bool{
		overlap(a.Sinks, b.Sinks), slices.Equal(a.Sinks, b.Sinks), slices.Equal(a.Sources, b.Sources),
		slices.Equal(a.Path, b.Path), sameOrder, a.Name == b.Name,
	} {
		total *= 2
		if same {
			total++
		}
	}
	return total
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}

func matchesAny(patterns, topics []string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		expr, err := regexp.Compile(`^(?:` + p + `)$`)
		return err == nil && slices.ContainsFunc(topics, expr.MatchString)
	})
}

func hops(path []string) (n int) {
	for _, step := range path {
		if step == RepartitionStep {
			n++
		}
	}
	return n
}

func subsequence(short, long []string) bool {
	for _, step := range long {
		if len(short) > 0 && short[0] == step {
			short = short[1:]
		}
	}
	return len(short) == 0
}
