package op

import "github.com/weirstream/weir/streams/internal/host"

// After a reset, a task drops the records and windows whose results are to stay as they are; see package recompute. A record that the app
// has never read passes whatever its timestamp, and so does a row of a fill.

// KeepInput returns the operator of a node without the records that it must not get.
func KeepInput(e *Env, node string, process Next) Next {
	return keepFrom(e, node, e.Keeps(node).Input, process)
}

// KeepWindows returns the operator of an aggregation that notes when a failed record comes for a window that is left alone. A cache would
// hide that record from [KeepOutput].
func KeepWindows(e *Env, node string, process Next) Next {
	first := e.Keeps(node).Windows
	if first == 0 {
		return process
	}
	return func(r Record) error {
		if r.Timestamp < first {
			e.Trail().NoteLeft(node)
		}
		return process(r)
	}
}

// KeepOutput returns the operators behind a node without the results that it must not pass on. start is nil unless those have windows.
func KeepOutput(e *Env, node string, start func(*Arena, Value) int64, next Next) Next {
	keep := e.Keeps(node)
	if keep.NotesFirst {
		next = noteFirst(e, next)
	}
	if next = keepFrom(e, node, keep.Output, next); keep.Windows == 0 || start == nil {
		return next
	}
	return func(r Record) error {
		if !r.NullKey && start(e.Values, r.Key) < keep.Windows && !e.Filling() {
			e.Trail().NoteLeft(node)
			if last, _ := e.Remembered(host.LeftMark); keep.Sessions && r.Timestamp > last {
				e.Remember(host.LeftMark, r.Timestamp)
			}
			e.Drop(node, NotRecomputed)
			return nil
		}
		return next(r)
	}
}

func noteFirst(e *Env, next Next) Next {
	return func(r Record) error {
		if first, ok := e.Remembered(host.FirstMark); !ok || -r.Timestamp > first {
			e.Remember(host.FirstMark, -r.Timestamp)
		}
		return next(r)
	}
}

func keepFrom(e *Env, node string, from int64, next Next) Next {
	if from == 0 {
		return next
	}
	keep := e.Keeps(node)
	return func(r Record) error {
		if r.Timestamp < from && e.isOld(&keep, from) {
			if passes, err := e.Trail().AtOld(); !passes {
				e.Drop(node, NotRecomputed)
				return err
			}
		}
		return next(r)
	}
}

// isOld reports whether the record in progress may stem from one that the app had read before the reset.
func (e *Env) isOld(keep *host.Keep, from int64) bool {
	if e.Trail().Returned() {
		return true
	}
	if e.emitting != nil || e.punctuating {
		return e.OrderTime() < from && keep.MayBeOld("", 0, 0) && !e.Filling()
	}
	return keep.MayBeOld(e.Source()) && !e.Filling()
}
