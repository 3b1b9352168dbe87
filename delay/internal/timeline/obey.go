package timeline

import "github.com/weirstream/weir/internal/delayformat"

// The commands for a whole timeline, beside those for one record.
const (
	Pause  delayformat.Op = "pause"  // send nothing
	Resume delayformat.Op = "resume" // go on
)

// Command is about the record that waits under an id, or about the timeline.
type Command struct {
	Op  delayformat.Op
	ID  ID
	Due int64 // of a move

	// By is the record of a tier that the command comes from. It means what was written before it, whatever
	// came since. Without one the command means what waits now.
	By *Source

	tie int // of a claim: positive if it wins over a record of the same millisecond
}

// Source is where and when a command was written.
type Source struct {
	Written int64 // in milliseconds since 1970
	Here    bool  // in the timeline's own partition, at the place that follows
	Log     uint32
	Offset  int64
}

// Obey returns the step that carries out commands, with an answer for each. Everything that was written before
// them must have been taken.
func (t *Timeline) Obey(now int64, commands []Command, next map[uint32]Log) (*Step, error) {
	s := t.begin(now)
	s.read(next)
	for i := range commands {
		r, err := s.obey(&commands[i])
		if err != nil {
			return nil, err
		}
		s.Answers = append(s.Answers, r)
	}
	return s, nil
}

func (s *Step) obey(c *Command) (Result, error) {
	if c.Op == Pause || c.Op == Resume {
		s.matter = s.matter || s.Progress.Paused != (c.Op == Pause)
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
	case r == nil, r.result == Waits && !c.means(r):
		return Unknown, nil
	case r.result != Waits:
		return r.result, nil
	}
	e, err := s.waiting(r.key)
	if e == nil || err != nil {
		return Unknown, err
	}
	s.leave(e)
	if c.Op == delayformat.Cancel {
		s.remember(c.ID, Cancelled)
		return Cancelled, s.gone(e, Cancelled)
	}
	until, result := max(c.Due, 0), Moved
	if c.Op == delayformat.Fire {
		until, result = s.now, Fired
	}
	return result, s.put(*e, until, 0)
}

// means tells whether a command is about the record that waits under its id.
func (c *Command) means(r *idRow) bool {
	switch {
	case c.By == nil:
		return true
	case c.By.Here && c.By.Log == r.key.Log:
		return r.key.Offset < c.By.Offset
	default:
		return r.written <= c.By.Written
	}
}
