package load

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

const (
	// connections is how many ranges are copied at once.
	connections = 4
	// RangeBytes is the usual size of a range, which a crash costs on each connection.
	RangeBytes = 64 << 20
)

// Loader copies tables in ranges of their keys. Only one may run for a copy.
//
// Each range is read at its own time, and committed together with its row of progress. So the copy has each key at most once, as it was at
// some time during the load, and only a replay of the changes since before the load makes it equal.
type Loader struct {
	Source     *sqldb.DB
	Progress   Progress
	RangeBytes int64
	// OnProgress is called after each range and during a long one, by one goroutine at a time.
	OnProgress func(*Job)

	mu sync.Mutex // for the jobs
}

// Job is the load of one table.
type Job struct {
	Table

	Name  string
	Plan  *Plan // nil to empty the copy, and begin
	Start int64 // for a new plan

	// Refusal is why a server has refused rows, or nil. The other tables are loaded all the same.
	Refusal  error
	rejected bool  // so the other ranges are not tried
	passing  int64 // the rows of the ranges that are being copied
}

// Fits reports whether a table still has the key and the columns with which its load began. It returns the table with only those: to the
// loaded rows, a column that was added since is like one that is added later.
func (p *Plan) Fits(t Table) (Table, bool) {
	t.Columns = slices.DeleteFunc(slices.Clone(t.Columns), func(c *sqldb.Column) bool { return p.Columns[c.Name] != describe(c) })
	isDamaged := slices.ContainsFunc(p.Bounds, func(b bound) bool { return len(b) != len(p.Key) })
	return t, len(t.Columns) == len(p.Columns) && slices.Equal(p.Key, t.From.Key()) && !isDamaged
}

// Covers reports whether a stored plan, which may be nil, has come as far as another.
func (p *Plan) Covers(other *Plan) bool { return p != nil && len(p.copied) >= len(other.copied) }

func describe(c *sqldb.Column) string { return typeOf(c) + " " + c.Collation }

// Rows returns how many rows have been copied, or are on their way.
func (j *Job) Rows() (n int64) {
	if n = j.passing; j.Plan != nil {
		for _, rows := range j.Plan.copied {
			n += rows
		}
	}
	return n
}

// IsDone reports whether all ranges have been copied.
func (j *Job) IsDone() bool { return j.Plan != nil && len(j.Plan.copied) > len(j.Plan.Bounds) }

// Lacking returns conditions for the rows that have not been copied, or nil for all.
func (j *Job) Lacking(kind sqldb.Kind) (conditions []string) {
	if j.Plan == nil || j.rejected || len(j.Plan.copied) == 0 {
		return nil
	}
	for _, i := range j.pending() {
		conditions = append(conditions, j.condition(kind, i))
	}
	return conditions
}

func (j *Job) pending() (ranges []int) {
	for i := 0; j.Plan != nil && i <= len(j.Plan.Bounds); i++ {
		if _, copied := j.Plan.copied[i]; !copied {
			ranges = append(ranges, i)
		}
	}
	return ranges
}

func (j *Job) key() (columns []*sqldb.Column) {
	for _, name := range j.From.Key() {
		columns = append(columns, j.From.Column(name))
	}
	return columns
}

// condition selects a range. The first and the last are open.
func (j *Job) condition(kind sqldb.Kind, i int) string {
	var from, before bound
	if i > 0 {
		from = j.Plan.Bounds[i-1]
	}
	if i < len(j.Plan.Bounds) {
		before = j.Plan.Bounds[i]
	}
	return between(kind, j.key(), from, before)
}

// task is a step of a job.
type task struct {
	*Job

	run func(context.Context, pipe) error
}

// LargestFirst returns the jobs in an order in which no large one is left to run alone.
func LargestFirst(jobs []*Job) []*Job {
	size := func(j *Job) int64 {
		if j.From == nil {
			return 0
		}
		return max(j.From.Rows, j.Rows())
	}
	return slices.SortedStableFunc(slices.Values(jobs), func(a, b *Job) int { return cmp.Compare(size(b), size(a)) })
}

// Run copies the ranges that the jobs lack. After an error, it can be called again with the stored plans.
func (l *Loader) Run(ctx context.Context, jobs []*Job) error {
	jobs = LargestFirst(jobs)
	if err := l.Empty(ctx, slices.DeleteFunc(slices.Clone(jobs), func(j *Job) bool { return j.Plan != nil })); err != nil {
		return err
	}
	var tasks []task
	for _, j := range jobs {
		if j.Plan == nil {
			tasks = append(tasks, task{j, func(ctx context.Context, p pipe) error { return l.begin(ctx, p, j) }})
		}
	}
	if err := l.runAll(ctx, tasks); err != nil {
		return err
	}
	tasks = nil
	for _, j := range jobs {
		for _, i := range j.pending() {
			tasks = append(tasks, task{j, func(ctx context.Context, p pipe) error { return l.copyRange(ctx, p, j, i) }})
		}
	}
	return l.runAll(ctx, tasks)
}

// runAll runs tasks in their order, on as many pipes as the servers allow.
func (l *Loader) runAll(ctx context.Context, tasks []task) error {
	queue := make(chan task, len(tasks))
	for _, t := range tasks {
		queue <- t
	}
	close(queue)
	group, running := errgroup.WithContext(ctx)
	for i := 0; i < connections && len(queue) > 0; i++ {
		p, err := openPipe(running, l.Source, l.Progress.Target)
		if err != nil && i == 0 {
			return err
		} else if err != nil {
			break
		}
		group.Go(func() error { return l.work(running, p, queue) })
	}
	return group.Wait()
}

func (l *Loader) work(ctx context.Context, p pipe, queue <-chan task) error {
	for t := range queue {
		l.mu.Lock()
		skips := t.rejected
		l.mu.Unlock()
		if skips {
			continue
		}
		err := t.run(ctx, p)
		if err == nil {
			continue
		}
		p.close(ctx)
		kind := classify(err)
		if kind == transient {
			return fmt.Errorf("copy the rows of %s: %w", t.Name, err)
		}
		l.mu.Lock()
		t.Refusal, t.rejected = err, t.rejected || kind == rejected
		l.mu.Unlock()
		if p, err = openPipe(ctx, l.Source, l.Progress.Target); err != nil {
			return err
		}
	}
	p.close(ctx)
	return nil
}

// begin stores the plan of a job whose copy is empty.
func (l *Loader) begin(ctx context.Context, p pipe, j *Job) (err error) {
	plan := &Plan{Start: j.Start, Columns: map[string]string{}, Key: j.From.Key(), copied: map[int]int64{}}
	for _, c := range j.Columns {
		plan.Columns[c.Name] = describe(c)
	}
	if len(plan.Key) > 0 && j.From.Keys[0].Sorted {
		if plan.Bounds, err = p.split(ctx, j.Table, j.key(), l.RangeBytes); err != nil {
			return err
		}
	}
	state, err := json.Marshal(plan)
	if err != nil {
		return err
	}
	if err := p.exec(ctx, "BEGIN", l.Progress.deletion(j.Name)+" AND part > 0", l.Progress.setting(string(state), j.Name), l.commit()); err != nil {
		return err
	}
	j.Plan = plan
	return nil
}

// Empty deletes the rows that an earlier attempt has left in the copies. One without rows needs no privilege for that, and no new file.
func (l *Loader) Empty(ctx context.Context, jobs []*Job) error {
	db := l.Progress.Target
	for _, j := range jobs {
		if j.To == nil {
			continue
		}
		hasRows, err := db.HasRows(ctx, j.To, "1 = 1")
		if hasRows && db.Exec(ctx, "TRUNCATE "+db.Kind.From(j.To)) != nil { // a foreign key refers to it, or the user may only delete
			err = db.Delete(ctx, j.To, "1 = 1")
		}
		if err != nil {
			return fmt.Errorf("empty the copy of %s: %w", j.Name, err)
		}
	}
	return nil
}

// commit returns the end of a transaction that PostgreSQL need not flush: a crash loses its progress too, and the end of the load flushes all.
func (l *Loader) commit() string {
	if l.Source.Kind == sqldb.PostgreSQL {
		return "SET LOCAL synchronous_commit = off; COMMIT"
	}
	return "COMMIT"
}

// copyRange cannot add a range twice, even if a killed process commits it late: the row of progress is unique.
func (l *Loader) copyRange(ctx context.Context, p pipe, j *Job, i int) error {
	if err := p.begin(ctx, j.Table); err != nil {
		return err
	}
	var reported int64
	rows, err := p.copy(ctx, j.Table, j.condition(l.Source.Kind, i), func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		reported, j.passing = reported+rowsPerReport, j.passing+rowsPerReport
		l.OnProgress(j)
	})
	if err == nil {
		err = p.exec(ctx, l.Progress.insertion(i+1, strconv.FormatInt(rows, 10), j.Name), l.commit())
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if j.passing -= reported; err == nil {
		j.Plan.copied[i] = rows
		l.OnProgress(j)
	}
	return err
}
