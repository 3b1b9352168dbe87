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
	sp := sameTypeSpec(s, "KSTREAM-PRINTER", w == nil, opts)
	sp.allowed = build.Label
	label := collect(opts).Label
	if label == "" && !s.failed() {
		label = s.out.Name
	}
	add(s, sp, func(e *op.Env, name string, _ op.Next[K, V]) op.Next[K, V] {
		return op.Print[K, V](e, name, label, w)
	})
}
