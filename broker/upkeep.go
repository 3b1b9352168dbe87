package broker

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"time"

	apiadmin "github.com/weirstream/weir/broker/internal/api/admin"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/internal/env"
)

// maintain forgets idle producers now and then until ctx ends.
func (p *parts) maintain(ctx context.Context) error {
	ticker := time.NewTicker(p.node.settings.producerCheck)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			idle := p.configs.node(p.controller.Image()).millis("producer.id.expiration.ms")
			p.replicas.Each(func(q *partition.Partition) { q.ExpireProducers(idle) })
		}
	}
}

// widenEvery is how often topics of the cluster are looked for that lack replicas.
const widenEvery = 5 * time.Second

// widen gives the topics of the cluster itself their replicas as brokers join. The node that leads the metadata does.
func (p *parts) widen(ctx context.Context) error {
	due, stop := env.Every(p.node.env.Clock, widenEvery)
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-due:
		}
		image := p.controller.Image()
		if len(image.Brokers()) < 2 || !p.controller.Leads() {
			continue
		}
		now := p.configs.node(image)
		var c metadata.Reassign
		for name, key := range map[string]string{
			metadata.ConsumerOffsets: "offsets.topic.replication.factor", metadata.TransactionState: "transaction.state.log.replication.factor",
		} {
			if t, ok := image.Topic(name); ok {
				c.Partitions = append(c.Partitions, image.Widen(t, int32(now.int(key)))...)
			}
		}
		if len(c.Partitions) == 0 {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, widenEvery)
		if _, err := p.controller.Propose(limited, c); err != nil {
			p.node.logger.Debug("internal topics keep their replicas", slog.Any("error", err))
		}
		cancel()
	}
}

// logDirs describes the data directory for DescribeLogDirs.
func (p *parts) logDirs() []apiadmin.LogDir {
	dir := apiadmin.LogDir{Path: p.node.settings.dir, Total: -1, Usable: -1, Err: p.dir.Err(), Report: p.dirStatus}
	if total, free, err := p.dir.Space(); err == nil {
		dir.Total, dir.Usable = total, free
	}
	p.replicas.Each(func(q *partition.Partition) {
		dir.Partitions = append(dir.Partitions, apiadmin.LogSize{Topic: q.Topic(), Partition: q.Index(), Bytes: q.Status().Size})
	})
	return []apiadmin.LogDir{dir}
}

func portOf(a net.Addr) (int32, error) {
	_, text, err := net.SplitHostPort(a.String())
	if err != nil {
		return 0, fmt.Errorf("address %s: %w", a, err)
	}
	n, err := strconv.ParseUint(text, 10, 16)
	return int32(n), err
}
