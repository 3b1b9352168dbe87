package apporacle

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// results holds all that the apps have written to their output topics, including the records that retention has deleted since.
type results struct {
	mu     sync.Mutex
	topics map[string]*result
}

type result struct {
	rows     answer
	repeated map[string]bool // the keys with more than one record
	next     map[int32]int64
	timed    bool // the rows have their timestamps
}

func timed(value string, at int64) string { return fmt.Sprint(value, " at ", at) }

// follow reads the committed records with a new client, until stop is called.
func (r *run) follow() (stop func()) {
	from := map[string]map[int32]kgo.Offset{}
	for topic, result := range r.results.topics {
		from[topic] = map[int32]kgo.Offset{}
		for p := range r.partitions {
			from[topic][p] = kgo.NewOffset().At(result.next[p])
		}
	}
	client := r.newClient(kgo.ConsumePartitions(from), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(2*time.Second),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, cancel := context.WithCancel(r.t.Context())
	var reading sync.WaitGroup
	reading.Go(func() {
		for ctx.Err() == nil {
			client.PollFetches(ctx).EachRecord(r.results.add) // the client retries, and a lasting error shows as missing rows
		}
	})
	return func() {
		cancel()
		reading.Wait()
		client.Close()
	}
}

func (all *results) add(record *kgo.Record) {
	all.mu.Lock()
	defer all.mu.Unlock()
	r, key := all.topics[record.Topic], string(record.Key)
	if record.Offset < r.next[record.Partition] {
		return
	}
	r.next[record.Partition] = record.Offset + 1
	if _, ok := r.rows[key]; ok {
		r.repeated[key] = true
	}
	if r.rows[key] = string(record.Value); record.Value == nil {
		delete(r.rows, key)
	} else if r.timed {
		r.rows[key] = timed(r.rows[key], record.Timestamp.UnixMilli())
	}
}

// alternative separates the values of an answer that are all right.
const alternative = " or "

// comparison has the rows in which the output topics differ from SQL's answers.
type comparison struct {
	lines   []string
	lasting []string // those that no later record can correct
}

// add compares a result. mayLack reports whether a row need not be there yet.
func (c *comparison) add(name string, kind resultKind, got *result, want answer, mayLack func(key string) bool) {
	var wrong, lasting []string
	keys := maps.Clone(want)
	maps.Copy(keys, got.rows)
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		value, exists := got.rows[key]
		switch {
		case kind != updates && got.repeated[key]:
			wrong = append(wrong, fmt.Sprintf("%s was written twice", key))
		case !slices.Contains(strings.Split(want[key], alternative), value) && (exists || !mayLack(key)):
			wrong = append(wrong, fmt.Sprintf("%s is %q, want %q", key, value, want[key]))
		default:
			continue
		}
		if exists && kind != updates {
			lasting = append(lasting, wrong[len(wrong)-1])
		}
	}
	describe := func(lines, rows []string) []string {
		if len(rows) == 0 {
			return lines
		}
		return append(lines, fmt.Sprintf("%s differs in %d of %d rows: %s", name, len(rows), len(keys), strings.Join(rows[:min(len(rows), 5)], "; ")))
	}
	c.lines, c.lasting = describe(c.lines, wrong), describe(c.lasting, lasting)
}

// compare compares the results with the answers, which are by query.
func (r *run) compare(answers map[string]answer) (c comparison) {
	r.results.mu.Lock()
	defer r.results.mu.Unlock()
	never := func(string) bool { return false }
	isOpen := func(key string) bool {
		start := windowStart(key)
		return start > r.closedAt && start+windowSize+gracePeriod >= r.history.newestEvent()
	}
	for _, q := range r.deployedQueries() {
		got := r.results.topics[r.topic(q.name)]
		if q.kind != finalWindows {
			c.add(q.name, q.kind, got, answers[q.name], never)
			continue
		}
		c.add(q.name, q.kind, got, answers[q.name], isOpen)
		if sums := r.results.topics[r.topic(rollup)]; sums != nil {
			c.add(rollup, updates, sums, rollUp(got.rows), never)
		}
	}
	return c
}

// check waits until the results equal SQL's, and the running apps have committed all their input.
func (r *run) check() {
	input, answers := &r.history, map[string]answer{}
	if r.swapped {
		input = input.swapped()
	}
	for _, q := range r.deployedQueries() {
		answers[q.name] = q.sql(input)
	}
	r.await(func() string {
		c := r.compare(answers)
		if len(c.lasting) > 0 {
			r.fail("wrong-result: %s", strings.Join(c.lasting, "\n"))
		}
		if len(c.lines) > 0 {
			return "wrong-result: " + strings.Join(c.lines, "\n")
		}
		return r.undrained(r.apps...)
	})
	r.world.Count("checks", 1)
}

// undrained names a running app that has not committed all its input, if there is one.
func (r *run) undrained(apps ...*app) string {
	for _, a := range apps {
		i := slices.IndexFunc(a.instances, func(i *instance) bool { return i.process != nil })
		if i < 0 {
			continue
		}
		ctx, cancel := context.WithTimeout(r.t.Context(), 10*time.Second)
		drained, err := a.instances[i].process.app.Drained(ctx)
		if cancel(); !drained {
			return fmt.Sprintf("not-drained: %s has not committed all its input (error: %v)", a.id, err)
		}
	}
	return ""
}
