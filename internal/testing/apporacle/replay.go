package apporacle

import (
	"slices"
	"strings"
)

// Without transactions, a kill repeats records and must lose none. The programs of such seeds go by distinct ids, so they still have one answer.

const finalDistinct = "final-distinct"

// distinctOperators returns the operators of those programs. Deduplication makes the tasks before it keep the order of time.
func distinctOperators() []operator {
	w := windowing{advance: windowLength, grace: shortGrace, hasGrace: true, final: true, counts: true, distinct: true}
	return []operator{
		{name: finalDistinct, model: w.apply, window: &w, delay: windowLength + w.grace, lags: true},
		{name: deduplicate, model: func(_ *model, in []fact) []fact { return in }},
	}
}

// chooseReplay returns the conditions and the program of a seed with such a kill.
func (m *modelRun) chooseReplay() (steps, queries string) {
	some := func(names ...string) []string {
		return slices.DeleteFunc(names, func(string) bool { return m.rng.IntN(2) == 0 })
	}
	conditions := []string{kills, atLeastOnce, []string{backlog, backlog, liveInput}[m.rng.IntN(3)]}
	names := slices.Concat(some(deduplicate, "merge"), []string{rekey, finalDistinct}, some(rekey, deduplicate, finalDistinct, rekey, deduplicate))
	return strings.Join(conditions, ","), strings.Join(names, ",")
}

// ignoresRepeats reports whether repeated records leave the results of the programs as they are.
func (m *modelRun) ignoresRepeats() bool {
	return !slices.ContainsFunc(slices.Concat(m.chains...), func(o operator) bool {
		return !slices.Contains([]string{rekey, "merge", finalDistinct, deduplicate}, o.name)
	})
}

// replays reports whether the app processes records again whose results it has sent.
func (m *modelRun) replays() bool { return m.has[kills] && m.has[atLeastOnce] }
