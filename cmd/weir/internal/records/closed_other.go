//go:build !unix

package records

import "os"

// waitOutputClosed cannot detect a closed pipe on this platform; the next write fails instead.
func waitOutputClosed(*os.File) bool { return false }
