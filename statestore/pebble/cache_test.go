package pebble

import (
	"runtime/debug"
	"testing"
)

// TestMemtablesLeaveSpaceForBlockCache checks that the memtables of many DBs do not use up the shared cache.
func TestMemtablesLeaveSpaceForBlockCache(t *testing.T) {
	e := New(Options{CacheBytes: 256 << 20}).(*engine) //nolint:forcetypeassert // New returns an *engine
	sum, last := uint64(0), uint64(maxMemTable)
	for range 100 {
		_, size := e.acquire()
		if size > last || size < minMemTable {
			t.Fatalf("a memtable of %d after one of %d", size, last)
		}
		sum, last = sum+size, size
	}
	if limit := uint64(e.options.CacheBytes) * 3 / 4; sum > limit {
		t.Errorf("the memtables use %d bytes, want at most %d", sum, limit)
	}
	for range 100 {
		e.release()
	}
	if _, size := e.acquire(); size != maxMemTable {
		t.Errorf("the first database has memtables of %d bytes", size)
	}
	e.release()
}

func TestDefaultCacheRespectsMemoryLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(384 << 20))
	if got := New(Options{}).(*engine).options.CacheBytes; got != 32<<20 { //nolint:forcetypeassert // New returns an *engine
		t.Errorf("%d bytes", got)
	}
}
