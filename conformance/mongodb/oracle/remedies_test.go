package oracle

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/weirstream/weir/internal/testing/testkit"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/weirstream/weir/conformance/rig"
)

// TestRemediesThroughAMongos does what the records cannot carry. Each collection must then end equal by itself. Only with a pipeline for
// the copy, or with ids whose types change on a route that cannot follow them, may it have a condition whose remedy makes it equal.
func TestRemediesThroughAMongos(t *testing.T) {
	testkit.Soak(t, "it runs five servers, and waits for them to truncate their oplogs")
	cluster := rig.StartShardedMongoDB(t, "--oplogSize=1", "--oplogMinRetentionHours=1", "--syncdelay=1", "--setParameter=minSnapshotHistoryWindowInSeconds=10")
	c, end := newCounts(t), *first+*seeds
	for from := *first; from < end; from += seedsAtOnce {
		runSeeds(t, cluster, c, from, min(from+seedsAtOnce, end))
	}
}

// seedsAtOnce is how many seeds share the cluster. They overlap their waits for the mongos, which holds back each event for up to a second.
const seedsAtOnce = 5

// runSeeds runs the seeds [from, to) side by side. The oplogs roll over once, while all their sources are stopped.
func runSeeds(t *testing.T, cluster *rig.MongoDB, c *counts, from, to uint64) {
	t.Helper()
	var running, reading sync.WaitGroup
	rolled := make(chan struct{})
	defer running.Wait()
	defer close(rolled)
	for seed := from; seed < to; seed++ {
		reading.Add(1)
		stopped := sync.OnceFunc(reading.Done)
		running.Go(func() {
			defer stopped() // also if the seed fails before
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				r := newRoute(seed)
				r.partitions, r.twins, r.skipsLoss, r.sharesSource = 3, r.followsTwins(), true, true
				startSite(t, r, cluster, c).runSteps(func() {
					stopped()
					<-rolled
				})
			})
		})
	}
	reading.Wait()
	rollOplog(t, cluster)
}

func (s *site) runSteps(awaitRollover func()) {
	s.settle()
	s.addPartitions()
	s.checkEqual("partitions added")

	s.generator.twins = true
	s.whileStopped("sink", func() {
		s.endMoves()
		s.writeSome(300)
	})
	s.checkOrRepair("sink is behind")

	s.whileStopped("source", func() {
		s.writeSome(200)
		awaitRollover()
	})
	s.checkRepaired("history lost")

	s.dropCollection()
	s.checkRepaired("collection dropped")
}

func (s *site) writeSome(steps int) {
	for range steps {
		s.step()
	}
}

// request repeats a request until the worker accepts it.
func (s *site) request(method, path string) {
	s.t.Helper()
	rig.Eventually(s.t, method+" "+path, func(context.Context) error {
		if status, text := s.worker.Request(method, "/connectors/"+path, nil); status == 0 || status >= http.StatusMultipleChoices { //nolint:contextcheck // the rig uses the context of the test
			return fmt.Errorf("%d %s", status, text)
		}
		return nil
	})
}

func (s *site) whileStopped(connector string, do func()) {
	s.t.Helper()
	s.request("PUT", connector+"/stop")
	rig.Wait(s.t, "the stop", func() bool {
		status := s.worker.Status(connector)
		return strings.Contains(status, "STOPPED") && strings.Contains(status, `"tasks":[]`)
	})
	do()
	s.request("PUT", connector+"/resume")
}

// rollOplog makes a shard lose its history up to now. At other times the shards keep theirs, so that no seed loses it to another's writes.
func rollOplog(t *testing.T, cluster *rig.MongoDB) {
	t.Helper()
	const historyLost = 286
	setRetention(t, cluster, 0)
	defer setRetention(t, cluster, 1)
	ctx, database, filler := t.Context(), cluster.Client.Database("filler"), doc("text", strings.Repeat("x", 100_000))
	now := (&workload{t: t, client: cluster.Client}).now()
	rig.Wait(t, "the oplog to roll over", func() bool {
		_, err := database.Collection("weir_offsets").InsertMany(ctx, []bson.D{filler, filler, filler}) // no source reads it
		stream, failed := database.Watch(ctx, bson.A{doc("$match", doc("none", true))}, options.ChangeStream().SetStartAtOperationTime(&now))
		if failed == nil {
			_, _ = stream.TryNext(ctx), stream.TryNext(ctx) // the first response of a mongos is empty
			failed = errors.Join(err, stream.Err(), stream.Close(ctx))
		}
		lost, ok := errors.AsType[mongo.ServerError](failed)
		return ok && lost.HasErrorCode(historyLost)
	})
}

// setRetention sets for how many hours the shards keep their oplogs at least.
func setRetention(t *testing.T, cluster *rig.MongoDB, hours float64) {
	t.Helper()
	var list struct{ Shards []struct{ Host string } }
	if err := cluster.Client.Database("admin").RunCommand(t.Context(), doc("listShards", 1)).Decode(&list); err != nil {
		t.Fatal(err)
	}
	for _, shard := range list.Shards {
		_, address, _ := strings.Cut(shard.Host, "/")
		client := must(mongo.Connect(options.Client().SetHosts([]string{address}).SetDirect(true)))
		err := client.Database("admin").RunCommand(t.Context(), doc("replSetResizeOplog", 1, "minRetentionHours", hours)).Err()
		if err := errors.Join(err, client.Disconnect(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
}

func (s *site) drop(c *mongo.Collection) {
	rig.Eventually(s.t, "drop "+c.Name(), func(ctx context.Context) error { return c.Drop(ctx) })
}

func (s *site) dropCollection() {
	n := pick(s.faultRand, s.captured()...)
	s.drop(s.collection(n))
	s.collections = slices.DeleteFunc(s.collections, func(other namespace) bool { return other == n })
	s.create(n, s.sizes[n])
	s.writeSome(100)
}

func (s *site) addPartitions() {
	s.whileStopped("sink", func() {
		// A sink takes no partition for a new one in its first seconds.
		must(s.target.Client.Database(s.database("copy")).Collection("weir_offsets").UpdateMany(s.t.Context(), doc(), doc("$unset", doc("since", ""))))
		s.writeSome(200)
		rig.Eventually(s.t, "add partitions", func(ctx context.Context) error {
			var topics []string
			for _, n := range s.captured() {
				topics = append(topics, n.topic())
			}
			_, err := kadm.NewClient(s.kafka).UpdatePartitions(ctx, s.partitions+2, topics...)
			return err
		})
		s.request("POST", "source/restart?includeTasks=true") // its producer would notice them only after minutes
		s.writeSome(200)
	})
}

// endMoves spares the seed the ten minutes for which the sink logs changes after partitions were added.
func (s *site) endMoves() {
	offsets := s.target.Client.Database(s.database("copy")).Collection("weir_offsets")
	must(offsets.UpdateMany(s.t.Context(), doc("moves_until", doc("$exists", true)), doc("$set", doc("moves_until", time.Now().UnixMilli()))))
}

// settle waits until the sink has written all changes so far, and the snapshot.
func (s *site) settle() {
	s.t.Helper()
	s.awaitMarker(s.mark())
	s.await(func(context.Context) error {
		if _, offsets := s.worker.Request("GET", "/connectors/source/offsets", nil); strings.Contains(offsets, `"copy"`) || strings.Contains(offsets, `"repairs"`) { //nolint:contextcheck // the rig uses the context of the test
			return errors.New("the snapshot or a repair is unfinished")
		}
		return nil
	})
	s.awaitSink(s.read("seed"))
}

type condition struct{ Code, Table, Severity string }

func (s *site) conditions() (all []condition) {
	s.t.Helper()
	for _, connector := range []string{"source", "sink"} {
		var status struct{ Conditions []condition }
		if err := json.Unmarshal([]byte(s.worker.Status(connector)), &status); err != nil {
			s.t.Fatal(err)
		}
		for _, c := range status.Conditions {
			c.Table = strings.TrimPrefix(c.Table, s.database("copy")+".")
			all = append(all, c)
		}
	}
	return all
}

// differences returns a document that differs for each topic that has one. It ignores the order of fields.
func (s *site) differences() map[string]identity {
	s.t.Helper()
	copied, original, found := must(s.readCopy(s.t.Context(), s.target.Client)), must(s.readSource(s.t.Context())), map[string]identity{}
	for _, documents := range []content{copied, original} {
		for id := range documents {
			if copied[id] == nil || original[id] == nil || !bytes.Equal(sorted(copied[id]), sorted(original[id])) {
				found[id.topic] = id
			}
		}
	}
	return found
}

// checkNoneDiffers fails if the status says of a copy that it differs.
func (s *site) checkNoneDiffers() {
	s.t.Helper()
	if all := s.conditions(); slices.ContainsFunc(all, func(c condition) bool { return c.Severity == "data_differs" }) {
		s.t.Fatalf("the copies are equal, but have the conditions %v", all)
	}
}

func (s *site) checkEqual(step string) {
	s.t.Helper()
	if s.settle(); len(s.differences()) > 0 || slices.ContainsFunc(s.conditions(), func(c condition) bool { return c.Code == "partitions_added" }) {
		s.t.Fatalf("%s: %v differ, with the conditions %v", step, s.differences(), s.conditions())
	}
	s.checkNoneDiffers()
	s.counts.add(step + ": equal")
}

// checkRepaired waits for the source's repairs, and for the sink's sweeps, which follow its commits.
func (s *site) checkRepaired(step string) {
	s.t.Helper()
	if s.settle(); !s.copyPipeline {
		s.await(func(context.Context) error {
			unordered := slices.ContainsFunc(s.conditions(), func(c condition) bool { return c.Code == "order_unknown" }) //nolint:contextcheck // the rig uses the context of the test
			if found := s.differences(); len(found) > 0 && (s.followsTwins() || !unordered) {                             //nolint:contextcheck // see above
				return fmt.Errorf("%s: %v differ", step, found)
			}
			return nil
		})
	}
	s.checkOrRepair(step)
}

func (s *site) checkOrRepair(step string) {
	s.t.Helper()
	s.settle()
	differences, conditions := s.differences(), s.conditions()
	s.t.Logf("%s: %v differ, with the conditions %v", step, differences, conditions)
	for topic, id := range differences {
		if !slices.ContainsFunc(conditions, func(c condition) bool { return c.Table == topic || c.Code == "copy_differs" && c.Table == "" }) {
			s.t.Fatalf("%v differs in silence", id)
		}
	}
	if len(differences) == 0 {
		s.checkNoneDiffers()
		s.counts.add(step + ": equal")
		return
	}
	s.whileStopped("source", func() {
		s.awaitSink(s.read("seed"))
		for _, n := range s.captured() {
			s.drop(s.target.Client.Database(s.database("copy")).Collection(n.topic()))
		}
		s.request("POST", "sink/restart?includeTasks=true")
		s.request("DELETE", "source/offsets")
	})
	if s.settle(); len(s.differences()) > 0 {
		s.t.Fatalf("after the remedy, %v differ", s.differences())
	}
	s.checkNoneDiffers()
	s.counts.add(step + ": repaired")
}
