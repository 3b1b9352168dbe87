package oracle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/weirstream/weir/conformance/rig"
)

// The collections that exist before the connectors.
const (
	plain     = "plain"
	folded    = "folded" // its collation ignores case
	clustered = "clustered"
)

// workload plays the applications that write to the source.
type workload struct {
	route
	generator
	t      *testing.T
	client *mongo.Client
	counts *counts

	collections []namespace
	sizes       map[namespace]int // the range of the ids' numbers
	began       bson.Timestamp    // before the first write
	markers     int
}

// newWorkload creates the collections, with about that many documents in the scope of the source.
func newWorkload(t *testing.T, r route, client *mongo.Client, c *counts, existing int) *workload {
	t.Helper()
	w := &workload{route: r, generator: newGenerator(r), t: t, client: client, counts: c, sizes: map[namespace]int{}}
	t.Cleanup(func() { dropDatabases(t, client, r) })
	w.began = w.now()
	all := []namespace{{r.database("a"), plain}, {r.database("a"), folded}, {r.database("a"), clustered}, {r.database("b"), plain}}
	captured := len(slices.DeleteFunc(slices.Clone(all), func(n namespace) bool { return !r.captures(n) }))
	for _, n := range all {
		size := 50
		if r.captures(n) {
			size = existing / captured
		}
		w.create(n, size+size/5)
		var batch []bson.D
		for i := range size {
			batch = append(batch, w.newDocument(n, i))
		}
		_, err := w.collection(n).InsertMany(t.Context(), batch, options.InsertMany().SetOrdered(false))
		if w.tolerate(err); err != nil && !errors.As(err, &mongo.BulkWriteException{}) {
			t.Fatal(err)
		}
	}
	w.mark()
	return w
}

// dropDatabases removes a seed's data, which the next seed would capture with the whole deployment.
func dropDatabases(t *testing.T, client *mongo.Client, r route) {
	t.Helper()
	for _, name := range []string{"a", "b", "c", "copy"} {
		if t.Failed() {
			keepDocuments(t, client.Database(r.database(name)))
		}
		if err := rig.RetryFor(context.Background(), 30*time.Second, client.Database(r.database(name)).Drop); err != nil {
			t.Error(err)
		}
	}
}

// create creates a collection. All have post-images, which the reference stream needs.
func (w *workload) create(n namespace, size int) {
	w.t.Helper()
	command := doc("create", n.Coll, "changeStreamPreAndPostImages", doc("enabled", true), "writeConcern", doc("w", "majority"))
	switch n.Coll {
	case folded:
		command = withField(command, "collation", doc("locale", "en", "strength", 2))
	case clustered:
		command = withField(command, "clusteredIndex", doc("key", doc("_id", 1), "unique", true))
	}
	rig.Eventually(w.t, "create "+n.topic(), func(ctx context.Context) error { return w.client.Database(n.DB).RunCommand(ctx, command).Err() })
	w.collections, w.sizes[n] = append(w.collections, n), size
}

// addCollection creates a collection, perhaps in a new database. The writes must be paused.
func (w *workload) addCollection() {
	w.t.Helper()
	w.create(namespace{w.database(pick(w.rand, "a", "a", "c")), fmt.Sprint("later", len(w.collections))}, 60)
}

// collection returns a collection whose writes do not wait for the secondaries, so that the loss of the primary rolls some back.
func (w *workload) collection(n namespace) *mongo.Collection {
	return w.client.Database(n.DB).Collection(n.Coll, options.Collection().SetWriteConcern(writeconcern.W1()))
}

func (w *workload) captured() []namespace {
	return slices.DeleteFunc(slices.Clone(w.collections), func(n namespace) bool { return !w.captures(n) })
}

// now returns the time of the latest write.
func (w *workload) now() bson.Timestamp {
	w.t.Helper()
	var response struct{ OperationTime bson.Timestamp }
	rig.Eventually(w.t, "ping", func(ctx context.Context) error {
		return w.client.Database("admin").RunCommand(ctx, doc("ping", 1)).Decode(&response)
	})
	return response.OperationTime
}

// mark inserts a new document in each captured collection, and waits for a majority, so that no earlier write can be rolled back.
// It returns the document's id. The writes must be paused.
func (w *workload) mark() string {
	w.t.Helper()
	w.markers++
	id := fmt.Sprint("marker", w.markers)
	for _, n := range w.captured() {
		rig.Eventually(w.t, "insert a marker", func(ctx context.Context) error {
			_, err := w.client.Database(n.DB).Collection(n.Coll).ReplaceOne(ctx, doc("_id", id), bson.D{}, options.Replace().SetUpsert(true))
			return err
		})
	}
	return id
}

// start writes in the background, and returns a function that pauses the writes.
func (w *workload) start() (pause func()) {
	stop := make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(4 * time.Millisecond):
				w.step()
			}
		}
	})
	pause = sync.OnceFunc(func() {
		close(stop)
		writer.Wait()
	})
	w.t.Cleanup(pause)
	return pause
}

// step makes one write or transaction. The oracle does not need its outcome, since it asks the database.
func (w *workload) step() {
	ctx, cancel := context.WithTimeout(w.t.Context(), 20*time.Second)
	defer cancel()
	if w.rand.IntN(8) > 0 {
		w.tolerate(w.write(ctx))
		return
	}
	w.tolerate(w.client.UseSession(ctx, func(ctx context.Context) error { // the end of the session aborts an open transaction
		session := mongo.SessionFromContext(ctx)
		err := session.StartTransaction(options.Transaction().SetWriteConcern(writeconcern.W1()))
		for i := 2 + w.rand.IntN(6); i > 0 && err == nil; i-- {
			err = w.write(ctx)
		}
		if err != nil || w.rand.IntN(5) == 0 {
			w.counts.add("write: aborted transaction")
			return err
		}
		w.counts.add("write: transaction")
		return session.CommitTransaction(ctx)
	}))
}

// tolerate counts a failed write. Some random updates are invalid, and elections interrupt others.
func (w *workload) tolerate(err error) {
	if err != nil {
		w.counts.add("write: refused")
	}
}

func (w *workload) newDocument(n namespace, number int) bson.D {
	return append(doc("_id", w.id(n.Coll, number)), w.document()...)
}

// write changes one document, or sometimes more than fit in a poll. Half of the writes go to a few documents.
func (w *workload) write(ctx context.Context) (err error) {
	n := pick(w.rand, pick(w.rand, w.collections, w.captured())...)
	c, number := w.collection(n), w.rand.IntN(w.sizes[n])
	if w.rand.IntN(2) == 0 {
		number = w.rand.IntN(12) * 13 % w.sizes[n]
	}
	filter, kind := doc("_id", doc("$eq", w.id(n.Coll, number))), w.rand.IntN(100)
	if kind < 3 {
		return w.writeMany(ctx, n, number)
	}
	var stored bson.D
	switch err = c.FindOne(ctx, filter).Decode(&stored); {
	case errors.Is(err, mongo.ErrNoDocuments):
		_, err = c.InsertOne(ctx, w.newDocument(n, number))
	case err != nil:
	case kind < 15:
		_, err = c.DeleteOne(ctx, filter)
	case kind < 23:
		_, err = c.ReplaceOne(ctx, filter, w.document())
	default:
		_, err = c.UpdateOne(ctx, filter, w.update(stored))
	}
	return err
}

// writeMany changes many documents with one command. Their events may share a cluster time.
func (w *workload) writeMany(ctx context.Context, n namespace, first int) (err error) {
	var batch []bson.D
	ids := bson.A{}
	for i := range 30 {
		d := w.newDocument(n, (first+i)%w.sizes[n])
		batch, ids = append(batch, d), append(ids, d[0].Value)
	}
	c, filter := w.collection(n), doc("_id", doc("$in", ids))
	if w.rand.IntN(2) == 0 {
		_, err = c.UpdateMany(ctx, filter, doc("$inc", doc("version", 1)))
	} else if _, err = c.DeleteMany(ctx, filter); err == nil {
		_, err = c.InsertMany(ctx, batch[:25])
	}
	return err
}
