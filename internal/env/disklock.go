package env

// DiskLock is a mutex that may be held during disk I/O. It is built on a channel because testing/synctest does not
// advance time while a goroutine waits for a sync.Mutex, and a simulated slow disk needs time to advance.
type DiskLock chan struct{}

// NewDiskLock returns an unlocked DiskLock.
func NewDiskLock() DiskLock { return make(DiskLock, 1) }

// Lock blocks until the lock is free and acquires it.
func (l DiskLock) Lock() { l <- struct{}{} }

// Unlock releases the lock.
func (l DiskLock) Unlock() { <-l }
