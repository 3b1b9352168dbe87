package tiered

import (
	"bytes"
	"context"
	"fmt"

	"github.com/weirstream/weir/broker/internal/clocks"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/broker/internal/tiered/format"
	"github.com/weirstream/weir/broker/internal/tiered/remotelog"
)

// A stray is a manifest with committed records that the log no longer has. As with the -stray files of a local log, no
// consumer reads them, and the status reports them. Their objects stay until they expire, or an operator deletes the stray.

// isUnique compares the last batch of another manifest with the log. If that matches, so do the earlier ones.
func (t *task) isUnique(ctx context.Context, remote, other *remotelog.Log) (bool, error) {
	last, log := other.End-1, t.p.Log()
	switch {
	case other.Seq > remote.Seq && other.Start < remote.Start && remote.Empty(): // the head was made without seeing this store
		return true, nil
	case last < log.StartOffset() || last < remote.End && other.Seq <= remote.Seq: // the log has it, has deleted it, or is about to adopt it
		return false, nil
	case last >= log.EndOffset():
		return true, nil
	}
	stored, err := headerAt(ctx, other, last)
	switch {
	case remotelog.IsMissing(err):
		return false, nil // a sweep has deleted its objects, and it arrived late
	case remotelog.IsUnreadable(err):
		return true, nil
	case err != nil:
		return false, err
	}
	r, err := log.Read(last, other.End, 1, true)
	return err == nil && !bytes.Equal(stored, header(r)), err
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
// One that the log has adopted keeps only itself, for as long as its last segment is live.
func (t *task) keepStray(ctx context.Context, name string, live map[string]bool) (report string, _ error) {
	stray, err := logOf(ctx, t.p.RemoteLog(), name)
	if remotelog.IsMissing(err) {
		return "", nil
	} else if err != nil {
		return "", describeForeign(err)
	}
	m, err := stray.LoadManifest(ctx)
	if err != nil {
		return "", describeForeign(err)
	}
	if n, _ := format.ParseName(name); m.Adopted {
		live[n.ID] = len(m.Segments) > 0 && live[m.Segments[len(m.Segments)-1].ID]
		return "", nil
	}
	if over, err := t.strayIsOver(ctx, stray); over || err != nil {
		return "", err
	}
	return fmt.Sprintf("the store has committed records up to offset %d that the log has lost, as after a restore; print them with weir cluster "+
		"store read %s; they are kept until they expire, or you delete %s/%s/%s", stray.End-1, t.p.Topic(), t.m.o.Store, stray.Dir, name), addLive(ctx, stray, live)
}

// strayIsOver reports whether a stray may be deleted. Like a segment, it stays for the delay after it has expired. That time is in an
// object beside it, which goes if the stray turns out not to have expired.
func (t *task) strayIsOver(ctx context.Context, stray *remotelog.Log) (bool, error) {
	clock, limit := t.m.o.Env.Clock, t.p.RemoteConfig().RetentionMs
	if !t.p.Tiered() || !clocks.Trusted(clock) {
		return !t.p.Tiered(), nil
	}
	expired := limit >= 0 && clocks.Timestamp(clock)-stray.All.Time > limit
	if !t.keeps() {
		return expired, nil
	}
	var expiry format.Expiry
	name := format.ExpiryName(stray.Manifest)
	if err := t.m.getDecoded(ctx, stray.Dir, name, &expiry); err != nil && !isLostObject(err) {
		return false, err
	}
	switch d := t.m.confirmDelay(ctx); {
	case !expired && expiry.Time != 0:
		return false, t.m.deleteObjects(ctx, stray.Dir, []string{name})
	case expired && d.needsStamp(expiry.Time):
		return false, t.m.putEncoded(ctx, stray.Dir, name, format.Expiry{Time: d.now})
	default:
		return expired && d.isOver(expiry.Time), nil
	}
}
