package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/controller/raftstore"
	"github.com/weirstream/weir/internal/env"
)

// snapshotNow takes a snapshot, as the controller does when one is due.
func (n *node) snapshotNow() {
	n.t.Helper()
	if err := n.running.Load().node.Snapshot().Error(); err != nil {
		n.t.Fatal(err)
	}
}

func TestSnapshotsReplaceTheLog(t *testing.T) {
	fs := env.NewMemFS()
	var indexes []int64
	for i := range 4 {
		n := start(t, nodeOptions{fs: fs, snapshot: 1 << 20})
		if got := n.Image().TopicCount(); got != 10*i {
			t.Fatalf("run %d starts with %d topics", i, got)
		}
		for j := range 10 {
			n.mustCreate(fmt.Sprintf("t%d-%d", i, j))
		}
		indexes = append(indexes, n.Image().Version())
		n.snapshotNow()
		n.close()
		// The log is kept from the older of the two snapshots, since either may be lost.
		want := uint64(1)
		if i > 0 {
			want = uint64(indexes[i-1]) + 1
		}
		if first, err := firstIndex(t, fs); err != nil || first != want {
			t.Fatalf("after snapshot %d the log begins at %d, want %d: %v", i, first, want, err)
		}
	}
	if files := imageFiles(t, fs); len(files) != 2 {
		t.Fatalf("snapshots %v", files)
	}
}

func TestSnapshotsAreTakenWhenTheyAreDue(t *testing.T) {
	fs := env.NewMemFS()
	n := start(t, nodeOptions{fs: fs, snapshot: 5})
	defer n.close()
	for i := 0; len(imageFiles(t, fs)) < 2; i++ {
		if i > 10_000 {
			t.Fatal("no snapshots")
		}
		n.mustCreate(fmt.Sprint("t", i))
	}
}

func TestDamagedSnapshotFallsBackToOlderOne(t *testing.T) {
	fs := env.NewMemFS()
	n := start(t, nodeOptions{fs: fs, snapshot: 1 << 20})
	for i := range 30 {
		n.mustCreate(fmt.Sprintf("t%03d", i))
		if i%10 == 9 {
			n.snapshotNow()
		}
	}
	n.close()
	files := imageFiles(t, fs)
	if len(files) != 2 {
		t.Fatalf("snapshots %v", files)
	}
	damage(t, fs, files[0])
	n = start(t, nodeOptions{fs: fs, snapshot: 1 << 20})
	if got := n.Image().TopicCount(); got != 30 {
		t.Fatalf("%d topics", got)
	}
	n.close()
	damage(t, fs, files[1])
	if _, err := firstIndex(t, fs); !errors.Is(err, raftstore.ErrGap) {
		t.Fatal(err)
	}
}

func TestQuorumStateMustMatchTheLog(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(fs env.FS, name string) error
	}{
		"missing":   {func(fs env.FS, name string) error { return fs.Remove(name) }},
		"truncated": {func(fs env.FS, name string) error { return env.WriteFile(fs, name, []byte(`{"for`)) }},
		"behind": {func(fs env.FS, name string) error {
			return env.WriteFile(fs, name, []byte(`{"format":"weir","term":1}`))
		}},
		"later version": {func(fs env.FS, name string) error { return env.WriteFile(fs, name, []byte(`{"format":"weir","v":2}`)) }},
	} {
		fs := env.NewMemFS()
		n := start(t, nodeOptions{fs: fs})
		n.mustCreate("a")
		n.close()
		if err := tc.change(fs, filepath.Join(root, raftstore.DirName, "quorum-state")); err != nil {
			t.Fatal(err)
		}
		if _, err := firstIndex(t, fs); !errors.Is(err, raftstore.ErrQuorumState) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestDamagedQuorumStateIsNotMistakenForKafka checks the advice: for Kafka's files, it would be to use another directory.
func TestDamagedQuorumStateIsNotMistakenForKafka(t *testing.T) {
	fs := env.NewMemFS()
	start(t, nodeOptions{fs: fs}).close()
	if err := env.WriteFile(fs, filepath.Join(root, raftstore.DirName, "quorum-state"), []byte(`{"format":"wair"}`)); err != nil {
		t.Fatal(err)
	}
	if _, err := firstIndex(t, fs); !errors.Is(err, commitlog.ErrCorrupt) || !strings.Contains(err.Error(), "--join") {
		t.Error(err)
	}
}

// firstIndex opens the stores of an unused directory, and returns the log's first index.
func firstIndex(t *testing.T, fs env.FS) (uint64, error) {
	t.Helper()
	e := env.Real()
	e.FS = fs
	dir, err := openDir(e)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := dir.Run(ctx); err != nil {
			t.Error(err)
		}
	}()
	s, err := raftstore.Open(dir, 1, slog.New(slog.DiscardHandler), make(chan error, 1))
	if err != nil {
		return 0, err
	}
	log, _, _ := s.Raft()
	return log.FirstIndex()
}

// imageFiles returns the paths of the snapshots, the newest first.
func imageFiles(t *testing.T, fs env.FS) (paths []string) {
	t.Helper()
	dir := filepath.Join(root, raftstore.DirName)
	entries, err := fs.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range slices.Backward(entries) {
		if filepath.Ext(e.Name()) == ".image" {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths
}

// damage changes one byte in the middle of a file.
func damage(t *testing.T, fs env.FS, path string) {
	t.Helper()
	data, err := env.ReadFile(fs, path)
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)/2] ^= 1
	if err := env.WriteFile(fs, path, data); err != nil {
		t.Fatal(err)
	}
}
