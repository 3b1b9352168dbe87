package apporacle

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// The conditions under which a seed runs its programs.
const (
	backlog      = "backlog"
	liveInput    = "live"
	transactions = "transactions"
	ties         = "ties"
	skew         = "skew"
	disorder     = "disorder"
	compaction   = "compaction"
	kills        = "kills"
	serdes       = "serdes"
	partitioners = "partitioners"
	boundedRun   = "bounded"
	atLeastOnce  = "at-least-once"
	upstreamApp  = "upstream-app"
)

func allConditions() []string {
	return []string{backlog, liveInput, transactions, ties, skew, disorder, compaction, kills, serdes, partitioners, boundedRun, atLeastOnce, upstreamApp}
}

// ExpectedOfModel is [Expected] for [RunModel].
func ExpectedOfModel() []string {
	names := []string{"transactions, aborted: true", "transactions, aborted: false", "a start with an open transaction", killedInTransaction, pausedInTransaction}
	for _, name := range allConditions() {
		names = append(names, "condition: "+name)
	}
	for _, o := range allOperators() {
		names = append(names, "operator: "+o.name)
	}
	return names
}

// modelRun is an app with random programs, and its input.
type modelRun struct {
	producers

	chains [][]operator
	copier *app   // nil unless another app writes the main topic
	about  string // the programs and conditions

	tiesDue bool // records must tie with timers and the ends of windows
	inOrder bool // the model cannot tell the result of records that are out of order
}

// RunModel runs one seed of random programs, and fails the test at the first difference from one thread that reads the merged input. The
// steps of the options replace the conditions, and the queries the programs, as in "rekey,list/timers". All its goroutines have ended
// when it returns.
func RunModel(t *testing.T, world World, seed uint64, options Options) {
	t.Helper()
	runModel(t, world, seed, options, func(m *modelRun) { m.choosePrograms(seed) })
}

func runModel(t *testing.T, world World, seed uint64, options Options, choosePrograms func(*modelRun)) {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 108)) //nolint:gosec // a seed must repeat
	newRun(t, world, options, fmt.Sprint("model", seed), rng).do(func(r *run) {
		m := &modelRun{producers: producers{run: r, has: map[string]bool{}, crc32: map[string]int{}, topics: []string{mainTopic}}}
		choosePrograms(m)
		m.prepare(m.chooseConditions())
		defer func() {
			if t.Failed() {
				t.Logf("seed %d has %s", seed, m.about)
			}
		}()
		m.createTopics()
		m.transactional = r.newClient(kgo.TransactionalID(r.topic("producer")), kgo.TransactionTimeout(patience))
		defer m.transactional.Close()
		if m.has[silentSource] {
			m.playSilence()
		} else {
			m.play()
		}
		if m.has[boundedRun] {
			m.closeAll()
		}
		m.check()
	})
}

// anyChain returns up to four operators, of which one is given, with new keys between them.
func (m *modelRun) anyChain(given operator) []operator {
	all := allOperators()
	for {
		if chain := m.drawChain(4, all[0], all[1:], given); isDefined(chain) {
			return chain
		}
	}
}

func (m *modelRun) drawChain(longest int, between operator, others []operator, given operator) (chain []operator) {
	length := 1 + m.rng.IntN(longest)
	for place := m.rng.IntN(length); length > 0; length, place = length-1, place-1 {
		if m.rng.IntN(2) == 0 {
			chain = append(chain, between)
		}
		if chain = append(chain, others[m.rng.IntN(len(others))]); place == 0 {
			chain[len(chain)-1] = given
		}
	}
	return chain
}

// isDefined reports whether the rule gives a chain one result. A stream is read once, so that the ids of the records are unique.
// A table may skip updates that are only merged into the output. Windows on a processor's clock have no place in the order, so they come last.
func isDefined(chain []operator) bool {
	keyed := slices.DeleteFunc(slices.Clone(chain), func(o operator) bool { return o.name == rekey })
	if slices.ContainsFunc(chain, func(o operator) bool { return o.name == restamp }) {
		return chain[0].name == restamp && len(keyed) == 2 && (keyed[1].window != nil || strings.HasPrefix(keyed[1].name, "sessions"))
	}
	if n := len(keyed); n > 1 && keyed[n-1].topic == mergedTopic && keyed[n-2].table {
		return false
	}
	for i, o := range chain {
		for _, before := range chain[:i] {
			if o.topic == before.topic && (o.topic == mergedTopic || o.topic == partnerTopic || o.name == joinVersions || before.name == joinVersions) {
				return false
			}
		}
	}
	return true
}

func (m *modelRun) choosePrograms(seed uint64) {
	all := allOperators()
	m.chains = [][]operator{m.anyChain(all[1+seed%uint64(len(all)-1)])} // so that consecutive seeds have them all
	if m.rng.IntN(2) == 0 {
		m.chains = append(m.chains, m.anyChain(all[slices.IndexFunc(all, func(o operator) bool { return o.topic == tableTopic })]))
	}
	m.settlePrograms(all)
}

// settlePrograms replaces the chains by those of the options, if there are any, and finds their topics.
func (m *modelRun) settlePrograms(all []operator) {
	if m.options.Queries != "" {
		m.chains = nil
		for names := range strings.SplitSeq(m.options.Queries, "/") {
			var chain []operator
			for name := range strings.SplitSeq(names, ",") {
				i := slices.IndexFunc(all, func(o operator) bool { return o.name == name })
				if i < 0 {
					m.fail("there is no operator %q", name)
				}
				chain = append(chain, all[i])
			}
			m.chains = append(m.chains, chain)
		}
	}
	var programs []string
	for _, chain := range m.chains {
		var names []string
		for _, o := range chain {
			names = append(names, o.name)
			m.world.Count("operator: "+o.name, 1)
			if o.topic != "" && !slices.Contains(m.topics, o.topic) {
				m.topics = append(m.topics, o.topic)
			}
		}
		programs = append(programs, strings.Join(names, ","))
	}
	m.about = "-queries " + strings.Join(programs, "/")
}

func (m *modelRun) chooseConditions() []string {
	for _, name := range allConditions() {
		odds := map[string]int{kills: 3, serdes: 4, partitioners: 6, boundedRun: 5, atLeastOnce: 3, upstreamApp: 2}[name]
		if m.has[name] = m.rng.IntN(max(odds, 2)) == 0; m.options.Steps != "" {
			m.has[name] = allows(m.options.Steps, name)
		}
	}
	m.has[ties] = m.has[ties] || m.tiesDue && m.options.Steps == ""
	m.has[backlog] = m.has[backlog] || !m.has[liveInput]
	// Compaction must be over before the app reads, or the input would depend on the moment.
	m.has[compaction] = m.has[compaction] && !m.has[liveInput] && slices.Contains(m.topics, tableTopic) && !m.uses(joinVersions)
	// Without transactions, records are repeated after a kill.
	m.has[atLeastOnce] = m.has[atLeastOnce] && (!m.has[kills] || m.ignoresRepeats())
	m.has[disorder] = m.has[disorder] && !m.uses(tableWindows) && !m.inOrder
	// The output of an app is placed by that app.
	m.has[upstreamApp] = m.has[upstreamApp] && !m.has[partitioners]
	return slices.DeleteFunc(allConditions(), func(name string) bool { return !m.has[name] })
}

func (m *modelRun) uses(name string) bool {
	return slices.ContainsFunc(slices.Concat(m.chains...), func(o operator) bool { return o.name == name })
}

// prepare declares the app for some conditions.
func (m *modelRun) prepare(conditions []string) {
	for _, name := range conditions {
		m.world.Count("condition: "+name, 1)
	}
	if m.partitions, m.step = []int32{1, 2, 3, 3, 4, 5}[m.rng.IntN(6)], 1; (m.rng.IntN(2) == 0 || m.tiesDue) && m.has[ties] {
		m.step = 100 // records then also tie with timers and the ends of windows
	}
	keys, declare := m.chooseKeys()
	m.main = m.addApp("main", mainTopic, func(p *program) {
		p.isMisplaced = m.main.isMisplaced
		declare(p, m.chains, m.has[boundedRun])
	})
	if m.has[upstreamApp] {
		m.addCopier(m.rng.IntN(2) == 0 && !m.has[disorder]) // behind a repartition, its output has no order but that of the timestamps
	}
	if m.has[atLeastOnce] {
		m.main.mode = func(c *streams.Config) { c.DisableTransactions = true }
	}
	if m.rng.IntN(3) == 0 {
		m.main.instances = append(m.main.instances, &instance{app: m.main, name: "main/2", dir: m.newDir()})
	}
	for _, topic := range m.topics {
		if share := []int{0, 2, 2, 1, laterHalves}[m.rng.IntN(5)]; m.has[partitioners] && share > 0 {
			m.crc32[topic], m.main.isMisplaced = share, true
		}
	}
	m.about += fmt.Sprintf(" -steps %s; %d partitions, %d instances, timestamps in steps of %d, halves placed by CRC32: %v, keys: %s",
		strings.Join(conditions, ","), m.partitions, len(m.main.instances), m.step, m.crc32, keys)
	m.note("%s", m.about)
}

// addCopier adds the app that writes the main topic.
func (m *modelRun) addCopier(repartitions bool) {
	m.copier = m.addApp("copier", rawTopic, func(p *program) {
		s := streams.From(p.b, p.topic(rawTopic), serde.String(), serde.String()).Peek(func(string, string) { p.work() })
		if repartitions {
			s = s.Repartition()
		}
		s.To(p.topic(mainTopic), serde.String(), serde.String())
	})
}

func (m *modelRun) createTopics() {
	client, names := m.newClient(), append(slices.Clone(m.topics), rawTopic)
	defer client.Close()
	for n := range m.chains {
		names = append(names, outputOf(n))
		m.addOutput(outputOf(n))
		m.results.topics[m.topic(outputOf(n))].timed = true
	}
	for _, name := range names {
		configs := map[string]*string{"segment.ms": new("604800000"), "delete.retention.ms": new("86400000")} // the defaults
		if name == tableTopic {
			if configs["cleanup.policy"] = new("compact"); m.has[compaction] {
				configs["segment.ms"] = new(fmt.Sprint(compactedSegment))
			}
		}
		_, err := kafka.EnsureTopic(m.t.Context(), client, kafka.Topic{Name: m.topic(name), Partitions: m.partitions, Replicas: -1, Configs: configs})
		m.must(err)
	}
	m.connect()
}

// compactedSegment is longer than a backlog, in milliseconds. The last records are later, and so roll the segments.
const compactedSegment = 5 * updatesGrace

// play writes the input, and runs the app.
func (m *modelRun) play() {
	var delay int64
	for _, o := range slices.Concat(m.chains...) {
		delay += o.delay
	}
	if m.has[backlog] {
		m.writeBacklog(200)
	}
	if !m.has[liveInput] {
		m.writeEnd(m.clock + 2*compactedSegment)
	}
	if m.has[compaction] {
		m.awaitCompaction()
	}
	if m.copier != nil {
		m.startApps(m.copier)
		m.awaitRunning(m.copier)
	}
	m.startApps(m.main)
	if m.open {
		m.world.Count("a start with an open transaction", 1)
	}
	if m.open || m.has[liveInput] {
		m.awaitRunning(m.main)
		m.sleep(m.upTo(2 * time.Second))
		m.endTransaction()
	}
	if !m.has[liveInput] {
		m.maybeKill(20 + m.rng.Int64N(50))
		return
	}
	for _, i := range m.main.instances {
		if i.process != nil {
			i.process.link.Latency.Store(int64(m.upTo(10 * time.Millisecond)))
		}
	}
	m.writeLive(60)
	m.maybeKill(0)
	m.writeLive(40)
	m.endTransaction()
	m.writeEnd(m.awaitTime(m.clock + delay + 1))
}

// closeAll replaces the instances by a bounded run, once no timer is in the future.
func (m *modelRun) closeAll() {
	m.sleep(5 * time.Second)
	m.checkNoComplaints()
	m.stop(m.main.instances...)
	m.main.mode = stopAtEnd
	m.startApps(m.main)
	m.await(func() string {
		if m.main.refusal == nil && slices.ContainsFunc(m.main.instances, func(i *instance) bool { return i.process != nil }) {
			return "hung: the bounded run does not end"
		}
		return ""
	})
}

// maybeKill pauses or kills an instance once the app has processed some records, and starts it again, at times without its state.
func (m *modelRun) maybeKill(worked int64) {
	if !m.has[kills] {
		return
	}
	if !m.live {
		defer m.slowDown(m.main)()
	}
	m.await(func() string {
		if m.main.worked.Load() < worked && m.main.refusal == nil {
			return "hung: the app does not process its backlog"
		}
		return ""
	})
	m.checkNoComplaints()
	i, work := m.anyInstance(m.main), func() {
		if m.has[liveInput] {
			m.writeLive(10)
		}
	}
	switch n := m.rng.IntN(3); {
	case m.replays():
		work()
		m.sleep(m.upTo(3 * time.Second))
	case n == 0:
		m.pauseInTransaction(i, work)
		return
	case n == 1:
		m.killInTransaction(i, work)
	}
	if m.kill(i); m.rng.IntN(3) == 0 {
		m.deleteState(i)
	}
	if m.start(i); m.replays() { // so that time is known before any record is there
		i.process.link.Fetches.Store(int64(m.upTo(time.Second)))
	}
}

// complaints returns the warnings of the instances, and their counts of overtaken records.
func (m *modelRun) complaints() (all []string) {
	overtaken := regexp.MustCompile(`(?m)^\S*overtaken\S* [1-9].*`)
	for _, i := range m.main.instances {
		if i.process != nil {
			metrics := httptest.NewRecorder()
			i.process.app.Handler().ServeHTTP(metrics, httptest.NewRequestWithContext(m.t.Context(), http.MethodGet, "/", http.NoBody))
			all = append(all, overtaken.FindAllString(metrics.Body.String(), -1)...)
			for _, w := range i.process.app.Warnings() {
				all = append(all, w.Code+": "+w.Message)
			}
		}
	}
	return all
}

// checkNoComplaints fails the run if there are complaints, for which the input gives no reason.
func (m *modelRun) checkNoComplaints() {
	isOvertaken := func(complaint string) bool {
		return (m.has[silentSource] || m.replays()) && strings.Contains(complaint, "overtaken")
	}
	if all := slices.DeleteFunc(m.complaints(), isOvertaken); len(all) > 0 {
		m.fail("false-warning: %s", strings.Join(all, "\n"))
	}
}

// answers returns the model's output for each chain. With everyVersion, a table's row may have any value that it ever had.
func (m *modelRun) answers(everyVersion bool) (all []answer) {
	input := newModel(m.committed, m.has[compaction])
	if input.bounded = m.has[boundedRun]; input.bounded {
		input.end = math.MaxInt64
	}
	for _, chain := range m.chains {
		facts, last, out := input.topics[mainTopic], chain[len(chain)-1], answer{}
		input.reaches = func(at int64) int64 { return at }
		for i, o := range chain {
			facts = input.apply(i, o, facts)
		}
		for _, f := range facts {
			key, value := last.outputKey(f.key, f.item), timed(outputValue(f.key, f.item), f.at)
			if before, exists := out[key]; exists && !last.table {
				m.fail("the model has the id %s twice", key)
			} else if exists && everyVersion {
				value += alternative + before
			}
			out[key] = value
		}
		all = append(all, out)
	}
	return all
}

// compare compares the outputs with the answers. Rows may be missing if the app has refused its input.
func (m *modelRun) compare(answers []answer, refused bool) (c comparison) {
	m.results.mu.Lock()
	defer m.results.mu.Unlock()
	for n, chain := range m.chains {
		kind := records
		if chain[len(chain)-1].table || m.replays() {
			kind = updates
		}
		c.add(outputOf(n), kind, m.results.topics[m.topic(outputOf(n))], answers[n], func(string) bool { return refused })
	}
	return c
}

// settling is the time after which an app that has committed all its input has also written all its results.
const settling = 20 * time.Second

// check waits until the outputs equal the model's, or the app has refused misplaced keys before it has written a wrong result.
func (m *modelRun) check() {
	answers, busy := m.answers(false), time.Now()
	m.await(func() string {
		if m.main.refusal != nil {
			return ""
		}
		c, undrained := m.compare(answers, false), m.undrained(m.main)
		if undrained != "" {
			busy = time.Now()
		}
		if len(c.lasting) > 0 || len(c.lines) > 0 && time.Since(busy) > settling {
			m.fail("wrong-result: %s", strings.Join(slices.Concat(c.lasting, c.lines, m.complaints()), "\n"))
		}
		return strings.Join(c.lines, "\n") + undrained
	})
	m.checkNoComplaints()
	m.stop(m.main.instances...)
	m.sleep(time.Second) // for the results of the last commits
	refused := m.main.refusal != nil
	if c := m.compare(m.answers(refused), refused); len(c.lines) > 0 {
		m.fail("wrong-result: after the end (refusal: %v), %s", m.main.refusal, strings.Join(c.lines, "\n"))
	}
	if refused {
		m.world.Count("refused: another partitioner", 1)
	}
}
