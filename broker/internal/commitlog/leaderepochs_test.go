package commitlog

import (
	"errors"
	"testing"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/internal/env"
)

func TestLeaderEpochsAreRebuiltFromLog(t *testing.T) {
	for name, corrupt := range map[string]func(fsys *env.MemFS) error{
		"missing": func(fsys *env.MemFS) error { return ignoreMissing(fsys.Remove(dataDir + "/a-0/" + layout.EpochFile)) },
		"garbage": func(fsys *env.MemFS) error {
			return env.WriteFile(fsys, dataDir+"/a-0/"+layout.EpochFile, []byte("0\n1\nx y\n"))
		},
		"descending": func(fsys *env.MemFS) error {
			return env.WriteFile(fsys, dataDir+"/a-0/"+layout.EpochFile, []byte("0\n2\n5 5\n4 9\n"))
		},
		"beyond the end": func(fsys *env.MemFS) error {
			return env.WriteFile(fsys, dataDir+"/a-0/"+layout.EpochFile, []byte("0\n4\n1 0\n3 3\n7 5\n9 700\n"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := env.NewMemFS()
			d := openDir(t, fsys, DirOptions{})
			l := openLog(t, d, "a", Config{}, nil)
			for _, epoch := range []int32{1, 1, 1, 3, 3, 7} {
				if _, _, err := l.Append(batchOf(0, 1, "x"), epoch); err != nil {
					t.Fatal(err)
				}
			}
			if err := d.close(); err != nil {
				t.Fatal(err)
			}
			if err := corrupt(fsys); err != nil {
				t.Fatal(err)
			}
			fsys, _ = fsys.Crash(env.KeepAll, 0)
			l = openLog(t, openDir(t, fsys, DirOptions{}), "a", Config{}, nil)
			for _, c := range []struct {
				query, epoch int32
				end          int64
			}{{1, 1, 3}, {2, 1, 3}, {3, 3, 5}, {6, 3, 5}, {7, 7, 6}, {8, -1, -1}, {0, 0, 0}, {-1, -1, -1}} {
				if epoch, end := l.EpochEnd(c.query); epoch != c.epoch || end != c.end {
					t.Errorf("epoch %d: %d ends at %d, want %d at %d", c.query, epoch, end, c.epoch, c.end)
				}
			}
		})
	}
}

// The next leader continues with records of an earlier epoch. If they were attributed to the later epoch, a follower would
// truncate them repeatedly.
func TestALeaderThatWroteNothingLeavesNoEpoch(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	l := openLog(t, d, "a", Config{}, nil)
	if err := errors.Join(l.AppendAsFollower(stamped(0, 6, "x")), l.Sync()); err != nil {
		t.Fatal(err)
	}
	l.AssignEpoch(7)
	if err := errors.Join(d.Checkpoint(), l.AppendAsFollower(stamped(1, 6, "x")), l.Sync()); err != nil {
		t.Fatal(err)
	}
	disk, _ := fsys.Crash(env.KeepNothing, 0)
	for _, l := range []*Log{l, openLog(t, openDir(t, disk, DirOptions{}), "a", Config{}, nil)} {
		if epoch, end, synced := l.Tail(); epoch != 6 || end != 2 || synced != 2 {
			t.Errorf("the log ends with epoch %d at %d, synced to %d", epoch, end, synced)
		}
		if err := l.AppendAsFollower(stamped(2, 8, "x")); err != nil {
			t.Fatal(err)
		}
		for query, want := range map[int32]int32{6: 6, 7: 6} {
			if epoch, end := l.EpochEnd(query); epoch != want || end != 2 {
				t.Errorf("epoch %d: %d ends at %d", query, epoch, end)
			}
		}
	}
}

// TestTailIsConsistentSnapshot calls Tail during appends that each have a new epoch. An epoch and an end offset from different
// moments would not match the leader's log, and the follower would truncate what it has just fetched.
func TestTailIsConsistentSnapshot(t *testing.T) {
	l := openLog(t, openDir(t, env.NewMemFS(), DirOptions{}), "a", Config{}, nil)
	const all = 3000
	done := make(chan error, 1)
	go func() {
		var err error
		for i := int64(0); i < all && err == nil; i++ {
			err = l.AppendAsFollower(stamped(i, int32(i), "x"))
		}
		done <- err
	}()
	for end := int64(0); end < all; {
		var epoch int32
		if epoch, end, _ = l.Tail(); int64(epoch) != end-1 {
			t.Fatalf("a log that ends at %d reports last epoch %d", end, epoch)
		}
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}
