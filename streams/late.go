package streams

import (
	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// OnLate gives the records that a windowed aggregation or a join of two streams drops as late a stream of their own. [Builder.Build]
// calls f to add its operators, so the generated names of the others stay. A record is not in that stream if it counts in at
// least one window.
//
// The option applies to each input of the operator whose types are K and V, and can be given once for each type. With [AtLeastOnce], a
// record that is processed again after a crash can be late the second time, although it has counted.
//
//	in                  --(a,x)@1------(a,y)@12------(a,z)@3-->
//	Count, Tumbling 10  --a[0,10):1----a[10,20):1------------->
//	late                -----------------------------(a,z)@3-->
func OnLate[K, V any](f func(late *Stream[K, V])) Option {
	var adapted func(*stream)
	if f != nil {
		adapted = func(late *stream) { f((*Stream[K, V])(late)) }
	}
	return onLate(adapt.Option(f, adapted, untyped.TypeOf[K](), untyped.TypeOf[V]()))
}

func onLate(f untyped.Func) Option {
	return option{build.OnLate, func(o *build.Options) { o.Late = append(o.Late, build.LateHandler{Func: f}) }}
}

// DeadLetterLate writes the records that [OnLate] would get to [Config.DeadLetterTopic], without calling [Config.OnError].
func DeadLetterLate() Option { return option{build.DeadLetterLate, func(*build.Options) {}} }

// lateRecords is where the late records of one input of an operator go.
type lateRecords struct {
	out         *flow
	operator    string
	deadLetters bool
}

// newLateRecords returns nil if the options of a step ask for nothing.
func newLateRecords(st *build.Step, in *stream, operator string) *lateRecords {
	var handlers []func(*stream)
	for i := range st.Options.Late {
		if f, _ := untyped.Adapted[func(*stream)](st.Options.Late[i].Func, in.key.Type, in.value.Type); f != nil {
			handlers, st.Options.Late[i].Used = append(handlers, f), true
		}
	}
	l := &lateRecords{out: &flow{Name: operator + "-late"}, operator: operator, deadLetters: st.Options.Has(build.DeadLetterLate)}
	if len(handlers) == 0 && !l.deadLetters {
		return nil
	}
	pos := build.Caller()
	in.b.Defer(func() {
		if st.AddNode(l.out.Name, in.out.Name); st.Failed {
			return
		}
		in.b.Graph.SetCall(l.out.Name, "DeadLetterLate", pos)
		if len(handlers) > 0 {
			in.b.Graph.SetCall(l.out.Name, "OnLate", pos)
		}
		if l.deadLetters {
			in.b.Graph.SetDeadLetters(l.out.Name)
		}
		for _, f := range handlers {
			f(&stream{b: in.b, out: l.out, key: in.key, value: in.value, mapped: in.mapped})
		}
	})
	return l
}

// around returns process, the operator of a store, with its late records diverted. l may be nil.
func (l *lateRecords) around(a *assembly, store string, process op.Next) (op.Next, error) {
	divert, err := l.open(a)
	if divert == nil {
		return process, err
	}
	return op.WithLate(a.Env, store, process, divert), nil
}

// open returns where a task sends the late records, or nil if l is nil.
func (l *lateRecords) open(a *assembly) (op.Next, error) {
	if l == nil {
		return nil, nil
	}
	next, err := l.out.Build(a)
	if err != nil {
		return nil, err
	}
	return func(r op.Record) error {
		if l.deadLetters {
			if err := a.Env.DeadLetterLate(l.operator); err != nil {
				return err
			}
		}
		return next(r)
	}, nil
}
