package ddl

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Resolver changes the target. Its methods may be called from any goroutine, since each opens connections of its own.
type Resolver struct {
	Ledger Ledger
	// Recreate surrounds the statements of a difference that empties a table, and has its rows copied again.
	Recreate func(ctx context.Context, table sqldb.Name, resolve func() error) error

	then sync.Mutex // [Difference.Then] uses the connections of the comparer
}

// Failure is a difference whose statements have failed.
type Failure struct { //nolint:errname // it is mostly used as a difference
	Difference
	Err error
}

// Error names the object and the cause.
func (f Failure) Error() string { return f.String() + ": " + f.Err.Error() }

// Outcome is the result of [Resolver.Resolve].
type Outcome struct {
	Resolved int
	Failures []Failure
	// Emptied reports that a table was created again. Its other differences were skipped, as they were about the old table.
	Emptied bool
}

// maxBuilds is how many indexes are built at a time in PostgreSQL, where builds on one table do not block each other.
const maxBuilds = 4

// Resolve resolves differences in their order. One that fails stops no other, except those of a table that it should have created. The
// error is for the connection or the ledger.
func (r *Resolver) Resolve(ctx context.Context, facts Facts, due []Difference) (out Outcome, err error) {
	if len(due) == 0 {
		return out, nil
	}
	s := &session{Resolver: r, facts: Facts{}, step: facts.lastStep()}
	defer s.close(ctx)
	if err := s.noteCreated(ctx, due); err != nil {
		return out, err
	}
	skipped := map[sqldb.Name]bool{}
	for len(due) > 0 {
		n := r.parallelPrefix(due)
		batch := slices.DeleteFunc(slices.Clone(due[:n]), func(d Difference) bool { return skipped[d.Table] })
		due = due[n:]
		for i, failure := range s.resolveAll(ctx, batch) {
			d := batch[i]
			if failure == nil {
				out.Resolved++
			} else if out.Failures = append(out.Failures, Failure{d, failure}); ctx.Err() != nil {
				return out, ctx.Err()
			}
			skipped[d.Table] = d.Empties || d.CreatesTable() && failure != nil
			out.Emptied = out.Emptied || d.Empties && failure == nil
			if err := s.conclude(ctx, d, failure); err != nil {
				return out, err
			}
		}
	}
	return out, nil
}

// parallelPrefix returns how many of the first differences can be resolved at the same time.
func (r *Resolver) parallelPrefix(due []Difference) (n int) {
	for n < len(due) && r.Ledger.DB.Kind == sqldb.PostgreSQL && due[n].Kind == Index && due[n].Missing && len(due[n].Undo) == 0 {
		n++
	}
	return max(n, 1)
}

// session is one connection. It is closed after a failure, which may have left a transaction open or a setting changed.
type session struct {
	*Resolver
	db    *sqldb.DB
	facts Facts // that this session has written
	step  int
}

func (s *session) ledger(ctx context.Context) (_ Ledger, err error) {
	if s.db == nil {
		s.db, err = s.Ledger.DB.Clone(ctx)
	}
	return Ledger{s.db, s.Ledger.Connector}, err
}

func (s *session) close(ctx context.Context) {
	if s.db != nil {
		s.db.Close(ctx)
		s.db = nil
	}
}

func (s *session) exec(ctx context.Context, statements []string) error {
	l, err := s.ledger(ctx)
	if err == nil {
		err = l.DB.Exec(ctx, statements...)
	}
	if err != nil {
		s.close(ctx)
	}
	return err
}

func (s *session) noteCreated(ctx context.Context, due []Difference) error {
	var created []Object
	for _, d := range due {
		if d.CreatesTable() || d.Brings {
			created = append(created, d.Object)
		}
	}
	l, err := s.ledger(ctx)
	if err != nil {
		return err
	}
	return l.SetCreated(ctx, true, created...)
}

// resolveAll returns the error of each difference.
func (s *session) resolveAll(ctx context.Context, batch []Difference) []error {
	failures, next := make([]error, len(batch)), make(chan int, len(batch))
	for i := range batch {
		next <- i
	}
	close(next)
	work := func(s *session) {
		for i := range next {
			failures[i] = s.resolve(ctx, batch[i])
		}
	}
	var helpers sync.WaitGroup
	for range min(len(batch), maxBuilds) - 1 {
		helpers.Go(func() {
			helper := &session{Resolver: s.Resolver}
			defer helper.close(ctx)
			if _, err := helper.ledger(ctx); err == nil { // the server may allow no more connections
				work(helper)
			}
		})
	}
	work(s)
	helpers.Wait()
	return failures
}

func (s *session) resolve(ctx context.Context, d Difference) error {
	if err := s.noteUndo(ctx, d); err != nil {
		return err
	}
	resolve := func() error {
		if err := s.exec(ctx, d.Statements); err != nil || d.Then == nil {
			return err
		}
		s.then.Lock()
		defer s.then.Unlock()
		return d.Then(ctx)
	}
	if d.Empties {
		return s.Recreate(ctx, d.Table, resolve)
	}
	return resolve()
}

func (s *session) noteUndo(ctx context.Context, d Difference) error {
	if d.Phase < Cutover && !d.Suspends || len(d.Undo) == 0 {
		return nil
	} else if d.Suspends {
		d.Object = Object{suspendedKind, d.String()}
	}
	l, err := s.ledger(ctx)
	if err != nil {
		return err
	}
	if err := l.Note(ctx, s.facts, d.Object); err != nil {
		return err
	}
	s.step++
	return l.setUndo(ctx, d.Object, s.step, d.Undo)
}

// conclude corrects the ledger, so that a table that the user creates later is the user's.
func (s *session) conclude(ctx context.Context, d Difference, failure error) error {
	l, err := s.ledger(ctx)
	switch {
	case err != nil:
		return err
	case d.CreatesTable() && failure != nil:
		return l.SetCreated(ctx, false, d.Object)
	case d.Surplus && d.Kind == Table && failure == nil:
		return l.forget(ctx, d.Object)
	}
	return nil
}

// TakeBack undoes the steps of a cutover, the last first. A step whose statements never ran may fail to be undone, which the comparer
// then confirms.
func (r *Resolver) TakeBack(ctx context.Context, facts Facts, comparer Comparer) error {
	s := &session{Resolver: r}
	defer s.close(ctx)
	if l, err := s.ledger(ctx); err != nil {
		return err
	} else if err := l.unprove(ctx); err != nil {
		return err
	}
	var now *Comparison
	for _, o := range facts.steps(false) {
		if failure := s.exec(ctx, facts[o].Undo); failure != nil {
			if now == nil {
				now, _ = comparer.Compare(ctx) // without it, the failure stands
			}
			if now == nil || slices.Contains(now.Objects, o) && !slices.ContainsFunc(now.Differences, func(d Difference) bool { return d.Object == o }) {
				return fmt.Errorf("take back %s: %w", o, failure)
			}
		}
		l, err := s.ledger(ctx)
		if err == nil {
			err = l.setUndo(ctx, o, 0, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Restore brings back the suspended objects of a copy that ends without a cutover. It returns an error for each that it cannot.
func (r *Resolver) Restore(ctx context.Context, facts Facts) (failures []error) {
	s := &session{Resolver: r}
	defer s.close(ctx)
	for _, o := range slices.Backward(facts.steps(true)) {
		if err := s.exec(ctx, facts[o].Undo); err != nil {
			failures = append(failures, fmt.Errorf("restore %s: %w", o.Name, err))
		}
	}
	return failures
}
