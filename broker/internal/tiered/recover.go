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

// After a restore of the data directories, or a recovery from one broker, the metadata may be older than the store. The manifest of
// its head is then gone, and local retention may have passed its end. The cluster continues from the logs that it has, like a local
// topic. It takes the older records from the newest manifest, and keeps the later ones as a stray.

// recoverHead compares the head with the store before a task changes anything, and whenever the head is visibly wrong.
func (t *task) recoverHead(ctx context.Context) error {
	remote := t.p.RemoteLog()
	if t.surveyed && t.p.Log().StartOffset() <= remote.End && !t.lacksManifest() {
		return nil
	}
	newer, err := t.newerManifest(ctx, remote)
	if err == nil && newer != nil {
		err = t.recoverFrom(ctx, remote, newer)
	}
	if err != nil {
		return err
	}
	t.surveyed, remote = true, t.p.RemoteLog()
	if local := t.p.Log().StartOffset(); remote.Empty() && local > remote.End { // the topic has just become tiered
		return t.commit(ctx, remote, remote.WithStart(local))
	}
	return nil // if local segments were lost before their upload, reads of their offsets fail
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
func (t *task) newerManifest(ctx context.Context, remote *remotelog.Log) (newer *remotelog.Log, _ error) {
	seq, newest := remote.Seq, ""
	err := t.m.walk(ctx, remote.Dir, func(name string) {
		if n, ok := format.ParseName(name); ok && n.Kind == format.ManifestKind && n.Number > seq {
			seq, newest = n.Number, name
		}
	})
	if err == nil && newest != "" {
		newer, err = logOf(ctx, remote, newest)
	}
	if remotelog.IsUnreadable(err) {
		err = nil // it has just been deleted, or is of no use
	}
	return newer, err
}

// logOf returns the log that another manifest of a partition describes.
func logOf(ctx context.Context, remote *remotelog.Log, manifest string) (*remotelog.Log, error) {
	other := *remote
	other.Manifest = manifest
	m, err := other.LoadManifest(ctx)
	if err != nil {
		return nil, err
	}
	other.RemoteLog, other.Manifest = m.Head, manifest
	return &other, nil
}

// recoverFrom handles a manifest that is newer than the head. Usually its commit has just failed, and the sweep will delete it.
func (t *task) recoverFrom(ctx context.Context, remote, newer *remotelog.Log) error {
	limited, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	if err := t.m.o.Cluster.Sync(limited); err != nil {
		return err
	} else if !t.p.Leads(t.epoch) || t.p.RemoteLog().Seq != remote.Seq { // the manifest is a successor's, or was just committed
		return errChanged
	}
	if err := t.keepIfUnique(ctx, newer); err != nil {
		return err
	}
	local := t.p.Log().StartOffset()
	if err := remote.CheckManifest(ctx); !remotelog.IsUnreadable(err) && (err != nil || local <= remote.End) {
		return err
	}
	// Up to the head's end the two agree. From the local start on, the log may have other records by now.
	end := max(local, remote.End)
	d := &draft{old: remote, head: metadata.RemoteLog{Seq: newer.Seq, Start: min(newer.Start, end), End: min(newer.End, end), Epochs: newer.Epochs}}
	_, err := eachSegment(ctx, newer, func(s format.Entry) {
		if s.End = min(s.End, end); s.Base < s.End {
			d.segments = append(d.segments, s)
		}
	})
	if err != nil {
		return err
	}
	d.head.AddEpochs(nil)
	d.head = d.head.WithStart(max(remote.Start, d.head.Start))
	t.hasOrphans.Store(true)
	t.logger.Warn("the store has a newer manifest than the metadata, adopting it", slog.String("manifest", newer.Manifest))
	return t.publish(ctx, d)
}
