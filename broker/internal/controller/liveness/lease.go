package liveness

import (
	"sync/atomic"
	"time"
)

// Lease is the time until which the controller will not fence this broker. Each heartbeat response extends it, but only once
// the broker has applied all metadata up to the index in that response: a broker that was cut off gets the first response
// before it learns that others lead its partitions by now.
type Lease struct {
	until   atomic.Pointer[time.Time]
	pending []grant // that do not count yet, the oldest first
}

// grant says that, until a time, no other broker takes over the partitions that this one leads at an index of the metadata.
type grant struct {
	index int64
	until time.Time
}

// Begin starts the lease with a registration.
func (l *Lease) Begin(until time.Time) { l.until.Store(&until) }

// Grant takes a heartbeat response.
func (l *Lease) Grant(index int64, until time.Time) {
	l.pending = append(l.pending, grant{index, until})
}

// Applied takes how far this broker has applied the metadata. It is for the goroutine that calls Grant.
func (l *Lease) Applied(index int64) {
	for len(l.pending) > 0 && l.pending[0].index <= index {
		l.until.Store(&l.pending[0].until)
		l.pending = l.pending[1:]
	}
}

// Valid reports whether the broker is certainly unfenced. Any goroutine may ask.
func (l *Lease) Valid(now time.Time) bool {
	until := l.until.Load()
	return until != nil && now.Before(*until)
}
