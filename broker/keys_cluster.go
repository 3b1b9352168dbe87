package broker

import "github.com/weirstream/weir/internal/config"

// clusterKeys say how several nodes are one cluster.
func clusterKeys() []config.Key {
	return []config.Key{
		{Name: "controller.quorum.voters", Type: config.List, NoDefault: true, Doc: "id@host:port of each node that founds the cluster, on their listeners for brokers. An empty node founds one when all of them are there and empty."},
		{Name: "controller.quorum.bootstrap.servers", Type: config.List, NoDefault: true, Doc: "host:port of nodes that know the cluster. An empty node joins it, or founds one where it is among these nodes and all of them are empty."},
		{Name: "broker.session.timeout.ms", Type: config.Int, Default: "3000", Min: new(int64(1000)), Doc: "How long a broker may be silent before others lead its partitions."},
		{Name: "replica.lag.time.max.ms", Type: config.Long, Default: "10000", Min: new(int64(1)), Doc: "How long a replica may be behind its leader and still count as in sync: acks=all waits for it."},
		{Name: "replica.fetch.wait.max.ms", Type: config.Int, Default: "500", Min: new(int64(1)), Doc: "How long a follower waits for new records before it asks again."},
		{Name: "replica.fetch.response.max.bytes", Type: config.Int, Default: "4194304", Min: new(int64(1)), Doc: "The most bytes that a leader sends a follower at a time, unless one batch is larger."},
		{Name: "auto.leader.rebalance.enable", Type: config.Bool, Default: "true", Doc: "Whether partitions go back to their first replica once that is in sync again."},
		{Name: "leader.imbalance.check.interval.seconds", Type: config.Long, Default: "30", Min: new(int64(1)), Doc: "How often partitions are looked for that could go back."},
		{Name: "metadata.log.max.record.bytes.between.snapshots", Type: config.Long, Default: "1048576", Min: new(int64(1)), Doc: "How many bytes of metadata changes may follow a snapshot before the next one is taken. One is taken after 1,000 changes in any case."},
		{Name: "controlled.shutdown.enable", Type: config.Bool, Default: "true", Doc: "Whether a node hands over what it leads before it stops."},
	}
}
