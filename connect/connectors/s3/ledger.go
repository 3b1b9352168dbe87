package s3

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstream/weir/connect/connectors/s3/internal/bucket"
)

const ledgerVersion = 1

// ledger is an object in the bucket that says which records of a partition are written. A flush has three steps:
//
//  1. Its objects are staged as multipart uploads, which are invisible.
//  2. The uploads are recorded in the ledger, on the condition that no other task has changed it.
//  3. The uploads are completed. After a crash, the next owner of the partition does that.
//
// The invariant is that every record of a visible object is in Done or in an intent. A task that has lost the partition fails
// in step 2, or completes the same uploads as its successor.
//
// The rejected alternative is to write the same objects again after a crash. That needs the same records, clock and
// configuration: if the second attempt falls into the next hour's directory, the first attempt's object stays as a duplicate.
type ledger struct {
	store      store
	name, etag string

	Version int `json:"version"`
	// Done holds the offsets to skip. A single high offset would not do: a failed record between two written ones must be
	// handled again until its dead letter is committed.
	Done offsetSet `json:"done"`
	// Read holds the ranges that tasks have worked through. Their committed part is added to Done, which closes the gaps of
	// dead letters, compaction and transaction markers. Offsets that a user skipped stay outside of both.
	Read    offsetSet `json:"read"`
	Intents []intent  `json:"intents"` // of the latest flush
	// MaxTime is the highest timestamp of the records that tasks have received, in milliseconds.
	MaxTime int64 `json:"max_time"`
	// Anchor identifies the last of those records; see [sinkstate.AnchorStore].
	Anchor string `json:"anchor,omitempty"`
}

// intent is the staged form of a group. Its records count as written once the last upload is complete.
type intent struct {
	Token   string          `json:"token"` // random; in the metadata of the objects
	Offsets offsetSet       `json:"offsets"`
	Uploads []bucket.Upload `json:"uploads"`
}

func readLedger(ctx context.Context, s store, name string) (*ledger, error) {
	data, etag, err := s.Read(ctx, name)
	if err != nil {
		return nil, err
	}
	l := &ledger{store: s, name: name, etag: etag}
	if etag == "" {
		return l, nil
	}
	isEmpty := func(in intent) bool { return len(in.Uploads) == 0 }
	if json.Unmarshal(data, l) != nil || l.Version != ledgerVersion || slices.ContainsFunc(l.Intents, isEmpty) {
		return nil, fmt.Errorf("the object %s is damaged, or from a newer version of Weir; restore it, or delete it to continue "+
			"from the committed offset, which may repeat records", name)
	}
	return l, nil
}

// end returns the offset after the last record that may be in an object, or 0.
func (l *ledger) end() int64 {
	end := l.Done.end()
	for _, in := range l.Intents {
		end = max(end, in.Offsets.end())
	}
	return end
}

// recover finishes the latest flush, given the offset at which the partition resumes. It returns the number of intents that
// can no longer be completed.
func (l *ledger) recover(ctx context.Context, offset int64) (lost int, err error) {
	if slices.ContainsFunc(l.Intents, func(in intent) bool { return offset < in.Offsets.end() }) {
		return l.settle(ctx)
	}
	// Either the flush was committed, or retention has removed its records, and the uploads are the only copy.
	err = parallel(ctx, len(l.Intents), func(ctx context.Context, i int) error { return l.Intents[i].completeOpenUploads(ctx, l.store) })
	l.retireIntents()
	return 0, err
}

// completeStaged settles the intents whose last object is missing, and leaves the ledger as it is for [ledger.recover]. It does not look
// at the others, which the store refuses once the SSE-C settings have changed.
func (l *ledger) completeStaged(ctx context.Context) error {
	return parallel(ctx, len(l.Intents), func(ctx context.Context, i int) error {
		in := &l.Intents[i]
		exists, err := l.store.Exists(ctx, in.Uploads[len(in.Uploads)-1].Name)
		if err == nil && !exists {
			_, err = in.settle(ctx, l.store)
		}
		return err
	})
}

// observe notes a record's timestamp, and reports whether the record is done. A truncated log keeps its topic id and reuses
// offsets. The worker notices that by the anchor or the leader epoch. Where neither shows it, the new records give themselves away if
// they are newer than all records before.
func (l *ledger) observe(offset int64, at time.Time) (done bool, err error) {
	done = l.Done.contains(offset)
	if done && at.UnixMilli() > l.MaxTime {
		return false, fmt.Errorf("offset %d was handled before, but now holds a newer record, as after an unclean leader election or a "+
			"restore; to write all records from the committed offset, delete the object %s or use another topics.dir", offset, l.name)
	}
	l.MaxTime = max(l.MaxTime, at.UnixMilli())
	return done, nil
}

// record stores the intents of a flush. read is the range that the task has worked through, including that flush, and
// committed is an offset that the worker has committed.
func (l *ledger) record(ctx context.Context, intents []intent, read span, committed int64) error {
	l.Version, l.Intents = ledgerVersion, intents
	l.Read.merge(read)
	l.Done.merge(l.Read.below(committed)...)
	return l.save(ctx)
}

func (l *ledger) save(ctx context.Context) error {
	data, err := json.Marshal(l)
	if err != nil {
		return err
	}
	if l.etag, err = l.store.Replace(ctx, l.name, l.etag, data); errors.Is(err, bucket.ErrConflict) {
		return fmt.Errorf("another task may have written this partition; this one restarts and skips what is written: %w", err)
	}
	return err
}

// publish makes the objects of the recorded intents visible.
func (l *ledger) publish(ctx context.Context) error {
	lost, err := l.settle(ctx)
	if lost > 0 {
		return fmt.Errorf("%d uploads in %s were aborted, or their names were taken; the task restarts and writes them again", lost, l.name)
	}
	return err
}

// settle completes the intents, and drops and counts those that can never be completed.
func (l *ledger) settle(ctx context.Context) (lost int, err error) {
	written := make([]bool, len(l.Intents))
	err = parallel(ctx, len(written), func(ctx context.Context, i int) (err error) {
		written[i], err = l.Intents[i].settle(ctx, l.store)
		return err
	})
	if err != nil {
		return 0, err
	}
	for i := range l.Intents {
		if !written[i] {
			l.Intents[i] = intent{}
			lost++
		}
	}
	l.retireIntents()
	return lost, nil
}

func (l *ledger) retireIntents() {
	var spans []span
	for _, in := range l.Intents {
		spans = append(spans, in.Offsets.spans...)
	}
	l.Done.merge(spans...)
	l.Intents = nil
}

// settle reports whether the records are written. The result is final, also if another task is settling the same intent.
func (in *intent) settle(ctx context.Context, s store) (written bool, err error) {
	for _, u := range in.Uploads {
		visible, err := in.complete(ctx, s, u)
		if err != nil {
			return false, err
		}
		if !visible {
			if err := in.abort(ctx, s); err != nil {
				return false, err
			}
			return in.isVisible(ctx, s, in.Uploads[len(in.Uploads)-1])
		}
	}
	return true, nil
}

// completeOpenUploads is like settle for records that are not redelivered, so it does not matter who wrote an object. The SSE-C
// settings may have changed since. The store then rejects Stat, and MinIO also Complete, just as for expired credentials.
func (in *intent) completeOpenUploads(ctx context.Context, s store) error {
	for _, u := range in.Uploads {
		exists, err := s.Exists(ctx, u.Name)
		if err == nil && !exists {
			err = s.Complete(ctx, u)
		}
		if err != nil && !errors.Is(err, bucket.ErrConflict) { // after a conflict, the object was moved or the upload has expired
			return err
		}
	}
	return nil
}

// complete completes an upload unless that has happened already, and reports whether its object is visible.
func (in *intent) complete(ctx context.Context, s store, u bucket.Upload) (bool, error) {
	if token, exists, err := s.Stat(ctx, u.Name); exists || err != nil { // some stores ignore the condition of Complete
		return token == in.Token, err
	}
	err := s.Complete(ctx, u)
	if errors.Is(err, bucket.ErrConflict) {
		return in.isVisible(ctx, s, u)
	}
	return err == nil, err
}

func (in *intent) isVisible(ctx context.Context, s store, u bucket.Upload) (bool, error) {
	token, exists, err := s.Stat(ctx, u.Name)
	return exists && token == in.Token, err
}

func (in *intent) abort(ctx context.Context, s store) error {
	for _, u := range in.Uploads {
		if err := s.Abort(ctx, u); err != nil {
			return err
		}
	}
	return nil
}
