package tiered

import (
	"context"
	"errors"
	"log/slog"
	"path"

	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/tiered/format"
	"github.com/weirstream/weir/broker/internal/tiered/remotelog"
)

var errLostSegments = errors.New("the first local segments are missing; waiting for another replica to take over")

// reachLocalStart repairs a head that does not reach the local log. That is normal for a topic that has just become tiered. Otherwise
// the metadata was recovered from an old copy, and the store has a newer manifest, or local segments were lost before their upload.
func (t *task) reachLocalStart(ctx context.Context) error {
	log := t.p.Log()
	local, remote := log.StartOffset(), t.p.RemoteLog()
	switch {
	case local > remote.End && log.Replicated() && log.DeletedOffset() < local:
		return errLostSegments
	case local <= remote.End && !t.lacksManifest():
		return nil
	}
	newer, err := t.newerManifest(ctx, remote)
	switch {
	case err != nil:
		return err
	case newer != nil:
		return t.adopt(ctx, remote, newer, local)
	case remote.Empty():
		return t.commit(ctx, remote, remote.WithStart(local))
	}
	return nil // reads of the lost offsets fail
}

// lacksManifest reports whether the last run could not read the manifest of the current head.
func (t *task) lacksManifest() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	name := t.p.RemoteLog().Manifest
	e, ok := errors.AsType[*remotelog.UnreadableError](t.failure)
	return ok && name != "" && path.Base(e.Object) == name
}

// newerManifest returns the log of the newest manifest in the store if that is newer than the head, or else nil.
func (t *task) newerManifest(ctx context.Context, remote *remotelog.Log) (*remotelog.Log, error) {
	newest := *remote
	err := t.m.walk(ctx, remote.Dir, func(name string) {
		if n, ok := format.ParseName(name); ok && n.IsManifest && n.Number > newest.Seq {
			newest.Seq, newest.Manifest = n.Number, name
		}
	})
	if err != nil || newest.Seq == remote.Seq {
		return nil, err
	}
	m, err := newest.LoadManifest(ctx)
	if err != nil {
		return nil, err
	}
	newest.RemoteLog = m.Head
	return &newest, nil
}

// adopt makes the segments of a newer manifest the remote log. It ends them at the local start, because from there on the local log
// may have other records by now.
func (t *task) adopt(ctx context.Context, remote, newer *remotelog.Log, local int64) error {
	d := &draft{old: remote, head: metadata.RemoteLog{Seq: newer.Seq, Start: newer.Start, End: min(newer.End, local), Epochs: newer.Epochs}}
	_, err := eachSegment(ctx, newer, func(s format.Entry) {
		if s.End = min(s.End, local); s.Base < s.End {
			d.segments = append(d.segments, s)
		}
	})
	if err != nil {
		return err
	}
	d.head.AddEpochs(nil)
	d.head = d.head.WithStart(max(remote.Start, newer.Start))
	t.hasOrphans.Store(true)
	t.logger.Warn("the store has a newer manifest than the metadata, adopting it", slog.String("manifest", newer.Manifest))
	return t.publish(ctx, d)
}
