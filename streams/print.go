package streams

import (
	"io"

	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/op"
)

// Print writes each record to w as a line "[label]: key, value". It is a terminal operation. The label defaults to the
// name of the upstream operator. Tasks write concurrently, with one Write call per line; a write error fails the record.
// Options: [Named], [Label].
//
//	in     --(a,1)--(b,~)-->
//	Print  ([in]: a, 1  [in]: b, null)
func (s *Stream[K, V]) Print(w io.Writer, opts ...Option) {
	(*stream)(s).printTo(w, opts)
}

func (s *stream) printTo(w io.Writer, opts []Option) {
	sp := spec{prefix: "KSTREAM-PRINTER", opts: opts, nilFunc: w == nil}
	sp.allowed = build.Label
	label := collect(opts).Label
	if label == "" && !s.failed() {
		label = s.out.Name
	}
	s.add(sp, func(e *op.Env, name string, _ op.Next) op.Next {
		return op.Print(e, name, label, s.key.Type, s.value.Type, w)
	})
}
