package login

import (
	"maps"
	"net/netip"
	"sync"
	"time"
)

// The limits on failed logins: a burst, and then one for each interval.
const (
	addressBurst, addressInterval = 20, 500 * time.Millisecond
	totalBurst, totalInterval     = 100, 50 * time.Millisecond
)

// failures limits failed logins, by address and in total, so that the API cannot be used to flood the brokers or to guess
// passwords quickly. Each limit is the time at which all counted failures will have been forgiven.
type failures struct {
	mu        sync.Mutex
	total     time.Time
	byAddress map[netip.Prefix]time.Time // bounded by the total limit, since forgiven addresses are removed
}

// reserve counts a login as failed in advance, and reports whether it may be tried.
func (f *failures) reserve(address string, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	key := network(address)
	own, total := later(f.byAddress[key], now).Add(addressInterval), later(f.total, now).Add(totalInterval)
	if own.Sub(now) > addressBurst*addressInterval || total.Sub(now) > totalBurst*totalInterval {
		return false
	}
	if f.byAddress == nil {
		f.byAddress = map[netip.Prefix]time.Time{}
	}
	maps.DeleteFunc(f.byAddress, func(_ netip.Prefix, forgiven time.Time) bool { return forgiven.Before(now) })
	f.byAddress[key], f.total = own, total
	return true
}

// release takes back the reservation of a login that did not fail.
func (f *failures) release(address string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	key := network(address)
	f.byAddress[key], f.total = f.byAddress[key].Add(-addressInterval), f.total.Add(-totalInterval)
}

// network returns the addresses that count as one caller. An IPv6 host usually owns a /64.
func network(address string) netip.Prefix {
	at, _ := netip.ParseAddrPort(address) // callers without an IP address share the zero prefix
	ip := at.Addr().Unmap()
	prefix, _ := ip.Prefix(min(ip.BitLen(), 64))
	return prefix
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
