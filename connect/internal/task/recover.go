package task

import (
	"fmt"
	"runtime/debug"
)

// RecoverAs turns a panic into an error. It must be deferred.
func RecoverAs(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
	}
}
