package worker

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/internal/rendezvous"
)

// piece names a piece of work: a connector, or one of its tasks.
type piece struct {
	connector string
	task      int // -1 for the connector itself
}

func (p piece) String() string {
	if p.task < 0 {
		return p.connector
	}
	return fmt.Sprintf("%s-%d", p.connector, p.task)
}

// key is what pieces are assigned by. No name of a connector has a control character.
func (p piece) key() string { return fmt.Sprintf("%s\x00%d", p.connector, p.task) }

// wanted is a piece as it should run. Two that are equal need no restart.
type wanted struct {
	piece
	target state.Target
	what   string // its configuration
	again  int    // counts restarts that were asked for
}

// steer runs what this worker has to run, until ctx ends.
func (w *Worker) steer(ctx context.Context) {
	restarts, levels := map[string]int{}, map[string]string{}
	for {
		select {
		case <-ctx.Done():
			w.stopAll()
			return
		case crew := <-w.crews:
			w.crew.Store(&crew)
			w.log.Info("workers", slog.Any("workers", crew.Workers), slog.Int("generation", int(crew.Generation)))
		case <-w.known.changed:
		}
		w.relevel(levels)
		for _, r := range w.known.takeRestarts() {
			w.ask(r, restarts)
		}
		w.reconcile(ctx, w.wants(restarts))
	}
}

// relevel carries out changes of the levels of loggers.
func (w *Worker) relevel(now map[string]string) {
	var wanted map[string]string
	w.known.with(func(c *state.Configs, _ *state.Offsets, _ *state.Statuses) { wanted = c.Loggers() })
	for name, level := range wanted {
		if now[name] != level && w.SetLevel != nil {
			w.SetLevel(name, level)
			now[name] = level
		}
	}
}

// ask notes the pieces that a restart is for.
func (w *Worker) ask(r state.Restart, restarts map[string]int) {
	w.known.with(func(configs *state.Configs, _ *state.Offsets, statuses *state.Statuses) {
		c, _ := configs.Connector(r.Connector)
		again := func(task int, s state.Status) {
			if !r.OnlyFailed || s.State == state.Failed {
				restarts[piece{r.Connector, task}.key()]++
			}
		}
		if r.Task < 0 {
			s, _ := statuses.Connector(r.Connector)
			again(-1, s)
		}
		for n := range c.Tasks {
			if r.Tasks || r.Task == n {
				s, _ := statuses.Task(r.Connector, n)
				again(n, s)
			}
		}
	})
}

// wants returns the share of this worker.
func (w *Worker) wants(restarts map[string]int) map[string]wanted {
	all := map[string]wanted{}
	var order []string
	w.known.with(func(configs *state.Configs, _ *state.Offsets, _ *state.Statuses) {
		for _, name := range configs.Names() {
			c, _ := configs.Connector(name)
			add := func(p piece, what string) {
				all[p.key()] = wanted{piece: p, target: c.Target, what: what, again: restarts[p.key()]}
				order = append(order, p.key())
			}
			config := text(c.Config)
			add(piece{name, -1}, config)
			if c.Target == state.Stopped || w.kindOf(c.Config) == "source" && !c.Clear {
				continue
			}
			for n, task := range c.Tasks {
				add(piece{name, n}, config+"\x00"+fmt.Sprint(len(c.Tasks))+text(task))
			}
		}
	})
	mine := map[string]wanted{}
	crew := w.crew.Load()
	for _, key := range rendezvous.Assign(crew.Self, crew.Workers, order) {
		mine[key] = all[key]
	}
	return mine
}

// text writes a configuration so that equal ones are equal.
func text(values map[string]string) string {
	var out strings.Builder
	for _, name := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(&out, "%q=%q;", name, values[name])
	}
	return out.String()
}

// reconcile stops what should not run any more, or not like that, and starts what is missing.
func (w *Worker) reconcile(ctx context.Context, mine map[string]wanted) {
	for key, j := range w.jobs {
		want, keep := mine[key]
		if keep && want == j.wanted {
			continue
		}
		j.stop()
		if !keep {
			delete(w.jobs, key)
			w.gone(j)
		}
	}
	for key, want := range mine {
		old := w.jobs[key]
		if old != nil && old.wanted == want {
			continue
		}
		w.jobs[key] = w.start(ctx, want, old)
	}
}

// gone says of a piece that nobody here runs any more that it is unassigned, unless another
// worker has it already.
func (w *Worker) gone(j *job) {
	if _, there := w.known.connector(j.connector); there && len(w.crew.Load().Workers) < 2 {
		w.report(j.piece, state.Status{State: state.Unassigned})
	}
}

func (w *Worker) stopAll() {
	for _, j := range w.jobs {
		j.stop()
	}
	deadline := time.NewTimer(w.settings.duration("task.shutdown.graceful.timeout.ms"))
	defer deadline.Stop()
	for _, j := range w.jobs {
		select {
		case <-j.done:
			w.report(j.piece, state.Status{State: state.Unassigned})
		case <-deadline.C:
			w.log.Warn("a task did not stop in time", slog.String("piece", j.String()))
			return
		}
	}
}
