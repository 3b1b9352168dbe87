package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// RegisterBroker begins a life of a broker: it adds the broker or replaces its registration, and raises the leader
// epoch of every partition that the broker leads, so that what a former life promised is fenced. The broker keeps its
// place in the in-sync sets unless it may have lost something. One that is registered as fenced leads nothing while
// others can. The broker epoch is the index of the command. The first registration names the cluster; a broker of
// another cluster is refused with INCONSISTENT_CLUSTER_ID.
type RegisterBroker struct {
	ClusterID string `json:"cluster_id"`
	Broker    Broker `json:"broker"`
	Lost      Lost   `json:"lost,omitzero"`
}

// Lost tells what a broker may lack of what its former lives had.
type Lost struct {
	// Cache is what was not synced of topics in pagecache mode. Default and Internal tell whether the topics that do
	// not say so themselves are in that mode, and the internal ones.
	Cache    bool `json:"cache,omitempty"`
	Default  bool `json:"default,omitempty"`
	Internal bool `json:"internal,omitempty"`
	// Logs are partitions whose logs were gone.
	Logs []PartitionID `json:"logs,omitempty"`
	// Ends are partitions whose logs have lost records that were durable, at their end or with a segment.
	Ends []PartitionID `json:"ends,omitempty"`
	// Restored says that the data directory is a copy from before the broker's last registration, so that any of its logs
	// may lack its end. The broker lists them all in Ends as well, for a cluster that does not know this field.
	Restored bool `json:"restored,omitempty"`
	// Ahead are logs with a later leader epoch than the metadata has, which is then older than they are: a backup has
	// copied it first. Their partitions go on in an epoch above that.
	Ahead []LogEpoch `json:"ahead,omitempty"`
}

// LogEpoch is the latest leader epoch in the log of a partition.
type LogEpoch struct {
	PartitionID
	Epoch int32 `json:"epoch"`
}

// For leaves out what some broker of the cluster would ignore: it would compute a different ISR.
func (l Lost) For(cluster *Image, self int32) Lost {
	if cluster.Level() < LevelRestored {
		l.Restored, l.Ahead = false, nil
	}
	if l.Restored || slices.ContainsFunc(cluster.Brokers(), func(b Broker) bool { return b.ID != self && b.Level < LevelLostEnds }) {
		l.Ends = nil
	}
	return l
}

// of tells whether the broker may lack records of a partition.
func (l Lost) of(t *Topic, index int) bool {
	mode := t.Configs["weir.durability"]
	switch {
	case l.Restored, l.whole(t, index), slices.Contains(l.Ends, PartitionID{t.ID, int32(index)}):
		return true
	case !l.Cache:
		return false
	case t.Internal:
		return l.Internal
	case mode == "":
		return l.Default
	}
	return mode == "pagecache"
}

// whole tells whether the broker has nothing of a partition.
func (l Lost) whole(t *Topic, index int) bool {
	return slices.Contains(l.Logs, PartitionID{t.ID, int32(index)})
}

// FenceBroker takes a broker out of service: it leaves the in-sync sets, and others lead what it led.
type FenceBroker struct {
	ID    int32 `json:"id"`
	Epoch int64 `json:"epoch"` // of the life that is meant
}

// UnfenceBroker puts a broker into service. It leads what nobody leads for want of it.
type UnfenceBroker struct {
	ID    int32 `json:"id"`
	Epoch int64 `json:"epoch"`
}

// UnregisterBroker forgets a broker that is gone for good. Replicas that it holds stay assigned to it.
type UnregisterBroker struct {
	ID int32 `json:"id"`
}

func (RegisterBroker) kind() string   { return "register_broker" }
func (FenceBroker) kind() string      { return "fence_broker" }
func (UnfenceBroker) kind() string    { return "unfence_broker" }
func (UnregisterBroker) kind() string { return "unregister_broker" }

func (c RegisterBroker) apply(img *Image, index int64) (*Image, Result) {
	next := img.edit()
	if c.Broker.ID < 0 || c.ClusterID == "" {
		return next, Result{Err: Refuse(kerr.InvalidRequest, "broker %d of cluster %q: want an id and a cluster id", c.Broker.ID, c.ClusterID)}
	}
	if img.clusterID != "" && img.clusterID != c.ClusterID {
		return next, Result{Err: Refuse(kerr.InconsistentClusterID, "this is cluster %s, broker %d is of cluster %s", img.clusterID, c.Broker.ID, c.ClusterID)}
	}
	if err := img.CheckBinary(c.Broker.Level); err != nil {
		return next, Result{Err: err}
	}
	next.clusterID = c.ClusterID
	b := c.Broker
	b.Epoch = index
	next.brokers = slices.DeleteFunc(slices.Clone(img.brokers), func(old Broker) bool { return old.ID == b.ID })
	next.brokers = append(next.brokers, b)
	slices.SortFunc(next.brokers, func(a, b Broker) int { return int(a.ID) - int(b.ID) })
	for _, log := range c.Lost.Ahead {
		if t, p, err := next.at(log.Topic, log.Partition); err == nil && p.LeaderEpoch < log.Epoch {
			p.LeaderEpoch = log.Epoch
			p.nextLeaderEpoch()
			p.UncleanEpoch = p.LeaderEpoch
			next.set(t, log.Partition, p)
		}
	}
	next.change(func(t *Topic, index int, p *Partition) bool { return c.rejoin(next, t, index, p) })
	return next, Result{}
}

// rejoin applies a registration to one partition, and reports whether that changed it.
func (c RegisterBroker) rejoin(i *Image, t *Topic, index int, p *Partition) bool {
	id, former, crash := c.Broker.ID, len(p.FormerISR), p.CrashEpoch
	lost := c.Lost.of(t, index) && slices.Contains(p.Replicas, id)
	if lost {
		i.leave(p, id, c.Lost.whole(t, index) && len(p.Replicas) > 1, c.Lost.Restored)
	}
	if slices.Contains(p.ISR, id) {
		p.FormerISR = nil // a backup from now on has more than they do
		if c.Lost.Cache && len(p.Replicas) > 1 {
			p.CrashEpoch = p.LeaderEpoch + 1
		}
	}
	switch {
	case i.elect(p, i.unclean(t)):
	case p.Leader == id:
		p.nextLeaderEpoch()
	case lost: // even where it was not in sync: its leader may have asked to have it there, for what it had before
		p.nextEpoch()
	default:
		return len(p.FormerISR) != former || p.CrashEpoch != crash
	}
	return true
}

// leave takes a broker that has lost records out of the ISR of a partition. The last unfenced member stays, because some
// replica has to lead and none is known to have more. There are two exceptions. A broker that has nothing of the partition
// leaves it without a leader. And one that was restored from a copy yields to the replica that left the ISR last: when three
// brokers are shut down together, one of them is the last in the ISR although all three have everything.
func (i *Image) leave(p *Partition, id int32, empty, restored bool) {
	others := without(p.ISR, []int32{id})
	p.FormerISR = keep(p.FormerISR, func(other int32) bool {
		_, registered := i.Broker(other)
		return registered && other != id
	})
	switch {
	case empty || first(others, i.InService) >= 0:
		p.ISR = others
	case !slices.Contains(p.ISR, id) || len(p.Replicas) == 1:
	case restored && len(p.FormerISR) > 0:
		p.ISR, p.FormerISR = slices.Clip(p.FormerISR[:1]), p.FormerISR[1:]
		p.UncleanEpoch = p.LeaderEpoch + 1
		empty = true // it comes last in an unclean election, too
	default:
		p.UncleanEpoch = p.LeaderEpoch + 1
	}
	if empty && i.allKnow(LevelEmptied) {
		p.Emptied = append(without(p.Emptied, []int32{id}), id)
	}
}

func (c FenceBroker) apply(img *Image, _ int64) (*Image, Result) {
	return img.fence(c.ID, c.Epoch, true)
}

func (c UnfenceBroker) apply(img *Image, _ int64) (*Image, Result) {
	return img.fence(c.ID, c.Epoch, false)
}

func (i *Image) fence(id int32, epoch int64, fenced bool) (*Image, Result) {
	next := i.edit()
	if err := i.checkLife(id, epoch); err != nil {
		return next, Result{Err: err}
	}
	next.brokers = slices.Clone(i.brokers)
	for n := range next.brokers {
		if b := &next.brokers[n]; b.ID == id {
			b.Fenced = fenced
		}
	}
	next.electAll()
	return next, Result{}
}

func (c UnregisterBroker) apply(img *Image, _ int64) (*Image, Result) {
	next := img.edit()
	switch _, ok := img.Broker(c.ID); {
	case !ok:
		return next, Result{Err: Refuse(kerr.BrokerIDNotRegistered, "broker %d is not registered", c.ID)}
	case img.InService(c.ID):
		return next, Result{Err: Refuse(kerr.InvalidRequest, "broker %d is in service; stop it first", c.ID)}
	}
	next.brokers = slices.DeleteFunc(slices.Clone(img.brokers), func(b Broker) bool { return b.ID == c.ID })
	return next, Result{}
}

// checkLife refuses what an earlier life of a broker is about, or has sent.
func (i *Image) checkLife(id int32, epoch int64) error {
	b, ok := i.Broker(id)
	switch {
	case !ok:
		return Refuse(kerr.BrokerIDNotRegistered, "broker %d is not registered", id)
	case b.Epoch != epoch:
		return Refuse(kerr.StaleBrokerEpoch, "broker %d has epoch %d, not %d", id, b.Epoch, epoch)
	}
	return nil
}

// InService tells whether a broker is registered and not fenced.
func (i *Image) InService(id int32) bool {
	b, ok := i.Broker(id)
	return ok && !b.Fenced
}

// Life is the epoch of a broker in service, 0 of any other.
func (i *Image) Life(id int32) int64 {
	if b, ok := i.Broker(id); ok && !b.Fenced {
		return b.Epoch
	}
	return 0
}

// LiveBrokers is how many brokers are in service.
func (i *Image) LiveBrokers() (n int32) {
	for k := range i.brokers {
		if !i.brokers[k].Fenced {
			n++
		}
	}
	return n
}

// Unled returns the image in which nobody leads the partitions that a broker holds: how one that begins another life
// sees them before it is registered. It is a view like Offline.
func (i *Image) Unled(id int32) *Image {
	next := i.edit()
	next.change(func(_ *Topic, _ int, p *Partition) bool {
		holds := slices.Contains(p.Replicas, id)
		if holds {
			p.Leader = -1
		}
		return holds
	})
	return next
}
