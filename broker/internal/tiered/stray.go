package tiered

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"

	"github.com/weirstream/weir/broker/internal/clocks"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/broker/internal/tiered/format"
	"github.com/weirstream/weir/broker/internal/tiered/remotelog"
)

// A stray is the copy of a manifest with committed records that the log no longer has. As with the -stray files of a local log, no
// client reads them, and the status reports them. Their objects stay until they expire, or an operator deletes the stray.

// keepIfUnique makes a manifest that is not the head's a stray, unless the log has its last batch, or has deleted it.
func (t *task) keepIfUnique(ctx context.Context, other *remotelog.Log) error {
	unique, err := t.isUnique(ctx, other)
	if err != nil || !unique {
		return err
	}
	m, err := other.LoadManifest(ctx)
	if err != nil {
		return err
	}
	name := format.StrayName(other.Manifest)
	t.logger.Error("the store has committed records that the log lacks, keeping their objects", slog.String("stray", name), slog.Int64("end", other.End))
	return t.m.putEncoded(ctx, other.Dir, name, m)
}

func (t *task) isUnique(ctx context.Context, other *remotelog.Log) (bool, error) {
	last, log := other.End-1, t.p.Log()
	if last < max(t.p.RemoteLog().End, log.StartOffset()) { // the log has it, or is about to adopt it
		return false, nil
	}
	stored, err := lastHeader(ctx, other)
	if remotelog.IsUnreadable(err) {
		return false, nil // a sweep has begun to delete it
	} else if err != nil || last >= log.EndOffset() {
		return true, err
	}
	r, err := log.Read(last, other.End, 1, true)
	if err != nil {
		return false, err
	}
	return !bytes.Equal(stored, header(r)), nil
}

// lastHeader returns the header of the last batch of a log.
func lastHeader(ctx context.Context, l *remotelog.Log) ([]byte, error) {
	for {
		r, _, err := l.Read(remotelog.Query{Query: segment.Query{From: l.End - 1, UpTo: l.End, MinOne: true}, LocalStart: l.End})
		if !remotelog.Await(ctx, err) {
			return header(r), err
		}
	}
}

// header returns the first header of a range, which has the batch's checksum, and releases the range. It returns nil for none.
func header(r segment.Range) []byte {
	defer r.Release()
	b := make([]byte, record.HeaderSize)
	if n, _ := r.ReadAt(b, 0); n < len(b) {
		return nil
	}
	return b
}

// keepStray adds the objects of a stray to the live ones, and returns what to report. It does neither for one that has expired.
func (t *task) keepStray(ctx context.Context, name string, live map[string]bool) (report string, _ error) {
	stray, err := logOf(ctx, t.p.RemoteLog(), name)
	if err != nil {
		return "", err
	}
	clock, limit := t.m.o.Env.Clock, t.p.RemoteConfig().RetentionMs
	if !t.p.Tiered() || limit >= 0 && clocks.Trusted(clock) && clocks.Timestamp(clock)-stray.All.Time > limit {
		return "", nil
	}
	return fmt.Sprintf("the store has committed records up to offset %d that the log has lost, as after a restore; they are kept until they "+
		"expire, or you delete %s/%s/%s", stray.End-1, t.m.o.Store, stray.Dir, name), addLive(ctx, stray, live)
}
