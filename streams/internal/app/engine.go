//go:build !wasip1

package app

import (
	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/statestore/leveldb"
	"github.com/weirstream/weir/statestore/pebble"
)

// defaultEngine keeps persistent stores in Pebble.
func defaultEngine(cacheBytes int) statestore.Engine {
	return pebble.New(pebble.Options{CacheBytes: int64(cacheBytes)})
}

// builtinEngine returns the named built-in engine, or nil. After Config.Engine changes, the old engine is needed to read
// stores that have no changelog.
func builtinEngine(name string) statestore.Engine {
	for _, e := range []statestore.Engine{pebble.New(pebble.Options{}), leveldb.New(leveldb.Options{})} {
		if e.Name() == name {
			return e
		}
	}
	return nil
}
