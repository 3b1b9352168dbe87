package commitlog

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/broker/internal/commitlog/checkpoint"
	"github.com/weirstream/weir/broker/internal/commitlog/claim"
	"github.com/weirstream/weir/broker/internal/commitlog/compaction"
	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/scrub"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/commitlog/space"
	"github.com/weirstream/weir/broker/internal/commitlog/stray"
	"github.com/weirstream/weir/broker/internal/commitlog/trash"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// DirOptions say whose directory it is and how it is kept.
type DirOptions struct {
	// ClusterID and NodeID must be those that the directory was made for. With an empty ClusterID
	// the directory's own is taken, and one is drawn for a new directory.
	ClusterID string
	NodeID    int32
	Logger    *slog.Logger
	// MaxOpenFiles bounds the files held open, but for those in use; 2,048.
	MaxOpenFiles int
	// ReadAheadBytes bounds the memory for what lies ahead of readers of small ranges, in windows of
	// 64 KiB, each made when it is first needed and kept; 64 MiB.
	ReadAheadBytes int64
	// RetentionCheck, CheckpointEvery and WatermarkEvery are how often Run looks for segments to
	// delete (5 min), writes recovery points (60 s) and high watermarks (5 s).
	RetentionCheck, CheckpointEvery, WatermarkEvery time.Duration
	Cleaner                                         CleanerOptions
	Faults                                          Faults
}

// CleanerOptions say what compaction may take of the machine.
type CleanerOptions struct {
	Disabled       bool
	Every          time.Duration // how often Run looks for logs to compact; 15 s
	MapBytes       int64         // for the offsets of keys; 128 MiB
	MapLoad        float64       // how full they may become; 0.9
	BytesPerSecond float64       // read, on average; no limit when not positive
}

// Dir is one log directory. All methods are safe for concurrent use.
type Dir struct {
	env     env.Env
	disk    *space.Disk // the file system of env
	path    string
	options DirOptions
	logger  *slog.Logger
	faults  Faults
	claim   *claim.Claim
	clean   atomic.Bool // the logs that are not open are as a clean stop has left them
	epoch   int64       // for the marker of a clean stop
	files   *segment.Pool
	trash   *trash.Bin
	failed  atomic.Pointer[error]
	refused atomic.Pointer[error]
	told    atomic.Bool
	begun   atomic.Bool // the cluster knows what was lost before this life of the broker

	turn    env.Turn // of one round of syncing, or of a truncation
	queueMu sync.Mutex
	queue   []*Log
	spare   []*Log
	wake    chan struct{}

	points     sync.Mutex         // guards the checkpoints and orders their writing
	gone       map[layout.TP]bool // deleted since they were last written
	recovery   *checkpoint.File
	starts     *checkpoint.File
	watermarks *checkpoint.File
	cleaned    *checkpoint.File

	coders    record.Coders
	cleaner   atomic.Pointer[CleanerOptions]
	recleaned chan struct{} // receives when they change
	cleaning  compaction.Figures
	scrubber  scrub.Scrubber

	opening  chan struct{} // has room for the logs that are read at a time
	settling settling

	mu     sync.Mutex
	closed bool
	logs   map[layout.TP]*Log // nil while one is being opened
}

// Identify returns whose directory it is, and false where that is not known yet.
func Identify(fsys env.FS, path string) (claim.Owner, bool, error) { return claim.Identify(fsys, path) }

// CheckKafka refuses a directory of Kafka with a *FileError. The caller knows that it has no metadata of ours.
func CheckKafka(fsys env.FS, path string) error { return claim.CheckKafka(fsys, path) }

// OpenDir takes a directory into use: it locks it, makes meta.properties in a new one, and reads
// the checkpoints. A *FileError tells of a directory that is locked, of another cluster or node,
// or unreadable; then nothing was changed. A recovery checkpoint that makes no sense only means
// that recovery reads the logs from their start.
func OpenDir(e env.Env, path string, o DirOptions) (*Dir, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o = o.withDefaults()
	disk := space.New(e.FS, path, o.Logger)
	e.FS = disk
	c, err := claim.Take(e, path, claim.Owner{Cluster: o.ClusterID, Node: o.NodeID}, o.Logger)
	if err != nil {
		return nil, err
	}
	disk.Begin(c.Volume)
	d := &Dir{
		env: e, disk: disk, path: path, options: o, logger: o.Logger, faults: o.Faults, claim: c, epoch: c.Epoch,
		recovery: c.Recovery, starts: c.Starts, watermarks: c.Watermarks, cleaned: c.Cleaned,
		turn: env.NewTurn(), settling: settling{turn: env.NewTurn()}, wake: make(chan struct{}, 1), recleaned: make(chan struct{}, 1), opening: make(chan struct{}, openedAtOnce), logs: map[layout.TP]*Log{}, gone: map[layout.TP]bool{},
	}
	d.clean.Store(c.Clean)
	d.SetCleaner(o.Cleaner)
	d.scrubber.Env, d.scrubber.Logger = e, o.Logger
	d.trash = trash.New(e, o.Logger)
	d.files = segment.NewPool(e.FS, o.MaxOpenFiles, o.ReadAheadBytes)
	if err := d.trash.Find(path); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return d, nil
}

func (o DirOptions) withDefaults() DirOptions {
	fill(&o.MaxOpenFiles, 2048)
	fill(&o.ReadAheadBytes, 64<<20)
	for field, value := range map[*time.Duration]time.Duration{
		&o.RetentionCheck: 5 * time.Minute, &o.CheckpointEvery: time.Minute, &o.WatermarkEvery: 5 * time.Second,
	} {
		if *field <= 0 {
			*field = value
		}
	}
	return o
}

func (d *Dir) newID() [16]byte { return claim.NewID(d.env.Rand) }

// random returns a number in [0, limit].
func (d *Dir) random(limit int64) int64 {
	if limit <= 0 {
		return 0
	}
	id := d.newID()
	return int64(binary.BigEndian.Uint64(id[8:]) % uint64(limit+1))
}

func (d *Dir) now() int64 { return d.env.Clock.Now().UnixMilli() }

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

// Confirm makes the meta.properties that a directory with logs has lost. The caller knows by now that the
// logs are those of ClusterID.
func (d *Dir) Confirm() error { return d.claim.Confirm() }

// ClusterID is the id of the cluster that the directory belongs to.
func (d *Dir) ClusterID() string { return d.claim.Meta.Cluster }

// ID is the directory's own id (KIP-858).
func (d *Dir) ID() string { return d.claim.Meta.Directory }

// StoppedCleanly tells whether the last process that used the directory stopped in order.
func (d *Dir) StoppedCleanly() bool { return d.claim.Clean }

// CleanEpoch is the broker epoch in the marker of the last clean stop, -1 without one.
func (d *Dir) CleanEpoch() int64 { return d.claim.Epoch }

// RefuseWrites makes Room return an error from now on. Everything else goes on.
func (d *Dir) RefuseWrites(why error) { d.refused.Store(&why) }

// WritesRefused returns that error, or nil.
func (d *Dir) WritesRefused() error {
	if why := d.refused.Load(); why != nil {
		return *why
	}
	return nil
}

// Path is the directory's name.
func (d *Dir) Path() string { return d.path }

// FS is the file system that the directory is on, for whoever keeps more in it: what is written through it
// finds room on a full disk as long as there is a reserve.
func (d *Dir) FS() env.FS { return d.disk }

// Full tells whether the disk is full, so that producers are refused.
func (d *Dir) Full() bool { return d.disk.Full() }

// Space returns the size of the disk and what is free of it, in bytes, if the machine tells.
func (d *Dir) Space() (total, free int64, err error) { return d.claim.Volume.Space() }

// Found is a partition's directory on disk.
type Found struct {
	Topic     string
	Partition int32
	TopicID   [16]byte
	HasID     bool // false when the directory does not tell its topic's id
	Blank     bool // it has neither an id nor records: a power cut came before its first sync
	Diverged  bool // see layout.DivergedFile
}

// Logs lists the partitions on disk, open or not, by the names of their directories.
func (d *Dir) Logs() ([]Found, error) {
	entries, err := d.env.FS.ReadDir(d.path)
	if err != nil {
		return nil, fmt.Errorf("list log directory: %w", err)
	}
	var out []Found
	for _, e := range entries {
		t, ok := layout.ParseTP(e.Name())
		if !ok || !e.IsDir() {
			continue
		}
		path := filepath.Join(d.path, e.Name())
		id, known, err := claim.TopicID(d.env.FS, path)
		if err != nil && !errors.Is(err, ErrCorrupt) {
			return nil, err
		}
		_, unmarked := d.env.FS.Stat(filepath.Join(path, layout.DivergedFile))
		out = append(out, Found{
			Topic: t.Topic, Partition: t.Partition, TopicID: id, HasID: known && err == nil,
			Blank: !known && err == nil && claim.HoldsNothing(d.env.FS, path), Diverged: unmarked == nil,
		})
	}
	return out, nil
}

// Open returns the log of a partition: an empty one if it has no directory, else what is on disk,
// recovered if the last process did not stop cleanly. r, which may be nil, is brought up to the
// log's end. A directory of another topic id is refused, untouched, with a *FileError that wraps
// ErrForeign. Several logs may be opened at once; none twice.
func (d *Dir) Open(topic string, partition int32, topicID [16]byte, c Config, r Replayer) (*Log, error) {
	t := layout.TP{Topic: topic, Partition: partition}
	if err := d.reserve(t); err != nil {
		return nil, err
	}
	l := &Log{dir: d, tp: t, id: topicID, path: filepath.Join(d.path, t.String()), replayer: r, held: d.files.Held()}
	l.txns.FS, l.txns.Logger = d.env.FS, d.logger
	l.scrub.Scrubber, l.scrub.Segments, l.scrub.State = &d.scrubber, &l.segs, l.scrubState
	l.heldFrom.Store(math.MaxInt64)
	l.noted.Store(-1)
	l.config.Store(c.withDefaults())
	l.segs.Store(new([]*segment.Segment))
	d.opening <- struct{}{}
	err := d.open(l)
	<-d.opening
	if err == nil && l.unsure {
		err = d.settle(l)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil && d.closed {
		err = ErrClosed
	}
	if err != nil {
		d.clean.Store(false) // the next opening must not trust what this one began
		l.release()          // nobody else has it
		delete(d.logs, t)
		return nil, fmt.Errorf("open log %s: %w", t, err)
	}
	d.logs[t] = l
	return l, nil
}

func (d *Dir) reserve(t layout.TP) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.Err(); err != nil {
		return err
	}
	if d.closed {
		return ErrClosed
	}
	if _, taken := d.logs[t]; taken {
		return fmt.Errorf("open log %s: %w", t, ErrLocked)
	}
	d.logs[t] = nil
	return nil
}

func (d *Dir) open(l *Log) error {
	if err := d.trash.Clear(l.path); err != nil {
		return err
	}
	entries, err := d.env.FS.ReadDir(l.path)
	if errors.Is(err, fs.ErrNotExist) {
		lost := d.missLog(l.tp)
		l.missing = lost > 0
		if err := d.forgetPoints(l.tp, lost); err != nil {
			return err
		}
		if err := d.env.FS.MkdirAll(l.path, 0o750); err != nil {
			return fmt.Errorf("create: %w", err)
		}
		l.newDir = true
		return l.recover(nil)
	}
	if err != nil {
		return fmt.Errorf("list: %w", err)
	}
	id, known, err := claim.TopicID(d.env.FS, l.path)
	if err != nil {
		return err
	}
	if known && id != l.id {
		return &FileError{
			Path: l.path, Err: ErrForeign,
			Reason: fmt.Sprintf("holds topic id %s, not %s", layout.FormatID(id), layout.FormatID(l.id)),
			Fix:    "move it away if its topic was deleted",
		}
	}
	if entries, err = l.settleSwaps(entries); err != nil {
		return err
	}
	l.newDir = !d.clean.Load()
	return l.recover(entries)
}

// Forget takes partitions out of the checkpoints, in one write, before Delete removes their directories. The checkpoints go by
// name, so after a crash in between, a topic that was created again would seem to have lost its directories.
func (d *Dir) Forget(all ...layout.TP) error {
	d.points.Lock()
	d.mu.Lock()
	for _, t := range all {
		d.gone[t] = true
		if l := d.logs[t]; l != nil {
			l.doomed = true
		}
	}
	d.mu.Unlock()
	d.points.Unlock()
	for _, t := range all {
		if err := d.forgetPoints(t, 0); err != nil { // the first that writes does so for all
			return err
		}
	}
	return nil
}

// Delete takes a partition's log out of use and off the disk: at once under another name, so that
// the partition can be created again, and for good after file.delete.delay.ms. Ranges stay
// readable. A partition that has no directory is no error.
func (d *Dir) Delete(topic string, partition int32) error {
	return d.remove(layout.TP{Topic: topic, Partition: partition}, layout.DeleteSuffix)
}

// DeleteMoved is Delete for a partition that has moved to other brokers. Those do not have what is in its -stray files, so a
// directory with any is renamed to end in -stray, and keeps them.
func (d *Dir) DeleteMoved(topic string, partition int32) error {
	t := layout.TP{Topic: topic, Partition: partition}
	found, err := stray.Found(d.env.FS, filepath.Join(d.path, t.String()))
	switch {
	case err != nil:
		return fmt.Errorf("delete log %s: %w", t, err)
	case found:
		return d.remove(t, layout.StraySuffix)
	}
	return d.remove(t, layout.DeleteSuffix)
}

// remove renames a partition's directory to end in a suffix, and has its log removed.
func (d *Dir) remove(t layout.TP, suffix string) error {
	d.mu.Lock()
	l, open := d.logs[t]
	if open && l == nil {
		d.mu.Unlock()
		return fmt.Errorf("delete log %s: %w", t, ErrLocked)
	}
	delete(d.logs, t)
	d.mu.Unlock()
	from, to := filepath.Join(d.path, t.String()), filepath.Join(d.path, t.AsideName(d.newID(), suffix))
	delay := int64(0)
	var err error
	if open {
		delay = l.config.Load().FileDeleteDelayMs
		err = l.moveAway(to)
	} else {
		err = ignoreMissing(d.env.FS.Rename(from, to))
	}
	if env.IsNoSpace(err) && suffix == layout.DeleteSuffix {
		to, delay, err = from, 0, nil // removed where it is, before a later topic gets the name
	}
	if err != nil {
		return d.refuse("delete log", err)
	}
	d.points.Lock()
	d.gone[t] = true
	d.points.Unlock()
	paths := []string{to}
	if suffix == layout.StraySuffix {
		d.logger.Warn("a partition has moved to other brokers, and the records that were saved aside stay", slog.String("dir", to))
		paths, err = stray.Others(d.env.FS, to)
	}
	d.trash.Add(delay, paths...)
	// Without a descriptor the next checkpoint syncs the directory.
	return cmp.Or(d.note("sync deletion", d.env.FS.SyncDir(d.path)), err)
}

// SetAside renames the directory of a partition that is not open and that the metadata does not
// know by its id: the name is free again, and the data stays for a person to look at. It returns
// the new path, once that is durable. A partition that has no directory is no error.
func (d *Dir) SetAside(topic string, partition int32) (string, error) {
	t := layout.TP{Topic: topic, Partition: partition}
	d.mu.Lock()
	_, open := d.logs[t]
	d.mu.Unlock()
	if open {
		return "", fmt.Errorf("set aside log %s: %w", t, ErrLocked)
	}
	to := filepath.Join(d.path, t.AsideName(d.newID(), layout.StraySuffix))
	err := ignoreMissing(d.env.FS.Rename(filepath.Join(d.path, t.String()), to))
	if err == nil {
		err = d.env.FS.SyncDir(d.path)
	}
	if err != nil {
		return "", d.refuse("set aside log", err)
	}
	d.points.Lock()
	d.gone[t] = true
	d.points.Unlock()
	return to, nil
}

// moveAway ends the log's use and renames its directory.
func (l *Log) moveAway(to string) error {
	l.closed.Store(true)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.release()
	if err := ignoreMissing(l.dir.env.FS.Rename(l.path, to)); err != nil {
		return fmt.Errorf("rename: %w", err)
	}
	l.path = to
	return nil
}

// openLogs returns the logs that are open now.
func (d *Dir) openLogs() []*Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	logs := make([]*Log, 0, len(d.logs))
	for _, l := range d.logs {
		if l != nil {
			logs = append(logs, l)
		}
	}
	slices.SortFunc(logs, func(a, b *Log) int {
		return cmp.Or(strings.Compare(a.tp.Topic, b.tp.Topic), cmp.Compare(a.tp.Partition, b.tp.Partition))
	})
	return logs
}
