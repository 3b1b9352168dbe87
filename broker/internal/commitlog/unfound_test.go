package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/internal/env"
)

var unfoundConfig = Config{SegmentBytes: 1024, RetentionMs: -1, RetentionBytes: -1}

func unfoundValue(offset int) string { return fmt.Sprintf("<%0600d>", offset) }

// openWithSegments returns a committed log of a topic with a dot in its name. Each of its four records has a segment.
func openWithSegments(t *testing.T, fsys env.FS) (*Dir, *Log) {
	t.Helper()
	d := openDir(t, fsys, DirOptions{})
	l := openLog(t, d, "a.b", unfoundConfig, nil)
	for offset := range 4 {
		mustAppend(t, l, batchOf(0, 1, unfoundValue(offset)))
	}
	if err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	l.SetHighWatermark(4)
	return d, l
}

// release deletes the first n unfound segments, and returns the offsets that all of them had.
func release(t *testing.T, d *Dir, n int) (ranges string) {
	t.Helper()
	for _, u := range d.Unfound() {
		err := d.ReleaseUnfound(u, func(segments []UnfoundSegment) int {
			for _, s := range segments {
				ranges += fmt.Sprintf("[%d,%d)", s.Base, s.End)
			}
			return n
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return ranges
}

func TestSettingAsideLosesNoRecordInAPowerFailure(t *testing.T) {
	fsys := env.NewMemFS()
	_, l := openWithSegments(t, fsys)
	var disks []*env.MemFS
	fsys.OnOp(func(env.Op) error {
		for _, policy := range []env.Policy{env.KeepAll, env.KeepNothing} {
			disk, _ := fsys.Crash(policy, 0)
			disks = append(disks, disk)
		}
		return nil
	})
	if err := l.Quiesce(func(q Quiesced) error { return errors.Join(q.SetAside(4), q.ResetTo(9, nil)) }); err != nil {
		t.Fatal(err)
	}
	for i, disk := range disks {
		openLog(t, openDir(t, disk, DirOptions{}), "a.b", unfoundConfig, nil)
		var all []byte
		entries, _ := disk.ReadDir(l.path)
		for _, e := range entries {
			if !strings.HasSuffix(e.Name(), segment.DeletedSuffix) {
				data, _ := env.ReadFile(disk, filepath.Join(l.path, e.Name()))
				all = append(all, data...)
			}
		}
		for offset := range 4 {
			if !bytes.Contains(all, []byte(unfoundValue(offset))) {
				t.Fatalf("crash %d: offset %d is lost from %v", i, offset, entries)
			}
		}
	}
}

// The previous release deletes every other file that has the name of a segment which the log lacks.
func TestUnfoundSegmentsLookLikeStraysAfterARollback(t *testing.T) {
	name := segment.LogSuffix + layout.UnfoundSuffix([16]byte{1}, 4)
	if !strings.HasSuffix(name, "-stray") || layout.IsStray(name) {
		t.Error(name)
	}
}

func TestUnfoundSegmentsAreReleasedInOrder(t *testing.T) {
	for name, setAside := range map[string]func(d *Dir, l *Log) error{
		"behind": func(_ *Dir, l *Log) error { return l.Quiesce(func(q Quiesced) error { return q.SetAside(3) }) },
		"moved":  func(d *Dir, l *Log) error { return d.SetAsideMoved("a.b", 0, l.id, 3) },
	} {
		t.Run(name, func(t *testing.T) {
			fsys := env.NewMemFS()
			d, l := openWithSegments(t, fsys)
			if err := errors.Join(env.WriteFile(fsys, l.fileOf(0, segment.LogSuffix+layout.StraySuffixAt(1)), nil), setAside(d, l)); err != nil {
				t.Fatal(err)
			}
			if got := release(t, d, 1); got != "[0,1)[1,2)[2,3)[3,3)" {
				t.Error(got)
			}
			for _, failing := range []env.OpKind{env.OpList, env.OpRemove} {
				fsys.OnOp(func(op env.Op) error { return map[env.OpKind]error{failing: errors.New("broken")}[op.Kind] })
				if d.ReleaseUnfound(d.Unfound()[0], func([]UnfoundSegment) int { return 1 }) == nil {
					t.Errorf("no error from %v", failing)
				}
			}
			fsys.OnOp(nil)
			if got := release(t, d, 3); got != "[1,2)[2,3)[3,3)" || len(d.Unfound()) > 0 {
				t.Errorf("%s, and then %v", got, d.Unfound())
			}
			d.trash.Empty(true)
			entries, _ := fsys.ReadDir(dataDir)
			for _, e := range entries {
				if kept, _ := hasStrayFiles(fsys, filepath.Join(dataDir, e.Name())); kept {
					return
				}
			}
			t.Errorf("the stray file is gone from %v", entries)
		})
	}
}
