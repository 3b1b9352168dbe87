package app

import (
	"runtime/debug"
	"testing"
	"testing/fstest"
)

func TestDefaultCacheFollowsTheMemoryLimit(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  int
	}{
		"not Linux": {nil, 128 << 20},
		"no limit":  {map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "max\n"}, 128 << 20},
		"machine":   {map[string]string{"proc/meminfo": "MemTotal:         524288 kB\nMemFree: 1 kB\n"}, 32 << 20},
		"container": {map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "536870912\n"}, 32 << 20},
		"parent": {map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/memory.max": "268435456\n", "sys/fs/cgroup/a/b/memory.max": "max\n",
		}, 16 << 20},
		"version 1, small": {map[string]string{
			"proc/self/cgroup": "5:cpu,cpuacct:/docker/x\n4:memory:/docker/x\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "67108864\n",
		}, 10 << 20},
	} {
		root := fstest.MapFS{}
		for path, text := range c.files {
			root[path] = &fstest.MapFile{Data: []byte(text)}
		}
		if got, want := defaultCacheBytes(memoryLimit(root)), min(c.want, defaultCacheBytes(debug.SetMemoryLimit(-1))); got != want {
			t.Errorf("%s: got %d, want %d", name, got, want)
		}
	}
}
