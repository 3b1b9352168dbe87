package datadir

import (
	"crypto/md5" //nolint:gosec // no secret: see directoryID
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/internal/env"
)

// Owner is the cluster and node that a directory must belong to. If Cluster is empty, the directory's own cluster ID is
// used, and a new directory gets a random one.
type Owner struct {
	Cluster string
	Node    int32
}

// Claim is a locked directory, with the state that it had when it was acquired.
type Claim struct {
	Meta  layout.Meta
	Clean bool  // the previous process shut down cleanly
	Epoch int64 // the broker epoch at that shutdown, or -1 if unknown

	Volume env.Volume // the directory's file system, opened up front

	Recovery, Starts, Watermarks, Cleaned *Checkpoint

	env   env.Env
	path  string
	fresh bool // there is no meta.properties
	lock  io.Closer
}

// Acquire locks a directory, creates meta.properties in a new one, and removes the clean shutdown marker. If the directory
// is locked, unreadable, or belongs to another cluster or node, it returns a *layout.FileError and changes nothing.
// Corrupt recovery points and cleaner offsets are treated as missing.
func Acquire(e env.Env, path string, o Owner, logger *slog.Logger) (*Claim, error) {
	c := &Claim{env: e, path: path, Epoch: -1}
	if err := c.read(o, slog.New(slog.DiscardHandler)); err != nil {
		return nil, err // before anything is changed
	}
	if err := e.FS.MkdirAll(path, 0o750); err != nil {
		return nil, fmt.Errorf("create log directory: %w", err)
	}
	var err error
	c.lock, err = e.FS.Lock(filepath.Join(path, layout.LockFile))
	if errors.Is(err, env.ErrLocked) {
		return nil, &layout.FileError{
			Path: path, Reason: "is in use by another process", Err: layout.ErrLocked,
			Fix: "stop that process, or set log.dirs to another directory",
		}
	}
	if err != nil {
		return nil, fmt.Errorf("lock log directory: %w", err)
	}
	if c.Volume, err = e.FS.Volume(path); err != nil {
		return nil, errors.Join(err, c.lock.Close())
	}
	if err = c.handleFailedSync(logger); err == nil {
		err = c.read(o, logger) // again, because the previous lock holder may have changed the files
	}
	if err == nil {
		err = c.initialize()
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// Close releases the directory.
func (c *Claim) Close() error { return errors.Join(c.Volume.Close(), c.lock.Close()) }

// read loads the directory's state and verifies its owner.
func (c *Claim) read(o Owner, logger *slog.Logger) error {
	m, err := readMeta(c.env.FS, c.path)
	if c.fresh = errors.Is(err, fs.ErrNotExist); err != nil && !c.fresh {
		return err
	}
	if err := c.checkOwner(m, o); err != nil {
		return err
	}
	return c.readCheckpoints(logger)
}

// checkOwner compares meta.properties with the expected owner.
func (c *Claim) checkOwner(m layout.Meta, o Owner) error {
	if c.fresh {
		c.Meta = layout.Meta{Cluster: o.Cluster, Node: o.Node, Directory: layout.FormatID(NewID(c.env.Rand))}
		if o.Cluster == "" {
			c.Meta.Cluster = layout.FormatID(NewID(c.env.Rand))
		}
		return nil
	}
	foreign := func(key, has, want string) error {
		return &layout.FileError{
			Path: filepath.Join(c.path, layout.MetaFile), Err: layout.ErrForeign,
			Reason: fmt.Sprintf("%s is %s, not %s", key, has, want),
			Fix:    "set log.dirs to this node's directory, or set " + key + " to its previous value",
		}
	}
	if o.Cluster != "" && o.Cluster != m.Cluster {
		return foreign("cluster.id", m.Cluster, o.Cluster)
	}
	if o.Node != m.Node {
		return foreign("node.id", fmt.Sprint(m.Node), fmt.Sprint(o.Node))
	}
	c.Meta = m
	if m.Directory == "" {
		c.Meta.Directory = directoryID(m)
	}
	return nil
}

// directoryID derives a stable ID for a directory that was created before directories had IDs.
func directoryID(m layout.Meta) string {
	return layout.FormatID(md5.Sum([]byte(m.Cluster + "/" + fmt.Sprint(m.Node)))) //nolint:gosec // not used for security
}

// NewID returns a random ID that cannot be mistaken for a command-line flag.
func NewID(rand io.Reader) (id [16]byte) {
	_, _ = io.ReadFull(rand, id[:]) // never fails by its contract
	id[0] &= 0x7f
	return id
}

// readCheckpoints reads all checkpoints. Log start offsets and high watermarks must be valid, because deleted records
// reappear without them. The other checkpoints only save work.
func (c *Claim) readCheckpoints(logger *slog.Logger) error {
	for _, f := range []struct {
		into   **Checkpoint
		name   string
		effect string // the consequence if the file is corrupt; empty if that is fatal
	}{
		{&c.Recovery, layout.RecoveryFile, "all logs will be read"},
		{&c.Cleaned, layout.CleanerFile, "logs are compacted from their start"},
		{&c.Starts, layout.StartFile, ""},
		{&c.Watermarks, layout.WatermarkFile, ""},
	} {
		path := filepath.Join(c.path, f.name)
		file, err := ReadCheckpoint(c.env.FS, path)
		*f.into = file
		switch {
		case errors.Is(err, layout.ErrCorrupt) && f.effect == "":
			return &layout.FileError{
				Path: path, Reason: err.Error(), Err: layout.ErrCorrupt,
				Fix: "restore the file, or remove it: deleted records that are still on disk will then reappear",
			}
		case errors.Is(err, layout.ErrCorrupt):
			logger.Warn("checkpoint is unreadable", slog.String("effect", f.effect), slog.String("file", path), slog.Any("error", err))
		case err != nil:
			return err
		}
	}
	return nil
}

// initialize makes the first changes to the directory: it writes meta.properties if the directory is new, and removes the
// clean shutdown marker.
func (c *Claim) initialize() error {
	if used, err := c.hasLogs(); err != nil {
		return err
	} else if !used {
		if err := c.EnsureMeta(); err != nil {
			return err
		}
	}
	marker := filepath.Join(c.path, layout.CleanFile)
	data, err := env.ReadFile(c.env.FS, marker)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	c.Clean, c.Epoch = true, layout.ParseClean(data)
	if err := c.env.FS.Remove(marker); err != nil {
		return fmt.Errorf("remove clean shutdown marker: %w", err)
	}
	if err := c.env.FS.SyncDir(c.path); err != nil {
		return fmt.Errorf("sync log directory: %w", err)
	}
	return nil
}

// hasLogs reports whether the directory contains partitions.
func (c *Claim) hasLogs() (bool, error) {
	entries, err := c.env.FS.ReadDir(c.path)
	if err != nil {
		return false, fmt.Errorf("list log directory: %w", err)
	}
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		_, ok := layout.ParseTopicPartition(e.Name())
		return ok && e.IsDir()
	}), nil
}

// EnsureMeta creates meta.properties if it is missing. For a directory with logs, this is delayed until their cluster has
// accepted this node, because a wrong cluster ID in the file would make the next startup fail too.
func (c *Claim) EnsureMeta() error {
	if !c.fresh {
		return nil
	}
	if err := env.WriteFileAtomic(c.env.FS, filepath.Join(c.path, layout.MetaFile), c.Meta.Encode()); err != nil {
		return err
	}
	c.fresh = false
	return c.syncParents()
}

// syncParents makes the directory's own entry durable, and those above it, which may be new too.
func (c *Claim) syncParents() error {
	for dir := filepath.Clean(c.path); ; dir = filepath.Dir(dir) {
		parent := filepath.Dir(dir)
		if parent == dir {
			return nil
		}
		if err := c.env.FS.SyncDir(parent); err != nil && !errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("sync parent of log directory: %w", err)
		}
	}
}
