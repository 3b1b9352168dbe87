package pebble_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/statestore/pebble"
)

// fillRounds applies and loads rounds until one fails, and returns how many succeeded.
func fillRounds(e statestore.Engine) (done int64, err error) {
	db, err := e.Open("/state")
	if err != nil {
		return 0, err
	}
	for ; done < 24; done++ {
		var b statestore.Batch
		for i := range 10 {
			b.Put(fmt.Appendf(nil, "key%d", i), fmt.Appendf(nil, "%-2000d", done+1))
		}
		write := db.Apply
		if done%4 == 3 {
			write = db.Load
		}
		if err = write(&b, map[string]int64{"log": done + 1}); err != nil {
			break
		}
	}
	return done, errors.Join(err, db.Close())
}

// TestDiskFullAtEveryWrite fails every write from the nth on, whether for the WAL, a flush, a compaction, a load or the
// manifest. The calls must return that error. Once space is available, the DB must hold only complete rounds, including
// all that succeeded.
func TestDiskFullAtEveryWrite(t *testing.T) {
	t.Parallel()
	for n := int64(0); ; n += testkit.Size[int64](23, 1) {
		disk := vfs.NewMem()
		var writes atomic.Int64
		full := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
			frees := op.Kind == errorfs.OpRemove || op.Kind == errorfs.OpFileClose
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && !frees && writes.Add(1) > n {
				return syscall.ENOSPC
			}
			return nil
		}))
		done, err := fillRounds(pebble.New(pebble.Options{FS: full, MemTableBytes: 64 << 10, LoadBytes: 1}))
		if writes.Load() <= n {
			must(t, err)
			if n < 100 {
				t.Errorf("only %d writes", n)
			}
			return
		}
		if !errors.Is(err, syscall.ENOSPC) && (err != nil || done < 24) {
			t.Fatalf("write %d failed, and round %d ended with %v", n, done, err)
		}
		db, err := pebble.New(pebble.Options{FS: disk}).Open("/state")
		must(t, err)
		at, err := db.Position()
		must(t, err)
		for i := range 10 {
			value, ok, err := db.Get(nil, fmt.Appendf(nil, "key%d", i))
			if err != nil || at["log"] < done || ok != (at["log"] > 0) || ok && string(value) != fmt.Sprintf("%-2000d", at["log"]) {
				t.Fatalf("write %d failed after %d rounds: position %d, row %.5q, %v", n, done, at["log"], value, err)
			}
		}
		must(t, db.Close())
	}
}
