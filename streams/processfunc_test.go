package streams_test

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

func TestProcessFuncOpensStoresOnce(t *testing.T) {
	t.Parallel()
	d := driveText(t, func(b *streams.Builder, in textStream) {
		mine := streams.NewStore(b, "mine", serde.String(), serde.String())
		other := streams.NewStore(b, "other", serde.String(), serde.String())
		var first streams.KV[string, string]
		out := streams.ProcessFunc(in, func(ctx streams.Context[string, string], r streams.Record[string, string]) error {
			if _, err := other.Open(ctx); err == nil {
				t.Error("a store that is not connected was opened")
			}
			store, err := mine.Open(ctx)
			if first == nil {
				first = store
			}
			if err != nil || store != first {
				t.Errorf("the store was opened again: %v", err)
			}
			return ctx.Forward(r)
		}, mine)
		writeText(streams.ProcessValuesFunc(out, func(ctx streams.FixedContext[string], _ streams.Record[string, string]) error {
			if _, err := other.Open(ctx); err != nil {
				return err
			}
			return ctx.ForwardNull()
		}, other))
	})
	if got := pipeText(t, d, "a=1 b=2"); got != "a=~ b=~" {
		t.Errorf("got %q", got)
	}
}

func TestProcessFuncIsNil(t *testing.T) {
	t.Parallel()
	_, err := buildText(func(in textStream) {
		streams.ProcessFunc[string, string, string, string](in, nil)
		streams.ProcessValuesFunc[string, string, string](in, nil)
	})
	if err == nil || strings.Count(err.Error(), "is nil") != 2 {
		t.Errorf("got %v", err)
	}
}
