package app

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/statestore"
)

func TestDiskErrorsIncludeAdvice(t *testing.T) {
	t.Parallel()
	for cause, want := range map[error]string{
		syscall.ENOSPC: "is full; free space", syscall.EDQUOT: "is full", syscall.EROFS: "not writable",
		syscall.EACCES: "not writable", syscall.EIO: "is failing; repair", syscall.ENOENT: "were removed",
	} {
		err := explain("/state", explain("/state", &fs.PathError{Op: "write", Path: "x", Err: cause}))
		if !errors.Is(err, cause) || strings.Count(err.Error(), want) != 1 || !strings.Contains(err.Error(), "Config.StateDir") {
			t.Errorf("%v became %v", cause, err)
		}
	}
}

// With both engines, writes fail after the directory is removed, and reopening works.
func TestRemovedStateDirectory(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"pebble", "leveldb"} {
		dir := testkit.MemDir(t)
		h, err := openStateDir(env.RealFS(), dir, builtinEngine(name))
		if err != nil {
			t.Fatal(err)
		}
		db, err := h.Open(task0(0))
		if err := errors.Join(err, os.RemoveAll(dir)); err != nil {
			t.Fatal(err)
		}
		for i := 0; err == nil && i < 100; i++ {
			var b statestore.Batch
			b.Put(fmt.Append(nil, i), make([]byte, 5<<20))
			err = db.Apply(&b, nil)
		}
		if err == nil || !strings.Contains(err.Error(), "were removed") {
			t.Errorf("%s: %v", name, err)
		}
		if err := db.Close(); err == nil {
			t.Errorf("%s closed without an error", name)
		}
		if db, err = h.Open(task0(0)); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(db.Close(), h.Close()); err != nil {
			t.Error(err)
		}
	}
}
