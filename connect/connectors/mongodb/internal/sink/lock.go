package sink

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/weirstream/weir/internal/env"
)

const (
	// lockTimeout is how long a task that was killed keeps the others from the logs.
	lockTimeout       = 30 * time.Second
	lockRenewInterval = 5 * time.Second
)

// logLock is a lease on the logs of a connector (changelog.go). Without a transaction, two tasks would overwrite each other's steps and
// documents.
type logLock struct {
	collection *mongo.Collection
	id         bson.M
	holder     bson.Raw
	until      time.Time // the last expiry that the server has confirmed
}

// writeLocked is [batch.write] while no other task writes with logs. Nothing can fence the writes of a task that has lost the lock, for
// example because its process was paused. So that task reports that the order is unknown.
func (b *batch) writeLocked(ctx context.Context) error {
	lock := &logLock{collection: b.collection, id: bson.M{"locker": b.connector}, holder: b.offsets.session}
	// The lock does without the task's session, which runs one command at a time, and which another task may interrupt.
	locking := mongo.NewSessionContext(ctx, nil)
	if err := lock.acquire(locking); err != nil {
		return b.explain(err)
	}
	renewing, stop := context.WithCancel(locking)
	var renewer sync.WaitGroup
	renewer.Go(func() { lock.renew(renewing) })
	err := b.write(ctx)
	stop()
	renewer.Wait()
	if !lock.release(locking) {
		for i := range b.writes {
			if w := &b.writes[i]; w.logged {
				b.raiseUnordered(w.record.Origin.Topic)
			}
		}
	}
	return err
}

func (l *logLock) acquire(ctx context.Context) error {
	backoff := env.Backoff{Min: 5 * time.Millisecond, Max: 100 * time.Millisecond}
	for attempt := 1; ; attempt++ {
		l.until = time.Now().Add(lockTimeout)
		free := bson.M{"_id": l.id, "until": bson.M{"$lt": time.Now()}}
		take := bson.M{"$set": bson.M{"holder": l.holder, "until": l.until}}
		_, err := l.collection.UpdateOne(ctx, free, take, options.UpdateOne().SetUpsert(true))
		if err == nil {
			return nil
		}
		if !mongo.IsDuplicateKeyError(err) || !backoff.Wait(ctx, env.RealClock(), attempt) {
			return errors.Join(err, ctx.Err())
		}
	}
}

// renew extends the lease until ctx ends. After a failure it tries again, and release finds out whether the lease has lasted.
func (l *logLock) renew(ctx context.Context) {
	ticks, stop := env.Every(env.RealClock(), lockRenewInterval)
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		}
		until := time.Now().Add(lockTimeout)
		if held, _ := l.expireAt(ctx, until); held {
			l.until = until
		}
	}
}

// release reports whether the lock was certainly held until now. If the request fails, the lock expires.
func (l *logLock) release(ctx context.Context) bool {
	unexpired := time.Now().Before(l.until)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	held, err := l.expireAt(ctx, time.Time{})
	return held || err != nil && unexpired
}

// expireAt sets the end of the lease, unless another task has taken the lock.
func (l *logLock) expireAt(ctx context.Context, until time.Time) (held bool, err error) {
	result, err := l.collection.UpdateOne(ctx, bson.M{"_id": l.id, "holder": l.holder}, bson.M{"$set": bson.M{"until": until}})
	return err == nil && result.MatchedCount == 1, err
}
