package broker_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
)

// joining runs a broker on a machine as with --join, or without it where seed is "".
func joining(t *testing.T, network *env.MemNetwork, machine, seed string, disk *env.MemFS, settings ...string) *running {
	t.Helper()
	properties := map[string]string{}
	for pair := range slices.Chunk(settings, 2) {
		properties[pair[0]] = pair[1]
	}
	if seed != "" {
		properties["controller.quorum.bootstrap.servers"] = seed + ":9092"
	}
	return simulated(t, network, machine, disk, properties)
}

// joinedThree is the cluster of docs/cluster.md on the machines a, b and c, with five records in the topic t. The brokers
// get the given keys and values.
func joinedThree(t *testing.T, network *env.MemNetwork, settings ...string) (disks []*env.MemFS, nodes []*running) {
	t.Helper()
	for i, seed := range []string{"", "a", "a"} {
		disks = append(disks, env.NewMemFS())
		nodes = append(nodes, joining(t, network, string(rune('a'+i)), seed, disks[i], settings...))
		nodes[i].isReady(t)
	}
	time.Sleep(5 * time.Second) // until all three vote
	client := clientOfAll(t, network)
	createOn(t, client, "t", []int32{1, 2, 3})
	produceSome(t, client, "t", 5)
	return disks, nodes
}

// isWhole checks that a cluster has three brokers in sync, and the records of joinedThree.
func isWhole(t *testing.T, network *env.MemNetwork, machine string) {
	t.Helper()
	client := caller(t, network, machine+":9092")
	awaitISR(t, client, "t", 3)
	if at := produceSome(t, client, "t", 1); at != 5 {
		t.Errorf("the sixth record has offset %d", at)
	}
	if brokers, err := kadm.NewClient(client).ListBrokers(t.Context()); err != nil || !slices.Equal(brokers.NodeIDs(), []int32{1, 2, 3}) {
		t.Error(brokers, err)
	}
}

// TestTheFirstBrokerRejoinsByItsUsualCommand, which has no --join.
func TestTheFirstBrokerRejoinsByItsUsualCommand(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(disk *env.MemFS) error{
		"its disk is new":          func(disk *env.MemFS) error { return disk.RemoveAll("/data") },
		"its metadata log is gone": func(disk *env.MemFS) error { return disk.RemoveAll("/data/__cluster_metadata-0") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := env.NewMemNetwork()
				disks, nodes := joinedThree(t, network)
				nodes[0].stop()
				if err := lose(disks[0]); err != nil {
					t.Fatal(err)
				}
				nodes[0] = joining(t, network, "a", "", disks[0])
				isWhole(t, network, "b")
				nodes[0].stop()
				joining(t, network, "a", "", disks[0]).isReady(t)
				awaitISR(t, caller(t, network, "a:9092"), "t", 3)
			})
		})
	}
}

// refusesWrites checks that a node takes neither records nor topics, and that it says why.
func refusesWrites(t *testing.T, network *env.MemNetwork, topic string) {
	t.Helper()
	client := caller(t, network, "a:9092", kgo.DisableIdempotentWrite(), kgo.RequestRetries(0))
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr(); err == nil {
		t.Error("a record is taken")
	}
	r, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "another")
	if err == nil || !strings.Contains(r.ErrMessage, "move /data aside and keep it") {
		t.Errorf("a new topic: %v, %s", err, r.ErrMessage)
	}
}

// TestASecondClusterStopsTakingWrites: the old one was down when the emptied broker started, and calls only later.
func TestASecondClusterStopsTakingWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := env.NewMemNetwork()
		disks, nodes := joinedThree(t, network)
		cutPower(disks, nodes)
		disks[0] = env.NewMemFS()
		nodes[0] = joining(t, network, "a", "", disks[0])
		nodes[0].isReady(t)
		client := caller(t, network, "a:9092")
		createOn(t, client, "new", []int32{1})
		produceSome(t, client, "new", 1)

		nodes[1], nodes[2] = joining(t, network, "b", "a", disks[1]), joining(t, network, "c", "a", disks[2])
		nodes[1].isReady(t)
		nodes[2].isReady(t)
		refusesWrites(t, network, "new")
		if ends, err := kadm.NewClient(client).ListEndOffsets(t.Context(), "new"); err != nil || ends["new"][0].Offset != 1 {
			t.Error("its record:", ends, err)
		}

		isolate(network, 1)
		nodes[0].stop()
		nodes[0] = joining(t, network, "a", "", disks[0])
		nodes[0].isReady(t)
		refusesWrites(t, network, "new")

		nodes[0].stop()
		for _, path := range filesIn(t, disks[0], "/data") { // mv /data/* elsewhere
			if !strings.HasPrefix(path, "/data/.") {
				if err := disks[0].RemoveAll(path); err != nil {
					t.Fatal(err)
				}
			}
		}
		for _, other := range []string{"b", "c"} {
			network.Cut("a", other, false)
			network.Cut(other, "a", false)
		}
		joining(t, network, "a", "b", disks[0]).isReady(t)
		isWhole(t, network, "a")
	})
}

// TestABackupOfTheTimeAloneTakesNoWrites: it has the id of the cluster, and believes that it is the only voter.
func TestABackupOfTheTimeAloneTakesNoWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := env.NewMemNetwork()
		disk := env.NewMemFS()
		first := joining(t, network, "a", "", disk)
		first.isReady(t)
		createOn(t, caller(t, network, "a:9092"), "t", []int32{1})
		backup := copyOf(disk)
		joining(t, network, "b", "a", env.NewMemFS()).isReady(t)
		joining(t, network, "c", "a", env.NewMemFS()).isReady(t)
		time.Sleep(5 * time.Second) // until all three vote
		first.stop()
		joining(t, network, "a", "", backup).isReady(t)
		time.Sleep(3 * time.Second)
		refusesWrites(t, network, "t")
	})
}

// TestTheControllerComesBackEmptyBeforeItIsMissed, with the same cluster.id: the others still send it their heartbeats, and
// must not take its answers for their leader's.
func TestTheControllerComesBackEmptyBeforeItIsMissed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := env.NewMemNetwork()
		disks, nodes := joinedThree(t, network, "controlled.shutdown.enable", "false")
		about, err := kadm.NewClient(caller(t, network, "a:9092")).BrokerMetadata(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		nodes[0].stop()
		simulated(t, network, "a", env.NewMemFS(), map[string]string{"cluster.id": about.Cluster})
		isWhole(t, network, "b")
		for i, disk := range disks[1:] {
			if strays := namesIn(t, disk, "-stray"); len(strays) > 0 {
				t.Errorf("broker %d has set aside %v", i+2, strays)
			}
		}
	})
}

// TestAnObserverClaimsItsEmptiedVoter: with two brokers there is no leader that could.
func TestAnObserverClaimsItsEmptiedVoter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := env.NewMemNetwork()
		first := joining(t, network, "a", "", env.NewMemFS())
		first.isReady(t)
		joining(t, network, "b", "a", env.NewMemFS()).isReady(t)
		first.stop()
		joining(t, network, "a", "", env.NewMemFS()).isReady(t)
		createOn(t, caller(t, network, "a:9092"), "t", []int32{1})
		time.Sleep(5 * time.Second)
		refusesWrites(t, network, "t")
	})
}

// TestAStaleAddressStopsNoOtherNode that says in its configuration that it is another one.
func TestAStaleAddressStopsNoOtherNode(t *testing.T) {
	t.Parallel()
	for key, value := range map[string]string{"node.id": "7", "cluster.id": "4L6g3nShT-eMCtK--X86sw"} {
		t.Run(key, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := env.NewMemNetwork()
				_, nodes := joinedThree(t, network)
				nodes[0].stop()
				simulated(t, network, "a", env.NewMemFS(), map[string]string{key: value}).isReady(t)
				time.Sleep(5 * time.Second)
				client := caller(t, network, "a:9092")
				if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
					t.Fatal(err)
				}
				produceSome(t, client, "t", 1)
			})
		})
	}
}

// TestBrokersComeBackAtOtherAddresses, as long as one address leads each to another broker.
func TestBrokersComeBackAtOtherAddresses(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ machines, seeds [3]string }{
		"one has moved":           {[3]string{"a", "b", "z"}, [3]string{"", "a", "a"}},
		"the first has moved":     {[3]string{"x", "b", "c"}, [3]string{"", "a", "a"}},
		"all have moved":          {[3]string{"x", "y", "z"}, [3]string{"", "x", "x"}},
		"each knows the next one": {[3]string{"x", "y", "z"}, [3]string{"y", "z", ""}},
		"they have swapped":       {[3]string{"b", "c", "a"}, [3]string{"", "a", "a"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := env.NewMemNetwork()
				disks, nodes := joinedThree(t, network)
				cutPower(disks, nodes)
				for i := range nodes {
					nodes[i] = joining(t, network, c.machines[i], c.seeds[i], disks[i])
				}
				for _, n := range nodes {
					n.isReady(t)
				}
				isWhole(t, network, c.machines[0])
			})
		})
	}
}

// TestADiskIsReplacedAfterAddressesWereSwapped: the cluster calls the first broker at its address, and gives the others their ids by it.
func TestADiskIsReplacedAfterAddressesWereSwapped(t *testing.T) {
	t.Parallel()
	for emptied := range 3 {
		t.Run(fmt.Sprint(emptied+1), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				network := env.NewMemNetwork()
				disks, nodes := joinedThree(t, network)
				machines, seeds := []string{"b", "c", "a"}, []string{"", "b", "b"}
				for _, disk := range []*env.MemFS{nil, env.NewMemFS()} {
					cutPower(disks, nodes)
					disks[emptied] = cmp.Or(disk, disks[emptied])
					for i := range nodes {
						nodes[i] = joining(t, network, machines[i], seeds[i], disks[i])
					}
					time.Sleep(20 * time.Second) // until all are in sync and vote
				}
				isWhole(t, network, machines[emptied])
			})
		})
	}
}

// TestAVoterMovesWhileTheOthersRun with their old controller.quorum.voters, whether its own is corrected or not.
func TestAVoterMovesWhileTheOthersRun(t *testing.T) {
	t.Parallel()
	for _, listed := range []string{"c", "z"} {
		t.Run(listed, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := env.NewMemNetwork()
				disks, nodes := three(t, network)
				client := clientOfAll(t, network)
				createOn(t, client, "t", []int32{3, 2, 1})
				produceSome(t, client, "t", 5)
				nodes[2].stop()
				began := time.Now()
				simulated(t, network, "z", disks[2], map[string]string{
					"controller.quorum.voters": fmt.Sprintf("1@a:9093,2@b:9093,3@%s:9093", listed), "node.id": "3",
					"listeners": "PLAINTEXT://z:9092,CONTROLLER://z:9093",
				}).isReady(t)
				if took := time.Since(began); took > 2*time.Second {
					t.Errorf("it is in service after %v", took)
				}
				isWhole(t, network, "a")
			})
		})
	}
}
