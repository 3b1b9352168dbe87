package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weirstream/weir/internal/env"
)

func eachFS(t *testing.T, test func(t *testing.T, d Dir)) {
	t.Run("memory", func(t *testing.T) { test(t, Dir{env.NewMemFS(), "/store"}) })
	t.Run("disk", func(t *testing.T) { test(t, Dir{env.RealFS(), filepath.Join(t.TempDir(), "store")}) })
}

func put(t *testing.T, d Dir, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := d.Put(t.Context(), name, []byte(name)); err != nil {
			t.Error(err)
		}
	}
}

func wantNames(t *testing.T, list func(context.Context, string) ([]string, error), dir string, want ...string) {
	t.Helper()
	if got, err := list(t.Context(), dir); err != nil || !slices.Equal(got, want) {
		t.Errorf("%q has %q (%v), want %q", dir, got, err, want)
	}
}

func TestListingsAndEmptyDirectories(t *testing.T) {
	eachFS(t, func(t *testing.T, d Dir) {
		put(t, d, "c/t/0/a", "c/t/1/a", "c/t/1/b", "c/u/0/a", "c/x")
		wantNames(t, d.List, "c/t", "c/t/0/a", "c/t/1/a", "c/t/1/b")
		wantNames(t, d.Dirs, "c", "t", "u")
		if err := d.Delete(t.Context(), "c/t/1/a", "c/u/0/a", "c/t/0/a", "c/gone/a"); err != nil {
			t.Fatal(err)
		}
		wantNames(t, d.Dirs, "c", "t")
		wantNames(t, d.Dirs, "c/t", "1")
		err := d.Walk(t.Context(), "", func(name string) {
			if err := d.Delete(t.Context(), name); err != nil {
				t.Error(err)
			}
		})
		if entries, readErr := d.FS.ReadDir(d.Path); err != nil || readErr != nil || len(entries) > 0 {
			t.Errorf("after deleting all (%v), the root has %v (%v)", err, entries, readErr)
		}
	})
}

// streamingFS fails to read a directory at once.
type streamingFS struct{ env.FS }

func (streamingFS) ReadDir(string) ([]fs.DirEntry, error) { return nil, errors.ErrUnsupported }

func TestWalkReadsADirectoryInSteps(t *testing.T) {
	const files = 2100
	d, seen := Dir{streamingFS{env.RealFS()}, t.TempDir()}, map[string]bool{}
	for i := range files {
		if err := os.WriteFile(d.file(fmt.Sprint(i)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.Walk(t.Context(), "", func(name string) { seen[name] = true }); err != nil || len(seen) != files {
		t.Errorf("saw %d files: %v", len(seen), err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	if err := d.Walk(ctx, "", func(string) { cancel() }); !errors.Is(err, context.Canceled) {
		t.Errorf("a canceled walk returns %v", err)
	}
}

func TestDeleteKeepsALinkToADirectory(t *testing.T) {
	d := Dir{env.RealFS(), t.TempDir()}
	if err := os.Symlink(t.TempDir(), d.file("data")); err != nil {
		t.Fatal(err)
	}
	put(t, d, "data/a", "data/b")
	if err := d.Delete(t.Context(), "data/a"); err != nil {
		t.Fatal(err)
	}
	wantNames(t, d.List, "data", "data/b")
}

func TestConcurrentPutsAndDeletes(t *testing.T) {
	eachFS(t, func(t *testing.T, d Dir) {
		var writers sync.WaitGroup
		for w := range 4 {
			writers.Go(func() {
				for i := range 25 {
					name := fmt.Sprintf("c/t/%d/%d-%d", w%2, w, i)
					put(t, d, name)
					data, err := d.Get(t.Context(), name)
					_, listErr := d.List(t.Context(), "c")
					if err = errors.Join(err, listErr, d.Delete(t.Context(), name)); err != nil || string(data) != name {
						t.Errorf("%s has %q: %v", name, data, err)
					}
				}
			})
		}
		writers.Wait()
		wantNames(t, d.Dirs, "")
	})
}

// Before each operation of a Put, another process removes the empty directories. It may then create them again, without a sync.
func TestPutIsDurableAlthoughItsDirectoryIsRemoved(t *testing.T) {
	for at, ops := 1, 1; at <= ops; at++ {
		for _, again := range []bool{false, true} {
			disk := env.NewMemFS()
			d := Dir{disk, "/store"}
			ops = 0
			disk.OnOp(func(env.Op) error {
				if ops++; ops != at {
					return nil
				}
				err := d.Delete(t.Context(), "t/0/other")
				if _, missing := disk.Stat(d.Path); again && missing == nil {
					err = errors.Join(err, disk.MkdirAll(d.file("t/0"), 0o700))
				}
				return err
			})
			put(t, d, "t/0/a")
			after, _ := disk.Crash(env.KeepNothing, 0)
			wantNames(t, Dir{after, d.Path}.List, "t", "t/0/a")
		}
	}
}

func TestMissingRoot(t *testing.T) {
	eachFS(t, func(t *testing.T, d Dir) {
		wantNames(t, d.List, "a")
		wantNames(t, d.Dirs, "a")
		if _, err := d.Get(t.Context(), "a/b"); !errors.Is(err, ErrNotFound) || !strings.Contains(err.Error(), "is mounted") {
			t.Errorf("without the root: %v", err)
		}
		put(t, d, "a/c")
		if _, err := d.ReadAt(t.Context(), "a/b", make([]byte, 1), 0); !errors.Is(err, ErrNotFound) || strings.Contains(err.Error(), "is mounted") {
			t.Errorf("with the root: %v", err)
		}
	})
}
