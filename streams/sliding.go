package streams

import "time"

// Sliding returns sliding windows (KIP-450) whose records are at most diff apart; both bounds are inclusive. One window
// ends at each record, and another starts just after it if later records fall into that window.
// Records with a null value are dropped.
//
//	in                 --(a,x)@10---(a,y)@15---------------->
//	Count, Sliding 10  --a[0,10]:1--a[11,21]:1--a[5,15]:2-->
func Sliding(diff time.Duration) Windows { return Windows{shape: sliding, size: diff} }
