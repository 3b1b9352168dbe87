// Package raftstore keeps what raft stores on disk, in the directory __cluster_metadata-0: the log, the term and vote, and
// the snapshots. The log is a commitlog of its own; offset is index minus one, and the epoch of a batch is the term.
package raftstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// DirName is the directory of the metadata log, inside the data directory.
const DirName = metadata.ClusterMetadata + "-0"

// moveAside is the fix for a metadata log that a broker in a cluster cannot use.
const moveAside = "move this directory aside, and start with --join and the address of another broker: the node copies the metadata from the others"

// ErrForeign is returned when the metadata log is not one of ours, such as that
// of a Kafka controller. Nothing in it was touched.
var ErrForeign = errors.New("the folder holds a metadata log that is not Weir's")

// logID is the topic id that marks a metadata log as ours.
func logID() metadata.ID {
	return metadata.ID([]byte("weir metadata/00"))
}

// Stores is everything raft keeps on disk.
type Stores struct {
	id        raft.ServerID
	log       *logStore
	stable    *stable
	snapshots *snapshots
	fresh     bool // nothing was ever stored
}

// Raft returns the stores as raft takes them.
func (s *Stores) Raft() (raft.LogStore, raft.StableStore, raft.SnapshotStore) {
	return s.log, s.stable, s.snapshots
}

// Fresh reports whether nothing was stored when the stores were opened.
func (s *Stores) Fresh() bool { return s.fresh }

// Close closes the log, after raft has shut down.
func (s *Stores) Close() error { return s.log.log.Close() }

// Open opens the metadata log of a directory or begins one. Failures that
// come later and end the node are sent to failed.
func Open(dir *commitlog.Dir, node int32, logger *slog.Logger, failed chan<- error) (s *Stores, err error) {
	folder, fsys := filepath.Join(dir.Path(), DirName), dir.FS()
	if _, err := checkOurs(fsys, folder); err != nil {
		return nil, err
	}
	log, err := dir.Open(metadata.ClusterMetadata, 0, logID(), logConfig(), stateless{})
	if err != nil {
		return nil, fmt.Errorf("open metadata log: %w", err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, log.Close())
		}
	}()
	s = &Stores{id: raft.ServerID(strconv.Itoa(int(node))), snapshots: &snapshots{fs: fsys, dir: folder, logger: logger}}
	var found bool
	if s.stable, found, err = openStable(fsys, filepath.Join(folder, "quorum-state"), failed); err != nil {
		return nil, err
	}
	if s.log, err = openLogStore(log, s.stable.whole, s.snapshots, failed); err != nil {
		return nil, err
	}
	if err := s.checkWhole(found); err != nil {
		return nil, fmt.Errorf("%s: %w", folder, err)
	}
	return s, s.checkConfirmed()
}

// checkWhole finds what is missing, and whether there is anything at all. The
// term is durable before the first entry, and a snapshot before the entries it
// replaces are dropped, so no crash leaves either gap.
func (s *Stores) checkWhole(found bool) error {
	first, err := s.log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.log.LastIndex()
	if err != nil {
		return err
	}
	taken, err := s.snapshots.List()
	if err != nil {
		return err
	}
	covered, term := uint64(0), s.log.lastTerm()
	if len(taken) > 0 {
		covered, term = taken[0].Index, max(term, taken[0].Term)
	}
	switch {
	case !found && (last > 0 || covered > 0):
		return fmt.Errorf("%w: it is missing beside a log that has entries", ErrQuorumState)
	case s.stable.state.Term < term:
		return fmt.Errorf("%w: its term %d is behind term %d of the log", ErrQuorumState, s.stable.state.Term, term)
	case last > 0 && first > covered+1:
		return fmt.Errorf("%w: the log begins at index %d, the newest readable snapshot ends at %d", ErrGap, first, covered)
	}
	// A crash before the first entry leaves a term at most; there was no vote to keep.
	s.fresh = last == 0 && covered == 0
	if s.fresh && found {
		was := s.stable.state
		s.stable.state = quorumState{Format: quorumFormat, Member: was.Member, Newcomer: was.Newcomer, JoinedAt: was.JoinedAt}
	}
	return nil
}

// checkConfirmed refuses the log of a voter that has lost entries which the other voters may count on.
func (s *Stores) checkConfirmed() error {
	if !s.log.log.Short() {
		return nil
	}
	taken, err := s.snapshots.List()
	if err != nil || !s.amongOthers(taken) {
		return err
	}
	return &commitlog.FileError{
		Path: s.snapshots.dir, Err: commitlog.ErrCorrupt,
		Reason: fmt.Sprintf("the metadata log lacks entries after %d that the other voters may count on", s.log.log.EndOffset()),
		Fix:    moveAside,
	}
}

// amongOthers tells whether this node is one of several voters, by the newest configuration that it knows.
func (s *Stores) amongOthers(taken []*raft.SnapshotMeta) bool {
	var all raft.Configuration
	if len(taken) > 0 {
		all = taken[0].Configuration
	}
	for _, e := range s.log.entries {
		if e.Type == raft.LogConfiguration {
			all = raft.DecodeConfiguration(e.Data)
		}
	}
	self, others := false, false
	for _, server := range all.Servers {
		if server.Suffrage == raft.Voter {
			self, others = self || server.ID == s.id, others || server.ID != s.id
		}
	}
	return self && others
}

// Empty tells whether a directory has no metadata, so that its node has no cluster yet.
func Empty(fsys env.FS, dir string) (bool, error) {
	entries, err := fsys.ReadDir(filepath.Join(dir, DirName))
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("read the metadata log: %w", err)
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), snapshotSuffix) {
			return false, nil
		}
		if !strings.HasSuffix(e.Name(), ".log") {
			continue
		}
		info, err := fsys.Stat(filepath.Join(dir, DirName, e.Name()))
		if err != nil || info.Size() > 0 {
			return false, err
		}
	}
	return true, nil
}

// CheckOurs refuses a data directory that Kafka wrote, before anything in it is touched: Kafka may keep its
// metadata log elsewhere. Its error wraps ErrForeign, or is a *commitlog.FileError.
func CheckOurs(fsys env.FS, dir string) error {
	ours, err := checkOurs(fsys, filepath.Join(dir, DirName))
	if err != nil || ours {
		return err
	}
	return commitlog.CheckKafka(fsys, dir)
}

// checkOurs refuses a folder with a metadata log that Weir did not write. The
// topic id or the quorum-state shows whose it is; a crash at the very beginning
// may leave neither, but then there is no entry either.
func checkOurs(fsys env.FS, folder string) (ours bool, err error) {
	entries, err := fsys.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read %s: %w", folder, err)
	}
	other := "" // a file that says it is not Weir's
	for _, e := range entries {
		name := e.Name()
		if strings.HasSuffix(name, ".checkpoint") {
			return false, foreign(folder, name+" is a snapshot of Kafka")
		}
		if name != "partition.metadata" && name != "quorum-state" {
			continue
		}
		data, err := env.ReadFile(fsys, filepath.Join(folder, name))
		if err != nil {
			return false, fmt.Errorf("read %s: %w", filepath.Join(folder, name), err)
		}
		known, mine := owner(name, data)
		if known && !mine {
			other = name
		}
		ours = ours || mine
	}
	if other != "" {
		return false, notOurs(folder, other, ours)
	}
	return ours, checkEmpty(fsys, folder, entries, ours)
}

func foreign(folder, why string) error {
	return fmt.Errorf("%s: %w (%s); name another log.dirs", folder, ErrForeign, why)
}

// notOurs explains a file that says that it is not Weir's. If another one says that the log is, the first is damaged.
func notOurs(folder, file string, ours bool) error {
	if !ours {
		return foreign(folder, file+" is another program's")
	}
	return &commitlog.FileError{
		Path: folder, Err: commitlog.ErrCorrupt, Reason: file + " is damaged",
		Fix: "restore the data directory from a backup; or, in a cluster, " + moveAside,
	}
}

// owner says whether a file tells who wrote the log, and whether it was Weir.
func owner(name string, data []byte) (known, ours bool) {
	if name == "quorum-state" {
		var q struct {
			Format string `json:"format"`
		}
		err := json.Unmarshal(data, &q)
		return err == nil, q.Format == quorumFormat
	}
	var id metadata.ID
	for line := range strings.Lines(string(data)) {
		if text, ok := strings.CutPrefix(strings.TrimSpace(line), "topic_id: "); ok {
			err := id.UnmarshalText([]byte(text))
			return err == nil, err == nil && id == logID()
		}
	}
	return false, false
}

// checkEmpty refuses a log without our topic id that has data: a crash between
// making the folder and naming it leaves none.
func checkEmpty(fsys env.FS, folder string, entries []fs.DirEntry, ours bool) error {
	for _, e := range entries {
		if ours || !strings.HasSuffix(e.Name(), ".log") {
			continue
		}
		info, err := fsys.Stat(filepath.Join(folder, e.Name()))
		if err != nil {
			return fmt.Errorf("read %s: %w", folder, err)
		}
		if info.Size() > 0 {
			return fmt.Errorf("%s: %w (nothing tells who wrote it); name another log.dirs", folder, ErrForeign)
		}
	}
	return nil
}

// logConfig keeps everything until a snapshot drops it, and answers only after
// fsync.
func logConfig() commitlog.Config {
	return commitlog.Config{
		SegmentBytes: 16 << 20, SegmentMs: math.MaxInt64, IndexIntervalBytes: 4096, SegmentIndexBytes: 1 << 20,
		RetentionMs: -1, RetentionBytes: -1, Delete: true, Durability: commitlog.Fsync,
	}
}

// stateless keeps no state beside the metadata log.
type stateless struct{}

func (stateless) Reset()              {}
func (stateless) Load([]byte) error   { return nil }
func (stateless) Replay(record.Batch) {}
func (stateless) Snapshot() []byte    { return nil }
