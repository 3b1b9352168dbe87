package build

import (
	"cmp"
	"errors"
	"fmt"
	"go/token"
	"path/filepath"
	"runtime"
	"strings"
)

// Sentinel errors, which package streams exports and documents.
var (
	ErrUnnamed   = errors.New("name required")
	ErrDuplicate = errors.New("duplicate")
	ErrOption    = errors.New("option does not apply")
	ErrWindow    = errors.New("bad windows")
	ErrEmpty     = errors.New("topology has no source")
)

// Caller returns the file and line of the nearest call from outside package
// streams and its internal packages.
func Caller() string {
	_, pos := caller()
	return pos
}

// Call is like [Caller], but also returns the name of the function or method as the user wrote it.
func Call() (written, pos string) {
	_, written, pos = callStack()
	return written, pos
}

// caller is like [Call], but returns the innermost exported function, so a function and its chained method form give
// the same name. Saved topologies contain it.
func caller() (function, pos string) {
	function, _, pos = callStack()
	return function, pos
}

// callStack returns the innermost and the outermost exported function of package streams, and the position of the outermost call.
func callStack() (inner, outer, pos string) {
	const library = "github.com/weirstream/weir/streams"
	pcs := make([]uintptr, 32)
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs)])
	for {
		f, more := frames.Next()
		inside := (strings.HasPrefix(f.Function, library+".") || strings.HasPrefix(f.Function, library+"/internal/")) &&
			!strings.HasSuffix(f.File, "_test.go")
		if !inside || !more {
			return inner, outer, fmt.Sprintf("%s:%d", filepath.Base(f.File), f.Line)
		}
		name := strings.TrimSuffix(f.Function, "[...]")
		name = name[strings.LastIndexByte(name, '.')+1:]
		if token.IsExported(name) && strings.HasPrefix(f.Function, library+".") {
			inner, outer = cmp.Or(inner, name), name
		}
	}
}
