package streams

import (
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/op/buffered"
)

// receiving lets t take over the buffered changes of a suppression that an earlier version had after it, and returns t.
func (t *table) receiving() *table {
	if c, ok := t.b.FindWindowClose(t.out.Name); ok && c.Key == t.key.Type {
		t.out.WindowStart = c.Start
	}
	t.out.IsTable = true
	t.out.Receive = func(a *assembly, next op.Next) {
		key, value := build.FormerSerdes(t.b, &build.Options{}, t.key, t.value)
		buffered.ReceiveSuppressed(a.Env, t.out.Name, key, value, next)
	}
	return t
}
