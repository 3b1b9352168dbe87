//go:build !unix

package records

import "os"

// awaitUnread cannot know it here; the next write fails.
func awaitUnread(*os.File) bool { return false }
