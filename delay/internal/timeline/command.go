package timeline

import "github.com/weirstream/weir/internal/redelivery/delayformat"

// The commands that apply to a whole timeline rather than to one record.
const (
	Pause  delayformat.Op = "pause"  // stop delivery
	Resume delayformat.Op = "resume" // resume delivery
)

// Command is an operation on the pending record with an id, or on the whole timeline.
type Command struct {
	Op  delayformat.Op
	ID  ID
	Due int64 // for a move

	// By is the tier record that carried the command. The command affects only records that were written before it. If
	// By is nil, the command affects whichever record is pending now.
	By *Source

	tie int // for a claim: positive if it wins over a record of the same millisecond
}

// Source is where and when a command was written.
type Source struct {
	Written       int64 // in milliseconds since 1970
	SamePartition bool  // written to this timeline's partition, at Log and Offset
	Log           uint32
	Offset        int64
}

// Execute returns a step that runs the commands, with one result for each. All records that were written before the
// commands must have been ingested.
func (t *Timeline) Execute(now int64, commands []Command, next map[uint32]Log) (*Step, error) {
	s := t.begin(now)
	s.advance(next)
	for i := range commands {
		r, err := s.execute(&commands[i])
		if err != nil {
			return nil, err
		}
		s.Results = append(s.Results, r)
	}
	return s, nil
}

func (s *Step) execute(c *Command) (Result, error) {
	if c.Op == Pause || c.Op == Resume {
		s.mustCommit = s.mustCommit || s.Progress.Paused != (c.Op == Pause)
		s.Progress.Paused = c.Op == Pause
		return Result(c.Op), nil
	}
	if c.Op == Resolve {
		return Unknown, s.resolve(c)
	}
	r, err := s.id(c.ID)
	switch {
	case err != nil:
		return Unknown, err
	case r == nil, r.result == Pending && !c.affects(r):
		return Unknown, nil
	case r.result != Pending:
		return r.result, nil
	}
	e, err := s.entry(r.key)
	if e == nil || err != nil {
		return Unknown, err
	}
	s.remove(e)
	if c.Op == delayformat.Cancel {
		s.recordResult(c.ID, Cancelled)
		return Cancelled, s.markDone(e, Cancelled)
	}
	until, result := max(c.Due, 0), Moved
	if c.Op == delayformat.Fire {
		until, result = s.now, Fired
	}
	return result, s.reschedule(*e, until, 0)
}

// affects reports whether the command applies to the pending record with its id.
func (c *Command) affects(r *idRow) bool {
	switch {
	case c.By == nil:
		return true
	case c.By.SamePartition && c.By.Log == r.key.Log:
		return r.key.Offset < c.By.Offset
	default:
		return r.written <= c.By.Written
	}
}
