package tiered

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/tiered/format"
	"github.com/weirstream/weir/internal/env"
)

// All brokers must have the same store. If each had a directory of its own, a topic with three replicas would silently keep one copy
// of its history. So every broker looks for the uploads of the others, whether or not it leads a tiered partition.

var errNotShared = errors.New("this broker's store lacks what the other brokers have uploaded")

const (
	// maxWitnesses is how many partitions one check looks for.
	maxWitnesses = 5
	// firstCheckInterval applies while a cluster's first uploads are expected, so that a check comes before local retention.
	firstCheckInterval = time.Second
	checkTimeout       = 20 * time.Second
)

// runStoreChecks keeps storeProblem up to date until ctx is done.
func (m *Manager) runStoreChecks(ctx context.Context) {
	for reached := false; ; {
		wait := m.o.Interval
		witnesses, tiered := m.witnesses(m.o.Cluster.Image())
		switch {
		case len(witnesses) > 0:
			m.setStoreProblem(ctx, m.checkShared(ctx, witnesses))
		case !m.hasStore && tiered:
			m.setStoreProblem(ctx, errNoStore)
		case m.hasStore && !reached:
			err := m.checkPresent(ctx)
			reached = err == nil
			m.setStoreProblem(ctx, err)
		default:
			m.setStoreProblem(ctx, nil)
		}
		if m.hasStore && len(witnesses) == 0 && reached && len(m.o.Cluster.Image().Brokers()) > 1 {
			wait = min(wait, firstCheckInterval)
		}
		if !env.Sleep(ctx, m.o.Env.Clock, wait) {
			return
		}
	}
}

func (m *Manager) setStoreProblem(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	if old := m.storeProblem.Swap(&err); err != nil && *old == nil {
		m.o.Logger.Warn("the check of remote storage has failed", slog.Any("err", err))
	}
	if errors.Is(err, errNotShared) {
		for _, t := range m.allTasks() {
			t.p.TrustRemoteLog(0, false)
		}
	}
}

// witness is a partition that another broker leads, with the manifest that its head names.
type witness struct {
	topic    metadata.ID
	index    int32
	manifest string
}

// witnesses returns a random sample of them, and whether any topic is tiered. A node without replicas needs no store, and gets none.
func (m *Manager) witnesses(image *metadata.Image) (sample []witness, tiered bool) {
	if b, ok := image.Broker(m.o.NodeID); ok && b.Role == metadata.ControllerOnly {
		return nil, false
	}
	seen := 0
	for t := range image.TopicsFrom("") {
		if !strings.EqualFold(strings.TrimSpace(t.Configs["remote.storage.enable"]), "true") {
			continue
		}
		tiered = true
		for index, p := range t.Partitions {
			if p.Remote == nil || p.Remote.Empty() || p.Leader == m.o.NodeID || p.Leader < 0 {
				continue
			}
			w := witness{t.ID, int32(index), p.Remote.Manifest}
			if seen++; seen <= maxWitnesses {
				sample = append(sample, w)
			} else if i := rand.IntN(seen); i < maxWitnesses { //nolint:gosec // a sample needs no secure randomness
				sample[i] = w
			}
		}
	}
	return sample, tiered
}

// checkShared returns an error that wraps errNotShared if most of the partitions have no objects at all. Anything less is taken
// for lost objects, which their leaders report.
func (m *Manager) checkShared(ctx context.Context, sample []witness) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	cluster := m.o.Cluster.Image().ClusterID()
	var missing []witness
	for _, w := range sample {
		partitions, err := m.o.Store.Dirs(ctx, format.TopicDir(cluster, w.topic))
		if err != nil {
			return fmt.Errorf("list %s/%s: %w", m.o.Store, cluster, err)
		}
		if !slices.Contains(partitions, strconv.Itoa(int(w.index))) {
			missing = append(missing, w)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	if m.o.Cluster.Sync(ctx) != nil { // their remote logs may be empty by now
		return *m.storeProblem.Load()
	}
	missing = slices.DeleteFunc(missing, func(w witness) bool {
		t, ok := m.o.Cluster.Image().TopicByID(w.topic)
		return !ok || t.Partitions[w.index].Remote.Manifest != w.manifest
	})
	if 2*len(missing) <= len(sample) {
		return nil
	}
	return fmt.Errorf("%w, such as %s/%s, so it offloads none of the partitions that it leads; give all brokers the same "+
		"weir.remote.storage.url, and copy the objects of their stores there",
		errNotShared, m.o.Store, format.PartitionDir(cluster, missing[0].topic, missing[0].index))
}

// checkPresent returns an error if the store has nothing of a cluster that has uploaded segments. Such a store is the wrong one, and
// its lack of an object proves nothing.
func (m *Manager) checkPresent(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	image := m.o.Cluster.Image() // first: a head is committed after its objects
	if dirs, err := m.o.Store.Dirs(ctx, image.ClusterID()); err != nil || len(dirs) > 0 {
		return err
	}
	for t := range image.TopicsFrom("") {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Remote != nil && !p.Remote.Empty() }) {
			return fmt.Errorf("%s has no objects of this cluster, although topic %s has uploaded some; check that it is the store of the "+
				"other brokers, and that it is mounted; if its objects are gone for good, turn that topic's tiered storage off and on", m.o.Store, t.Name)
		}
	}
	return nil
}

func (m *Manager) confirmMissing(ctx context.Context) error {
	if err := m.o.Cluster.Sync(ctx); err != nil {
		return fmt.Errorf("the metadata may be stale: %w", err)
	}
	return m.checkPresent(ctx)
}
