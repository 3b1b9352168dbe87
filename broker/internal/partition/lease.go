package partition

// leaseExpired reports whether another broker may have become the leader. Batches sent to that broker are missing here.
// Reporting that as a sequence gap would make producers reset their sequences and resend batches that are already stored.
func (p *Partition) leaseExpired() bool {
	return len(p.replicas.State().ISR) > 1 && !p.leaseHolds()
}

// HasLease reports whether this broker holds its lease.
func (p *Partition) HasLease() bool { return p.hasLease == nil || p.hasLease() }

// LeaseExpired reports whether another broker may have become the leader. A reader that finds no records must then
// assume that the other broker may have more.
func (p *Partition) LeaseExpired() bool {
	if p.leaseHolds() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leaseExpired()
}

// leaseHolds reports whether the broker's lease covers this partition.
func (p *Partition) leaseHolds() bool { return p.HasLease() && (!p.resigning.Load() || !p.Leading()) }

// Resign must be called before the leader asks to leave the ISR that it has in a partition epoch. The controller then elects another
// leader without waiting for the lease, and a broker with a full disk cannot store the metadata that says so. So the lease does not
// count until a later partition epoch shows the outcome. If the request was lost, ProposeISR brings that epoch about.
func (p *Partition) Resign(partitionEpoch int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resignedIn = partitionEpoch
	p.resigning.Store(true)
}
