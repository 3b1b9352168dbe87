package broker_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/broker/internal/controller"
	"github.com/weirstream/weir/internal/env"
)

// copyOf is a backup of a disk.
func copyOf(disk *env.MemFS) *env.MemFS {
	backup, _ := disk.Crash(env.KeepAll, 1)
	return backup
}

// TestARestoredBrokerDoesNotRollTheOthersBack: the leader comes back with a copy from before its last start.
func TestARestoredBrokerDoesNotRollTheOthersBack(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(disks []*env.MemFS, nodes []*running){
		"all lose their power": cutPower,
		"it is the last to be shut down": func(_ []*env.MemFS, nodes []*running) {
			nodes[2].stop()
			nodes[1].stop()
			nodes[0].stop()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := env.NewMemNetwork()
				disks, nodes := three(t, network)
				client := clientOfAll(t, network)
				createOn(t, client, "t", []int32{1, 2, 3})
				produceSome(t, client, "t", 2)
				backup := copyOf(disks[0])
				nodes[0].stop()
				nodes[0] = voter(t, network, 1, disks[0])
				awaitISR(t, client, "t", 3)
				produceSome(t, client, "t", 8)
				end(disks, nodes)
				disks[0] = backup
				startAll(t, network, disks)
				if at := produceSome(t, clientOfAll(t, network), "t", 1); at != 10 {
					t.Errorf("the eleventh record has offset %d", at)
				}
				awaitISR(t, client, "t", 3)
			})
		})
	}
}

// TestAClusterStartsFromOneBackup, made of all brokers at once or of one after the other.
func TestAClusterStartsFromOneBackup(t *testing.T) {
	t.Parallel()
	for name, rolling := range map[string]bool{"at once": false, "one after the other": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := env.NewMemNetwork()
				disks, nodes := three(t, network)
				client := clientOfAll(t, network)
				createOn(t, client, "t", []int32{1, 2, 3})
				produceSome(t, client, "t", 5)
				var backups []*env.MemFS
				for i := range nodes {
					if rolling {
						nodes[i].stop()
					}
					backups = append(backups, copyOf(disks[i]))
					if rolling {
						nodes[i] = voter(t, network, i+1, disks[i])
						awaitISR(t, client, "t", 3)
					}
				}
				produceSome(t, client, "t", 5)
				cutPower(disks, nodes)
				startAll(t, network, backups)
				client = clientOfAll(t, network)
				if at := produceSome(t, client, "t", 1); at != 5 {
					t.Errorf("the record after those of the backup has offset %d", at)
				}
				awaitISR(t, client, "t", 3)
			})
		})
	}
}

// TestARestoreGivesOutNoProducerIDTwice: the producer that got it first may still run, or its batches be in a newer log.
func TestARestoreGivesOutNoProducerIDTwice(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network, disk := env.NewMemNetwork(), env.NewMemFS()
		first := simulated(t, network, "a", disk, nil)
		first.isReady(t)
		backup := copyOf(disk)
		before, _, err := caller(t, network, "a:9092").ProducerID(t.Context())
		first.stop()
		time.Sleep(time.Second)
		simulated(t, network, "a", backup, nil).isReady(t)
		after, _, err2 := caller(t, network, "a:9092").ProducerID(t.Context())
		if err := errors.Join(err, err2); err != nil || after < before+1000 {
			t.Errorf("producer id %d after %d: %v", after, before, err)
		}
	})
}

// filesIn lists a directory.
func filesIn(t *testing.T, disk *env.MemFS, dir string) (paths []string) {
	t.Helper()
	entries, err := disk.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		paths = append(paths, dir+"/"+e.Name())
	}
	return paths
}

// contentsOf returns the files of t-0 whose names have a suffix, one after the other.
func contentsOf(t *testing.T, disk *env.MemFS, suffix string) (all string) {
	t.Helper()
	for _, path := range filesIn(t, disk, "/data/t-0") {
		if strings.HasSuffix(path, suffix) {
			data, err := env.ReadFile(disk, path)
			if err != nil {
				t.Fatal(err)
			}
			all += strings.TrimRight(string(data), "\x00")
		}
	}
	return all
}

// TestAnIntactBrokerIsNotTakenForRestored: it is the last in the ISR and has every record. Only its epoch is gone.
func TestAnIntactBrokerIsNotTakenForRestored(t *testing.T) {
	t.Parallel()
	for name, gone := range map[string][]string{
		"hidden files were not copied": {".weir_broker_epoch", ".kafka_cleanshutdown", ".weir_metadata_position"},
		"its metadata log is gone":     {"__cluster_metadata-0"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := env.NewMemNetwork()
				disks, nodes := joinedThree(t, network)
				nodes[0].stop()
				nodes[0] = joining(t, network, "a", "", disks[0])
				nodes[0].isReady(t)
				client := clientOfAll(t, network)
				createOn(t, client, "u", []int32{1, 2})
				produceSome(t, client, "u", 2)
				nodes[1].stop()
				produceSome(t, client, "u", 8)
				nodes[0].stop()
				for _, name := range gone {
					if err := disks[0].RemoveAll("/data/" + name); err != nil {
						t.Fatal(err)
					}
				}
				joining(t, network, "b", "c", disks[1]).isReady(t)
				joining(t, network, "a", "", disks[0])
				client = caller(t, network, "c:9092")
				awaitISR(t, client, "u", 2)
				if at := produceSome(t, client, "u", 1); at != 10 {
					t.Errorf("the eleventh record has offset %d", at)
				}
			})
		})
	}
}

// TestAFollowerSavesWhatALiveCopyLacks: the copy has the epoch of the last run, and the follower's high watermark was not
// checkpointed yet. A late follower has been fenced meanwhile.
func TestAFollowerSavesWhatALiveCopyLacks(t *testing.T) {
	t.Parallel()
	for _, late := range []time.Duration{0, 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			network := env.NewMemNetwork()
			disks, nodes := three(t, network)
			client := clientOfAll(t, network)
			createOn(t, client, "t", []int32{1, 2})
			produceSome(t, client, "t", 2)
			backup := copyOf(disks[0])
			produceSome(t, client, "t", 8)
			cutPower(disks, nodes)
			voter(t, network, 1, backup)
			voter(t, network, 3, disks[2])
			time.Sleep(late)
			voter(t, network, 2, disks[1]).isReady(t)
			time.Sleep(2 * time.Second)
			awaitISR(t, client, "t", 2)
			if saved := strings.Count(contentsOf(t, disks[1], "-stray"), "value"); saved != 8 {
				t.Errorf("%v late: %d records are saved", late, saved)
			}
		})
	}
}

// TestABrokerThatIsAheadOfARestoredMajority saves what it has and ends up like the others, although they have used its raft
// terms, leader epochs and offsets again.
func TestABrokerThatIsAheadOfARestoredMajority(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ snapshot, together bool }{{false, false}, {true, false}, {false, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := env.NewMemNetwork()
				disks, nodes := three(t, network)
				createOn(t, clientOfAll(t, network), "t", []int32{1, 2, 3})
				produceSome(t, clientOfAll(t, network), "t", 2)
				cutPower(disks, nodes)
				backups := []*env.MemFS{copyOf(disks[0]), copyOf(disks[1])}
				nodes = startAll(t, network, disks)
				client := clientOfAll(t, network)
				createOn(t, client, "later", []int32{3})
				produceSome(t, client, "later", 1)
				produceSome(t, client, "t", 8)
				if c.snapshot {
					forceSnapshot(t, kadm.NewClient(client), "t")
				}
				time.Sleep(time.Second)
				cutPower(disks, nodes)

				nodes = startAll(t, network, backups)
				produceSome(t, clientOfAll(t, network), "t", 8)
				disks = append(backups, disks[2])
				if c.together { // either history may be elected
					cutPower(backups, nodes)
					disks = append(backups, disks[2])
					voter(t, network, 1, disks[0])
					voter(t, network, 2, disks[1])
				}
				voter(t, network, 3, disks[2]).isReady(t)
				time.Sleep(30 * time.Second)
				client = clientOfAll(t, network)
				awaitISR(t, client, "t", 3)
				produceSome(t, client, "t", 1)
				saved := 0
				for i, disk := range disks {
					saved += strings.Count(contentsOf(t, disk, "-stray"), "value")
					if contentsOf(t, disk, ".log") != contentsOf(t, disks[0], ".log") {
						t.Errorf("the logs of brokers 1 and %d differ", i+1)
					}
				}
				if saved < 8 || len(namesIn(t, disks[2], "later-0")) != 1 {
					t.Errorf("%d records are saved; broker 3 has %v", saved, namesIn(t, disks[2], "-0"))
				}
			})
		})
	}
}

// TestTwoForkedVotersRejoinTheThird, which is the sole voter meanwhile, and sends them a snapshot in which they still vote.
func TestTwoForkedVotersRejoinTheThird(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := env.NewMemNetwork()
		disks, nodes := three(t, network)
		createOn(t, clientOfAll(t, network), "t", []int32{1, 2, 3})
		cutPower(disks, nodes)
		backups := []*env.MemFS{copyOf(disks[0]), copyOf(disks[1])}
		for range 3 { // for a higher term than the restored pair will have
			cutPower(disks, startAll(t, network, disks))
		}
		nodes = startAll(t, network, disks)
		for range 3 {
			forceSnapshot(t, kadm.NewClient(clientOfAll(t, network)), "t")
			time.Sleep(time.Second)
		}
		cutPower(disks, nodes)
		nodes = startAll(t, network, backups)
		time.Sleep(2 * time.Second)
		cutPower(backups, nodes)

		voter(t, network, 3, disks[2])
		voter(t, network, 1, backups[0])
		time.Sleep(3 * time.Second)
		voter(t, network, 2, backups[1])
		time.Sleep(20 * time.Second)
		awaitISR(t, caller(t, network, "c:9092"), "t", 3)
		if strays := namesIn(t, disks[2], "-stray"); len(strays) > 0 {
			t.Error("broker 3 has set aside", strays)
		}
	})
}

// TestAForkOfOneFailoverIsFound: the lost part of the metadata has no registration, and the restored pair uses its leader epoch again.
func TestAForkOfOneFailoverIsFound(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := env.NewMemNetwork()
		disks, nodes := three(t, network)
		client := clientOfAll(t, network)
		createOn(t, client, "t", []int32{1, 2, 3})
		produceSome(t, client, "t", 2)
		backups := []*env.MemFS{copyOf(disks[0]), copyOf(disks[1])}
		nodes[0].stop()
		produceSome(t, client, "t", 8)
		cutPower(disks, nodes)
		startAll(t, network, backups)
		client = clientOfAll(t, network)
		produceSome(t, client, "t", 8)
		voter(t, network, 3, disks[2]).isReady(t)
		awaitISR(t, client, "t", 3)
		produceSome(t, client, "t", 1)
		if contentsOf(t, disks[2], ".log") != contentsOf(t, backups[0], ".log") || contentsOf(t, disks[2], "-stray") == "" {
			t.Error("the logs of brokers 1 and 3 differ, or nothing is saved")
		}
	})
}

// TestAVoterDoesNotFollowABackupOfTheSoleVoter, for which it is still an observer.
func TestAVoterDoesNotFollowABackupOfTheSoleVoter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := env.NewMemNetwork()
		disks := []*env.MemFS{env.NewMemFS(), env.NewMemFS()}
		first := joining(t, network, "a", "", disks[0])
		first.isReady(t)
		joining(t, network, "b", "a", disks[1]).isReady(t)
		client := clientOfAll(t, network)
		createOn(t, client, "t", []int32{1, 2})
		backup := copyOf(disks[0])
		joining(t, network, "c", "a", env.NewMemFS()).isReady(t)
		time.Sleep(5 * time.Second) // until all three vote
		produceSome(t, client, "t", 5)
		first.stop()
		joining(t, network, "a", "", backup)
		time.Sleep(15 * time.Second)
		if at := produceSome(t, caller(t, network, "c:9092"), "t", 1); at != 5 || len(namesIn(t, disks[1], "-stray")) > 0 {
			t.Errorf("the sixth record has offset %d; broker 2 has set aside %v", at, namesIn(t, disks[1], "-stray"))
		}
	})
}

// TestAVoterWithoutItsPositionDoesNotFollowABackupOfTheSoleVoter, as at the first start after an upgrade.
func TestAVoterWithoutItsPositionDoesNotFollowABackupOfTheSoleVoter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := env.NewMemNetwork()
		disks := []*env.MemFS{env.NewMemFS(), env.NewMemFS(), env.NewMemFS()}
		nodes := []*running{joining(t, network, "a", "", disks[0])}
		nodes[0].isReady(t)
		nodes = append(nodes, joining(t, network, "b", "a", disks[1]))
		nodes[1].isReady(t)
		client := clientOfAll(t, network)
		backup := copyOf(disks[0])
		nodes = append(nodes, joining(t, network, "c", "a", disks[2]))
		nodes[2].isReady(t)
		time.Sleep(5 * time.Second) // until all three vote
		createOn(t, client, "t", []int32{2, 3})
		produceSome(t, client, "t", 5)
		cutPower(disks, nodes)
		if err := disks[1].Remove("/data/" + controller.PositionFile); err != nil {
			t.Fatal(err)
		}
		joining(t, network, "a", "", backup).isReady(t)
		joining(t, network, "b", "a", disks[1])
		time.Sleep(15 * time.Second) // in which broker 2 must not follow the backup
		joining(t, network, "c", "a", disks[2])
		time.Sleep(30 * time.Second) // until the two voters have a leader
		if at := produceSome(t, caller(t, network, "b:9092"), "t", 1); at != 5 {
			t.Errorf("the sixth record has offset %d", at)
		}
	})
}

// TestTwoBrokersDoNotFollowABackupOfTheFirst from before they had joined, which starts first and does not list them.
func TestTwoBrokersDoNotFollowABackupOfTheFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := env.NewMemNetwork()
		disks := []*env.MemFS{env.NewMemFS(), env.NewMemFS(), env.NewMemFS()}
		nodes := []*running{joining(t, network, "a", "", disks[0])}
		nodes[0].isReady(t)
		client := caller(t, network, "a:9092")
		createOn(t, client, "t", []int32{1})
		backup := copyOf(disks[0])
		for i, name := range []string{"b", "c"} {
			nodes = append(nodes, joining(t, network, name, "a", disks[i+1]))
			nodes[i+1].isReady(t)
		}
		if _, err := kadm.NewClient(client).AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"t": {0: {1, 2, 3}}}); err != nil {
			t.Fatal(err)
		}
		awaitISR(t, client, "t", 3)
		time.Sleep(5 * time.Second) // until all three vote
		produceSome(t, client, "t", 5)
		cutPower(disks, nodes)

		joining(t, network, "a", "", backup).isReady(t)
		joining(t, network, "b", "a", disks[1])
		time.Sleep(10 * time.Second)
		joining(t, network, "c", "a", disks[2]).isReady(t)
		time.Sleep(10 * time.Second)
		if at := produceSome(t, caller(t, network, "c:9092"), "t", 1); at != 5 {
			t.Errorf("the sixth record has offset %d", at)
		}
		refusesWrites(t, network, "t")
	})
}

// TestTheFirstBrokerLosesItsMetadataAndStartsFirst: it bootstraps a log with the id of its cluster, which the others must not take.
func TestTheFirstBrokerLosesItsMetadataAndStartsFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := env.NewMemNetwork()
		disks, nodes := joinedThree(t, network)
		cutPower(disks, nodes)
		if err := disks[0].RemoveAll("/data/__cluster_metadata-0"); err != nil {
			t.Fatal(err)
		}
		joining(t, network, "a", "", disks[0]).isReady(t)
		joining(t, network, "b", "a", disks[1])
		time.Sleep(10 * time.Second)
		joining(t, network, "c", "a", disks[2]).isReady(t)
		isWhole(t, network, "c")
	})
}

// TestABackupWhoseLogsAreNewerThanItsMetadata, as any copy of a running broker: their leader epochs must not look like damage.
func TestABackupWhoseLogsAreNewerThanItsMetadata(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := env.NewMemNetwork()
		disks, nodes := three(t, network)
		client := clientOfAll(t, network)
		createOn(t, client, "t", []int32{1, 2, 3})
		produceSome(t, client, "t", 2)
		backups := []*env.MemFS{copyOf(disks[0]), copyOf(disks[1]), copyOf(disks[2])}
		for range 2 {
			nodes[0].stop()
			nodes[0] = voter(t, network, 1, disks[0])
			awaitISR(t, client, "t", 3)
		}
		produceSome(t, client, "t", 3)
		cutPower(disks, nodes)
		for i, disk := range disks {
			for _, path := range filesIn(t, disk, "/data/t-0") {
				data, err := env.ReadFile(disk, path)
				if err := errors.Join(err, env.WriteFile(backups[i], path, data)); err != nil {
					t.Fatal(err)
				}
			}
		}
		nodes = startAll(t, network, backups)
		client = clientOfAll(t, network)
		if at := produceSome(t, client, "t", 1); at != 5 {
			t.Errorf("the sixth record has offset %d", at)
		}
		nodes[2].stop()
		voter(t, network, 3, env.NewMemFS()).isReady(t)
		awaitISR(t, client, "t", 3)
	})
}

// TestADamagedTopicIDEmptiesNoOtherReplica: the leader sets its directory aside, and must not lead the empty log.
func TestADamagedTopicIDEmptiesNoOtherReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := env.NewMemNetwork()
		disks, nodes := three(t, network)
		createOn(t, clientOfAll(t, network), "t", []int32{1, 2, 3})
		produceSome(t, clientOfAll(t, network), "t", 5)
		cutPower(disks, nodes)
		if err := env.WriteFile(disks[0], "/data/t-0/partition.metadata", []byte("version: 0\ntopic_id: AQAAAAAAAAAAAAAAAAAAAA")); err != nil {
			t.Fatal(err)
		}
		startAll(t, network, disks)
		if at := produceSome(t, clientOfAll(t, network), "t", 1); at != 5 {
			t.Errorf("the sixth record has offset %d", at)
		}
	})
}
