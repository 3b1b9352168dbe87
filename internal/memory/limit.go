package memory

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
)

// Limit returns the lowest of GOMEMLIMIT, the machine's memory and the limits of the process's control groups, or math.MaxInt64.
func Limit() int64 { return min(debug.SetMemoryLimit(-1), systemLimit(os.DirFS("/"))) }

func systemLimit(root fs.FS) int64 {
	limit := int64(math.MaxInt64)
	machine, _ := fs.ReadFile(root, "proc/meminfo") // only Linux has these files
	var kib int64
	if _, err := fmt.Sscanf(string(machine), "MemTotal: %d", &kib); err == nil {
		limit = min(limit, kib<<10)
	}
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controller, group, _ := strings.Cut(line, ":")
		file := map[string]string{"": "memory.max", "memory": "memory.limit_in_bytes"}[controller] // versions 2 and 1
		// A limit may be that of a parent, and a container may have its own group at the top.
		for group, top := path.Clean("/"+group), false; file != "" && !top; group, top = path.Dir(group), group == "/" {
			text, _ := fs.ReadFile(root, path.Join("sys/fs/cgroup", controller, group, file))
			if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
				limit = min(limit, n)
			}
		}
	}
	return limit
}
