package app

import (
	goruntime "runtime"
	"testing"
)

func TestWorkersPerCPUFollowsGOMAXPROCS(t *testing.T) {
	defer goruntime.GOMAXPROCS(goruntime.GOMAXPROCS(3))
	for workers, want := range map[int]int{WorkersPerCPU: 3, 0: 1, 5: 5} {
		c, err := Config{ApplicationID: "a", Brokers: []string{"b:1"}, StateDir: "d", Workers: workers}.withDefaults()
		if err != nil || c.Workers != want {
			t.Errorf("Workers %d became %d, %v; want %d", workers, c.Workers, err, want)
		}
	}
}
