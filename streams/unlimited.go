package streams

import "time"

// Unlimited returns a single window that begins at start and never ends. Earlier records are dropped. No record is late,
// and no row expires.
//
//	in                  --(a,x)@1--(a,y)@8--(a,z)@99--->
//	Count, Unlimited 5  -----------a[5,∞):1--a[5,∞):2-->
func Unlimited(start time.Time) Windows {
	return Windows{shape: unlimited, start: start.UnixMilli(), size: Forever, grace: Forever, hasGrace: true}
}
