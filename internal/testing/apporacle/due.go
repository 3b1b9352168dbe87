package apporacle

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// The conditions of the seeds in which some input stops.
const (
	silentSource   = "silent-source"   // the main topic pauses for so long that the merged one goes on alone
	quietPartition = "quiet-partition" // only one partition of each topic gets the last records
)

// longestChain has due results in four tasks after one another, and three sources. Random chains are rarely that deep.
const longestChain = "timers,rekey,outer-join,rekey,final-lists-grace-0,merge,final-lists-grace-0,process"

// RunDueResults is [RunModel] for programs in which due results meet each other and a second input, and tie with records.
func RunDueResults(t *testing.T, world World, seed uint64, options Options) {
	t.Helper()
	runModel(t, world, seed, options, func(m *modelRun) {
		all := slices.Concat(allOperators(), bufferingOperators())
		if stop := map[uint64]string{0: silentSource, 5: quietPartition}[seed%10]; stop != "" && options == (Options{}) {
			m.has[stop], m.options.Steps, m.options.Queries = true, backlog, m.chainOfCounts(stop == silentSource)
			m.world.Count("condition: "+stop, 1)
		}
		if seed%10 == 3 && options == (Options{}) {
			m.options.Steps, m.options.Queries = backlog+","+liveInput, longestChain
		}
		if seed%5 == 2 && options == (Options{}) {
			m.options.Steps, m.options.Queries = m.chooseReplay()
		}
		m.chains, m.tiesDue = [][]operator{m.dueChain(all)}, seed%4 != 0
		m.settlePrograms(append(all, distinctOperators()...))
		m.inOrder = hasTimersInOneTask(m.chains[0])
	})
}

// dueChain returns operators that depend on time, with another input between or behind them. Their clocks have different sources.
func (m *modelRun) dueChain(all []operator) []operator {
	due := slices.DeleteFunc(slices.Clone(all), func(o operator) bool { return o.delay == 0 && o.window == nil })
	meeting := slices.DeleteFunc(slices.Clone(all), func(o operator) bool { return o.topic == "" })
	shapes := [][][]operator{{due, meeting, due}, {due, meeting, due}, {due, due, meeting}, {due, meeting, due, meeting, due}}
	for {
		var chain []operator
		for _, among := range shapes[m.rng.IntN(len(shapes))] {
			if m.rng.IntN(3) == 0 {
				chain = append(chain, all[0])
			}
			chain = append(chain, among[m.rng.IntN(len(among))])
		}
		if chain[len(chain)-1].name == limitedList { // unless an operator takes its updates, only its own records release them
			chain = append(chain, all[slices.IndexFunc(all, func(o operator) bool { return o.name == "process" })])
		}
		if isDefined(chain) {
			return chain
		}
	}
}

// hasTimersInOneTask reports whether timers get several records from one in the same task. Those that are set in the past follow them all,
// and the model, which has no tasks, fires them in between.
func hasTimersInOneTask(chain []operator) bool {
	multiplies := false
	for _, o := range chain {
		isTimers := strings.HasPrefix(o.name, "timers")
		if isTimers && multiplies {
			return true
		}
		multiplies = (multiplies || isTimers || o.topic == partnerTopic) && !slices.Contains([]string{rekey, "flat-map", "fork"}, o.name)
	}
	return false
}

// chainOfCounts returns the names of an operator that holds results, and of final counts behind it. Those are the same if a result comes
// after later records, as long as none is late. A processor at the end makes the last windows take turns.
func (m *modelRun) chainOfCounts(merges bool) string {
	const counts = "final-hopping-counts-grace"
	names := []string{[]string{counts, "final-lists", "outer-join"}[m.rng.IntN(3)]}
	if merges {
		names = append(names, "merge")
	}
	if m.rng.IntN(2) == 0 || !merges {
		names = append(names, rekey)
	}
	if names = append(names, counts); m.rng.IntN(2) == 0 {
		names = append(names, rekey, counts)
	}
	if merges {
		names = append(names, "process")
	}
	return strings.Join(names, ",")
}

// playSilence runs the app on a backlog after which only the merged topic goes on, and ends the input much later.
func (m *modelRun) playSilence() {
	m.writeBacklog(200)
	if m.rng.IntN(2) == 0 {
		m.writeEndOf([]string{mergedTopic}, m.clock+updatesGrace)
	} else { // the other partitions do not show that time has passed
		m.put(m.newRecord(mergedTopic, firstKey, m.clock+updatesGrace), false)
		m.flush()
	}
	m.startApps(m.main)
	m.awaitRunning(m.main)
	m.sleep(10*time.Second + m.upTo(20*time.Second))
	m.writeEnd(m.clock + 2*compactedSegment)
}
