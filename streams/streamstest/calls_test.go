package streamstest_test

import (
	"errors"
	"fmt"
	"regexp"
	"testing"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

// annotating is a processor that wraps the errors of the operators after it, or fails to initialize.
type annotating struct {
	initErr error
	ctx     streams.Context[string, string]
}

func (p *annotating) Init(ctx streams.Context[string, string]) error {
	p.ctx = ctx
	return p.initErr
}

func (p *annotating) Process(r processor.Record[string, string]) error {
	return fmt.Errorf("forward: %w", p.ctx.Forward(r))
}

func (*annotating) Close() error { return nil }

// rejecting is a processor that fails for every record.
type rejecting struct {
	annotating
	err error
}

func (p *rejecting) Process(processor.Record[string, string]) error { return p.err }

func TestErrorsHaveTheCall(t *testing.T) {
	t.Parallel()
	bad := errors.New("bad")
	for want, initErr := range map[string]error{
		`: Process at calls_test.go:\d+ \(annotate\): process: bad$`:        bad,
		`: forward: Process at calls_test.go:\d+ \(reject\): process: bad$`: nil,
	} {
		b := streams.NewBuilder()
		annotated := streams.Process(streams.From(b, "in", serde.String(), serde.String()),
			func() streams.Processor[string, string, string, string] { return &annotating{initErr: initErr} }, streams.Named("annotate"))
		streams.Process(annotated,
			func() streams.Processor[string, string, string, string] { return &rejecting{err: bad} }, streams.Named("reject"))
		topology, err := b.Build()
		must(t, err)
		d, err := streamstest.New(topology)
		if err == nil {
			err = streamstest.Input(d, "in", serde.String(), serde.String()).Pipe("k", "v", 1)
			_ = d.Close()
		}
		cause, ok := errors.AsType[*processor.Error](err)
		if !ok || cause.Call != "Process" || !errors.Is(err, bad) || !regexp.MustCompile(want).MatchString(err.Error()) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
