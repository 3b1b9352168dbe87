package streams

import (
	"errors"

	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/build"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/op/joins"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/internal/wiring"
)

// JoinForeign is a foreign-key inner join of two tables. foreign returns the key of the right row that a left row refers
// to, or false if there is none. Many left rows may refer to the same right row; updating it updates all their results.
// The tables may have different partition counts. [Store] materializes the result so that it can be queried.
//
// Options: those of [Table.Filter] and [PartitionForeignBy]. [Named] also names the two internal topics,
// "<application>-<name>-subscription-registration-topic" and "<application>-<name>-subscription-response-topic". To keep
// the store and both topics of an earlier version of the join, pass one of its generated names to Named.
//
// If the join cannot tell whether a response is for the current left row, as after a restart, it looks the right row up again. That can
// repeat a result, or emit a tombstone for a key that has none. Upstream of [DropLate] or [JoinTable], it has a store "...-versions" for
// the left rows that have yet to be joined.
//
//	left         --a:x1----b:x2--------------a gone-->
//	right        -------x:R-----------x:S----------->
//	JoinForeign  -------a:1R-b:2R--a:1S--b:2S--a gone-->   (foreign key: x)
func JoinForeign[K, L, KF, R, VR any](left *Table[K, L], right *Table[KF, R], foreign func(key K, left L) (KF, bool), f func(key K, left L, right R) VR, opts ...Option) *Table[K, VR] {
	return (*Table[K, VR])(joinForeign(
		(*table)(left), (*table)(right), adapt.Extractor(foreign), joiner{adapt.Joiner(f), joins.Kind{}, untyped.Unknown[VR]()}, opts))
}

// LeftJoinForeign is like [JoinForeign], but has a result for every left row. f receives nil if no right row matches.
//
//	left             --a:x1----b:x2--------------a gone-->
//	right            -------x:R-----------x gone---------->
//	LeftJoinForeign  --a:1~-a:1R-b:2R--a:1~--b:2~-a gone-->   (foreign key: x)
func LeftJoinForeign[K, L, KF, R, VR any](left *Table[K, L], right *Table[KF, R], foreign func(key K, left L) (KF, bool), f func(key K, left L, right *R) VR, opts ...Option) *Table[K, VR] {
	return (*Table[K, VR])(joinForeign(
		(*table)(left), (*table)(right), adapt.Extractor(foreign), joiner{adapt.LeftJoiner(f), joins.Kind{Left: true}, untyped.Unknown[VR]()}, opts))
}

// foreignNodes holds the names in a foreign-key join, in the order in which Kafka Streams generates them.
type foreignNodes struct {
	registration, subscribe, subscribeSink, subscribeSource string
	store, receive, respond, publish                        string
	response, responseSink, responseSource, resolve         string
}

func nameForeign(st *build.Step) (n foreignNodes) {
	const fk = "KTABLE-FK-JOIN-"
	name := func(suffix, prefix string) string { return st.Suffixed(suffix, st.Builder.Generate(prefix)) }
	n.registration = name("-subscription-registration", fk+"SUBSCRIPTION-REGISTRATION") + "-topic"
	n.subscribe = name("-subscription-registration-processor", fk+"SUBSCRIPTION-REGISTRATION")
	n.subscribeSink = name("-subscription-registration-sink", "KTABLE-SINK")
	n.subscribeSource = name("-subscription-registration-source", "KTABLE-SOURCE")
	n.store = name("-subscription-store", fk+"SUBSCRIPTION-STATE-STORE")
	n.receive = name("-subscription-receive", fk+"SUBSCRIPTION-PROCESSOR")
	n.respond = name("-subscription-join-foreign", fk+"SUBSCRIPTION-PROCESSOR")
	n.publish = name("-foreign-join-subscription", fk+"SUBSCRIPTION-PROCESSOR")
	n.response = name("-subscription-response", fk+"SUBSCRIPTION-RESPONSE") + "-topic"
	n.responseSink = name("-subscription-response-sink", "KTABLE-SINK")
	n.responseSource = name("-subscription-response-source", "KTABLE-SOURCE")
	n.resolve = name("-subscription-response-resolver", fk+"SUBSCRIPTION-RESPONSE-RESOLVER-PROCESSOR")
	st.FormerForeignNames(&n.registration, &n.store, &n.response)
	return n
}

// foreignJoin is a foreign-key join under construction.
type foreignJoin struct {
	left        *table
	right       *table
	extract     op.Extractor
	join        op.Joiner
	config      joins.Foreign
	value       *untyped.Serde
	partitioner *op.Partitioner
	n           foreignNodes
	st          *build.Step
}

func joinForeign(left, right *table, extract op.Extractor, f joiner, opts []Option) *table {
	if left.failed() || right.failed() {
		build.MissingInput("JoinForeign", left.builder(), right.builder())
		return &table{}
	}
	b, o := left.b, collect(opts)
	st := &build.Step{Builder: b, Options: o, Name: "KTABLE-FK-JOIN"}
	n := nameForeign(st)
	st.Name = st.Suffixed("-result", b.Generate("KTABLE-FK-JOIN-OUTPUT"))
	generated := ""
	if !o.Has(build.Store) {
		generated = b.Generate("KTABLE-FK-JOIN-OUTPUT-STATE-STORE")
		st.Require(!b.RequireNames || o.Has(build.Named), "%w: the join's internal topics need a name; set one with Named", build.ErrUnnamed)
	}
	st.Check(o.CheckAllowed(build.Named | build.ForTable | build.PartitionBy))
	st.Require(f.call != nil && extract != nil, "the function is nil")
	if b != right.b {
		st.Check(errors.New("the tables belong to different builders"))
	}
	j := &foreignJoin{left: left, right: right, extract: extract, join: f.call, n: n, st: st}
	j.resolveSerdes(f.kind.Left)
	j.partitioner = st.Partitioner(right.key.Type)
	state := optionalState(st, left.key, f.result, build.PartitionBy)
	if st.Failed {
		return &table{}
	}
	results := j.wire()
	st.AddProcessor(n.resolve)
	st.Materialize(state.Store)
	if st.Failed {
		return &table{}
	}
	return tableOf(st, results, state, generated, op.Table)
}

// resolveSerdes picks the key and value serdes of both tables.
func (j *foreignJoin) resolveSerdes(outer bool) {
	j.config.Key, j.config.Left = j.left.key.Default(false), j.left.value.Default(false)
	j.config.Foreign, j.value = j.right.key.Default(false), j.right.value.Default(false)
	j.st.UseSerdes(j.config.Key, j.config.Left, j.config.Foreign, j.value)
	j.config.Store, j.config.Topic, j.config.Outer = j.n.store, j.n.registration+"-vh", outer
}

// node adds one processor of the join.
func (j *foreignJoin) node(name, parent string, stores ...string) {
	s := &build.Step{Builder: j.st.Builder, Options: j.st.Options, Name: name, Failed: j.st.Failed}
	s.AddProcessor(parent)
	s.ConnectAll(stores)
	j.st.Failed = s.Failed
}

// wire adds the nodes and topics of the join and returns its output.
func (j *foreignJoin) wire() *flow {
	b, n, st := j.left.b, j.n, j.st
	j.left.view.sendOldValues(st, true)
	j.right.view.sendOldValues(st, true)
	subscribed := &flow{Name: n.subscribe}
	j.node(n.subscribe, j.left.out.Name)
	received := build.Through(st, subscribed, build.Hop{
		Topic: n.registration, Sink: n.subscribeSink, Source: n.subscribeSource, Parents: []string{n.subscribe},
		Key: j.config.Foreign, Value: joins.SubscriptionSerde(j.config.Key), Partition: j.partitioner, Placement: j.right.placement(),
	})
	st.AddStore((&build.Options{Set: build.NoCache}).KeyValue(n.store))
	if st.Failed {
		return nil
	}
	j.node(n.receive, n.subscribeSource, n.store)
	j.node(n.respond, n.receive, j.right.view.materialize(st)...)
	j.node(n.publish, j.right.out.Name, n.store)
	responses := &flow{Name: n.responseSink}
	receivedResponses := build.Through(st, responses, build.Hop{
		Topic: n.response, Sink: n.responseSink, Source: n.responseSource, Parents: []string{n.respond, n.publish},
		Key: j.config.Key, Value: joins.ResponseSerde(j.value), Partition: &op.Partitioner{FromValue: joins.ResponsePartition},
	})
	j.node(n.resolve, n.responseSource, j.left.view.materialize(st)...)
	if st.Failed {
		return nil
	}
	b.Graph.SetKeys(n.store, graph.Keys{Layout: graph.SubscriptionKeys, Key: graph.EncodingOf(j.config.Foreign.Typed), Responses: n.response})
	b.Sources[n.response].PlaceBy(j.left.placement()) // a response returns to the partition of its row
	b.Graph.SetRole(n.subscribe, graph.Subscription)
	b.Graph.SetRole(n.resolve, graph.Resolution)
	b.Graph.Copartition(st.Describe(), n.subscribeSource, j.right.out.Name)
	b.Graph.Copartition(st.Describe(), n.responseSource, j.left.out.Name)
	j.keepVersions()
	j.wireResponses(subscribed, received, responses)
	results := &flow{Name: n.resolve}
	wiring.Connect(receivedResponses, results, func(a *assembly, next op.Next) (op.Next, error) {
		rows, err := j.left.view.open(a)
		if err != nil {
			return nil, err
		}
		again := joins.Resubscriber{Extract: j.extract}
		if again.Pending, err = j.pending(a); err != nil {
			return nil, err
		}
		if again.Next, err = subscribed.Build(a); err != nil {
			return nil, err
		}
		return joins.Resolve(a.Env, n.resolve, j.config, rows.Forwarded(), j.join, again, next), nil
	})
	return results
}

// keepVersions gives the join a store for the earlier versions of its left rows, if an operator that is added later needs every change.
func (j *foreignJoin) keepVersions() {
	store := (&build.Options{}).KeyValue(j.n.store + versionsSuffix)
	store.Timestamped, store.AfterOutput, store.Content = false, true, "versions"
	store.Keys = graph.Keys{Layout: graph.GroupKeys, Key: graph.EncodingOf(j.config.Key.Typed)}
	j.st.AddStoreIf(j.needsVersions, store, j.n.resolve, j.n.subscribe)
}

const versionsSuffix = "-versions"

func (j *foreignJoin) needsVersions() bool {
	return j.left.b.Graph.NeedsEveryChange(j.n.resolve)
}

// pending returns the state that the two ends of the join share in a task of the left table.
func (j *foreignJoin) pending(a *assembly) (joins.Pending, error) {
	return op.Once(a.Env, j, func() (p joins.Pending, err error) {
		if p.Requests = j.config.NewRequests(a.Env); j.needsVersions() {
			p.Versions, err = joins.OpenVersions(a.Env, j.n.store+versionsSuffix, j.config.Key, j.config.Left)
		}
		return p, err
	})
}

// wireResponses connects the operators that produce subscription responses.
func (j *foreignJoin) wireResponses(subscribed, received *flow, responses *flow) {
	wiring.Connect(j.left.out, subscribed, func(a *assembly, next op.Next) (op.Next, error) {
		pending, err := j.pending(a)
		if err != nil {
			return nil, err
		}
		return joins.Subscribe(a.Env, j.n.subscribe, j.config, j.extract, j.left.view.versioned, pending, next), nil
	})
	wiring.Connect(received, responses, func(a *assembly, next op.Next) (op.Next, error) {
		rows, err := j.right.view.open(a)
		if err != nil {
			return nil, err
		}
		backlog, err := a.Env.OpenBacklog(j.right.upstream())
		if err != nil {
			return nil, err
		}
		return joins.Receive(a.Env, j.n.receive, j.config, joins.Respond(a.Env, j.n.respond, j.config.Foreign.Type, rows.Forwarded(), backlog, next))
	})
	wiring.Connect(j.right.out, responses, func(a *assembly, next op.Next) (op.Next, error) {
		return joins.Publish(a.Env, j.n.publish, j.config, j.right.view.versioned, next)
	})
}
