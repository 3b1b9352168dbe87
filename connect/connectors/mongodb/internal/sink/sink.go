package sink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/mapping"
	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
)

const (
	maxDocumentBytes = 16 << 20
	// maxBatchBytes bounds a transaction, which must fit in the server's cache, and the documents that are read for it.
	maxBatchBytes = 8 << 20
	// maxRepeatedWrites is how many writes a rejection may undo before the batch is halved. Otherwise each of many rejected records
	// would repeat most of the batch.
	maxRepeatedWrites = 64
	maxAttempts       = 5
	maxTargets        = 10_000 // bounds the cache, since records may name the collections
	abortTimeout      = 2 * time.Second
	describeInterval  = time.Second
)

// errSplit makes the worker bisect a batch. It is never returned for a single record, so no record fails.
var errSplit = plugin.BadRecord(-1, errors.New("the batch must be written in parts"))

type sink struct {
	*offsets
	server        *server
	address       string // of the server
	session       *mongo.Session
	mapper        *mapping.Mapper
	targets       map[mapping.Namespace]*target
	raised        map[finding]bool // in this batch
	transactional bool             // the server has transactions
	alone         bool             // no other task writes, and the worker merges the partitions
	skipsFailures bool             // errors.tolerance
	allowsRepeats bool

	// applied has the records of a failed batch that were written without a transaction. The worker delivers them again, and expects
	// that they were not written.
	applied map[plugin.Origin]bool

	writes, planned []write
	command         []byte
}

// write is a record's write within a batch.
type write struct {
	mapping.Write
	index    int // of the record
	record   *plugin.Record
	target   *target
	repeated bool // it may have been written before
	rewound  bool // it was written or has failed before
	numeric  bool // its _id has a number, which has other forms
	logged   bool // its key may have moved between partitions
}

func open(ctx context.Context, t plugin.Task) (plugin.Sink, error) {
	m, err := newMapper(t.Connector, t.Config)
	if err != nil {
		return nil, err
	}
	server, err := connect(ctx, t.Config, t.Log)
	if err != nil {
		return nil, err
	}
	session, err := server.StartSession(options.Session().SetCausalConsistency(false))
	if err != nil {
		return nil, errors.Join(err, server.Close())
	}
	s := &sink{
		server: server, session: session, mapper: m, targets: map[mapping.Namespace]*target{}, applied: map[plugin.Origin]bool{},
		raised: map[finding]bool{}, transactional: !server.IsStandalone(), allowsRepeats: t.Config.Flag(repeatsKey), address: t.Config.String(client.URIKey),
		offsets: &offsets{
			collection: server.collection(offsetsNamespace(t.Config)), connector: t.Connector, session: session.ID(), log: t.Log,
			retryTopic: dlqheaders.RetryTopic(cmp.Or(t.Config.String("consumer.override.group.id"), "connect-"+t.Connector)),
			inserts:    func(topic string) bool { return m.For(topic).Inserts },
			claimed:    map[plugin.Place]position{}, topics: map[string]moves{},
			conditions: conditions.Set{Conditions: t.Conditions},
		},
	}
	s.skipsFailures = !strings.EqualFold(cmp.Or(t.Config.String("mongo.errors.tolerance"), t.Config.String("errors.tolerance"), "none"), "none")
	server.Report(s.conditions)
	s.conditions.Update(server.IsStandalone(), plugin.TaskCondition{Code: noTransactions, Text: standaloneNote + "."})
	return s, nil
}

// Write implements plugin.Sink.
func (s *sink) Write(ctx context.Context, records []*plugin.Record) error {
	return s.WriteKept(ctx, records, nil)
}

// WriteKept implements plugin.Keeper.
func (s *sink) WriteKept(ctx context.Context, records []*plugin.Record, spans []plugin.Span) error {
	if err := s.claimNew(ctx, spans); err != nil {
		return err
	}
	err := s.writeInOrder(ctx, records, spans)
	if s.transactional && client.Code(err) == cannotPrepare {
		s.transactional = false
		s.conditions.Raise(plugin.TaskCondition{
			Code: noTransactions, Text: "A shard has an arbiter, which rules out transactions across shards: a task that was expelled may still write records a second time.",
		})
		err = s.writeInOrder(ctx, records, spans)
	}
	if err != nil {
		return err
	}
	for i := 0; i < len(records) && len(s.applied) > 0; i++ {
		delete(s.applied, records[i].Origin)
	}
	return s.committed(ctx, spans)
}

// writeInOrder writes a batch with logs if its topics need them.
func (s *sink) writeInOrder(ctx context.Context, records []*plugin.Record, spans []plugin.Span) error {
	needsLogs := func(span plugin.Span) bool { return s.movesOf(span.Topic).needLogs() }
	if slices.ContainsFunc(spans, needsLogs) {
		if err := s.readMoves(ctx); err != nil {
			return err
		}
	}
	return s.writeBatch(ctx, records, spans)
}

func (s *sink) writeBatch(ctx context.Context, records []*plugin.Record, spans []plugin.Span) error {
	clear(s.raised)
	if err := s.mapRecords(records); err != nil {
		return err
	}
	if len(s.writes) == 1 && s.writes[0].Kind == mapping.Drop {
		if err := s.skipDrop(ctx, &s.writes[0]); err != nil {
			return err
		}
	}
	atomic, err := s.findTargets(ctx)
	if err != nil {
		return err
	}
	b := batch{sink: s, atomic: atomic, splittable: len(records) > 1, stretches: s.stretchesOf(records)}
	if err := b.prepare(ctx, spans); err != nil {
		return err
	}
	if err := b.followMigrations(ctx); err != nil {
		return err
	}
	if err = b.fenced(ctx, spans, true, b.chooseWrite()); atomic && b.splittable && isTooLarge(client.Code(err)) {
		return errSplit
	}
	return err
}

// prepare does what precedes the transaction of a batch.
func (b *batch) prepare(ctx context.Context, spans []plugin.Span) error {
	if err := b.checkRepeatable(); err != nil {
		return err
	}
	if err := b.storeRoutes(ctx); err != nil {
		return err
	}
	if err := b.storeIDTypes(ctx); err != nil || len(b.writes) != 1 || b.writes[0].Kind != mapping.Truncate {
		return err
	}
	return b.truncate(ctx, &b.writes[0], spans)
}

func (s *sink) mapRecords(records []*plugin.Record) error {
	s.mapper.Reset()
	s.writes = s.writes[:0]
	var bad []error
	var partition position
	size := 0
	for i, r := range records {
		if i == 0 || r.Origin.Place != records[i-1].Origin.Place {
			partition = s.known(r.Origin.Place)
		}
		if len(s.applied) > 0 && s.applied[r.Origin] {
			continue
		}
		w, err := s.mapper.Map(r)
		if err == nil {
			err = checkSize(&w)
		}
		if err != nil {
			bad = append(bad, plugin.BadRecord(i, err))
			continue
		}
		if size += len(w.Document); len(records) > 1 && (size > maxBatchBytes || w.Kind == mapping.Truncate || w.Kind == mapping.Drop) {
			return errSplit
		}
		s.writes = append(s.writes, write{
			Write: w, index: i, record: r, repeated: r.Origin.Offset < partition.Attempted, rewound: r.Origin.Offset < partition.Completed,
		})
	}
	return errors.Join(bad...)
}

func checkSize(w *mapping.Write) error {
	if size := max(len(w.Document), len(w.ID.Data), len(w.Filter)); size > maxDocumentBytes {
		return fmt.Errorf("the document has %d bytes, and MongoDB's limit is %d", size, maxDocumentBytes)
	}
	return nil
}

// findTargets gives each write its collection, and reports whether a transaction can write to all of them.
func (s *sink) findTargets(ctx context.Context) (atomic bool, err error) {
	s.expireTargets()
	atomic = s.transactional
	var t *target
	for i := range s.writes {
		w := &s.writes[i]
		if w.Kind != mapping.Skip && (t == nil || t.name != w.Namespace) {
			if t, err = s.target(ctx, w); err != nil {
				return false, err
			}
			atomic = atomic && t.note() == ""
		}
		w.target = t
		s.raiseNote(w)
	}
	s.writes = slices.DeleteFunc(s.writes, func(w write) bool { return w.Kind == mapping.Skip })
	// Grouping the writes by collection makes the commands larger, and keeps the order of each document's writes.
	if slices.ContainsFunc(s.writes, func(w write) bool { return w.target != t }) {
		slices.SortStableFunc(s.writes, func(a, b write) int {
			return cmp.Or(cmp.Compare(a.Namespace.Database, b.Namespace.Database), cmp.Compare(a.Namespace.Collection, b.Namespace.Collection))
		})
	}
	return atomic, nil
}

// expireTargets marks the collections whose drop a write would not notice, although it matters. That write would create an ordinary
// collection in place of a time series, or keep a condition whose remedy the user has followed. A remedy pauses the writes, so a busy
// collection with a condition need not be described for each batch.
func (s *sink) expireTargets() {
	if len(s.targets) > maxTargets {
		clear(s.targets)
	}
	for _, c := range s.conditions.All() {
		database, collection, _ := strings.Cut(c.Table, ".")
		if t := s.targets[mapping.Namespace{Database: database, Collection: collection}]; t != nil && time.Since(t.described) > describeInterval {
			t.stale = true
		}
	}
	for _, t := range s.targets {
		t.stale = t.stale || t.note() != ""
	}
}

func (s *sink) target(ctx context.Context, w *write) (*target, error) {
	known := s.targets[w.Namespace]
	if known != nil && !known.stale {
		return known, nil
	}
	t, err := s.server.prepare(ctx, w.Namespace, w.Rules.TimeSeries)
	if code := client.Code(err); w.Rules.FromFields && (code == databaseDiffersCase || code == invalidNamespace) {
		return nil, plugin.BadRecord(w.index, err)
	} else if err != nil {
		return nil, err
	}
	if !t.exists {
		s.forget(t.name.String())
	}
	if s.targets[w.Namespace] = t; known != nil {
		t.history = known.history
	}
	s.conditions.Update(t.note() != "", plugin.TaskCondition{Code: noTransactions, Table: t.name.String(), Text: t.name.String() + " " + t.note() + "."})
	s.conditions.Update(t.otherOptions, plugin.TaskCondition{
		Code: seriesDiffers, Table: t.name.String(), Text: t.name.String() + " has other options than the keys timeseries.*, which apply only to a new collection.",
	})
	return t, nil
}

// batch is one call of WriteKept.
type batch struct {
	*sink
	atomic     bool // it is written in a transaction
	splittable bool
	stretches  map[plugin.Place]*stretch
}

// checkRepeatable refuses the writes that need a transaction and would have none. A row without a key is found by its old values, so
// after a crash the same change would find an equal row. All other writes are recognized by their results; see [batch.plan].
func (b *batch) checkRepeatable() error {
	if b.atomic || b.allowsRepeats {
		return nil
	}
	i := slices.IndexFunc(b.writes, func(w write) bool { return w.Filter != nil && w.Rules.TakesRows() })
	if i < 0 {
		return nil
	}
	if b.splittable { // the records before it are written, and another collection may be the one without transactions
		return errSplit
	}
	w := &b.writes[i]
	return &plugin.TaskError{
		Code: noTransactions, Table: w.Namespace.String(), Topic: w.record.Origin.Topic, Repair: plugin.Configure,
		Cause:  fmt.Errorf("%s has no transactions, so a crash could change a row without a key twice", w.Namespace),
		Remedy: "write to an ordinary collection of a replica set, or accept that with " + repeatsKey + "=true",
	}
}

// chooseWrite returns the function that sends the writes.
func (b *batch) chooseWrite() func(context.Context) error {
	if b.markLogged() && !b.atomic {
		return b.writeLocked
	}
	return b.write
}

// fenced runs write unless another task has advanced the offsets. With complete, it then advances them.
func (b *batch) fenced(ctx context.Context, spans []plugin.Span, complete bool, write func(context.Context) error) error {
	if b.atomic {
		return b.transact(ctx, func(ctx context.Context) error {
			if err := b.advance(ctx, spans, b.stretches, complete); err != nil {
				return err
			}
			return write(ctx)
		})
	}
	if err := b.advance(ctx, spans, b.stretches, false); err != nil {
		return err
	}
	// By the session, the partitions' next owner can interrupt a command.
	if err := write(mongo.NewSessionContext(ctx, b.session)); err != nil || !complete {
		return err
	}
	return b.advance(ctx, spans, b.stretches, true)
}

// transact runs a transaction, and retries it a few times. The driver's WithTransaction would go on for two minutes, also in a task that
// is being stopped. If the result of a commit is unknown, the task restarts and reads the offsets.
func (s *sink) transact(ctx context.Context, run func(context.Context) error) error {
	settings := options.Transaction().SetWriteConcern(s.server.concern).SetReadConcern(readconcern.Local()).SetReadPreference(readpref.Primary())
	for attempt := 1; ; attempt++ {
		err := s.session.StartTransaction(settings)
		if err == nil {
			err = run(mongo.NewSessionContext(ctx, s.session))
		}
		if err == nil {
			if err = s.session.CommitTransaction(ctx); err == nil {
				return nil
			}
			err = fmt.Errorf("commit: %w", client.Explain(err))
		}
		aborting, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		_ = s.session.AbortTransaction(aborting) // the partitions' next owner aborts it too
		cancel()
		labeled, ok := errors.AsType[mongo.LabeledError](err)
		if !ok || !labeled.HasErrorLabel("TransientTransactionError") || mongo.IsTimeout(err) || attempt == maxAttempts ||
			!(env.Backoff{Min: 20 * time.Millisecond, Max: time.Second}).Wait(ctx, env.RealClock(), attempt) {
			return err
		}
	}
}

// Close implements plugin.Sink.
func (s *sink) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), abortTimeout) //nolint:forbidigo // Close has no context
	defer cancel()
	s.session.EndSession(ctx)
	return s.server.Close()
}
