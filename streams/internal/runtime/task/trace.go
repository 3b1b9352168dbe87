package task

import (
	"cmp"

	"github.com/weirstream/weir/streams/processor"
)

// TraceFunc starts the span in which m is processed. It returns m's headers with that span in place of its parent, and a
// function that ends the span.
type TraceFunc func(m *processor.Message) (headers []processor.Header, end func(error))

// runOperators processes m, in a span if the task is traced. The operators then see a copy, so that each attempt, and the dead
// letter, continues the trace from the record as it was read.
func (t *Task) runOperators(q *queue, m *processor.Message) error {
	if t.o.Trace == nil {
		return t.process(q, m)
	}
	headers, end := t.o.Trace(m)
	traced := *m
	traced.Headers = headers
	err := t.process(q, &traced)
	end(cmp.Or(err, t.failures.fatal, t.failures.outage))
	return err
}
