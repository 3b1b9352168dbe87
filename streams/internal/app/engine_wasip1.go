package app

import "github.com/weirstream/weir/statestore"

// defaultEngine returns the in-memory engine, the only one that compiles for wasip1.
func defaultEngine(int) statestore.Engine { return statestore.Memory() }

// builtinEngine returns nil: no engine that writes files compiles here.
func builtinEngine(string) statestore.Engine { return nil }
