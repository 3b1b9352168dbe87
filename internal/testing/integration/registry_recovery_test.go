//go:build integration

package integration_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/logdir"
	"github.com/weirstream/weir/internal/cluster/survivor"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/objectstore"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/internal/tools/admin/mirrorstate"
	"github.com/weirstream/weir/internal/tools/backup"
	"github.com/weirstream/weir/internal/tools/mirror"
	"github.com/weirstream/weir/registry"
)

type schemaID struct {
	context string
	id      int
}

// idOracle plays the producers, who remember every id that a registry has ever given them, while an operator loses and recovers the cluster.
type idOracle struct {
	*testing.T

	rand     *rand.Rand
	broker   *testcluster.Restorable
	api      http.Handler
	stop     func() // the registry
	log      *slog.Logger
	meanings map[schemaID]string
	last     map[string]int // by context, the id that was assigned last since the latest recovery
	backups  []objectstore.Store
	copies   []string // of the data directory
}

// newIDOracle starts a broker and a registry with one schema.
func newIDOracle(t *testing.T, seed uint64) *idOracle {
	o := &idOracle{
		T: t, rand: rand.New(rand.NewPCG(seed, 0)), broker: testcluster.StartRestorable(t, nil), meanings: map[schemaID]string{},
		log: slog.New(slog.NewTextHandler(testkit.KeptLog(t, "registry.log"), nil)), last: map[string]int{"": 0, ":.late:": 0},
	}
	o.startRegistry()
	o.register("")
	return o
}

// TestNoSchemaIDIsAssignedTwice takes all steps in a seeded order. A restore chooses any earlier point, so points are restored
// more than once, and also those of a restored cluster.
func TestNoSchemaIDIsAssignedTwice(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testkit.Size(1, 10)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			o := newIDOracle(t, seed)
			steps := o.steps()
			for _, i := range o.rand.Perm(testkit.Size(1, 2) * len(steps)) {
				if len(o.copies) == 0 || o.rand.IntN(3) == 0 {
					o.save()
				}
				o.register("")
				o.register(":.late:") // the first point lacks this context
				step := steps[i%len(steps)]
				t.Log(step.name)
				if step.run(); step.skips {
					clear(o.last)
				}
				o.register([]string{"", ":.late:"}[o.rand.IntN(2)])
				o.checkReaders()
			}
		})
	}
}

type recoveryStep struct {
	name  string
	skips bool // the next ids may follow a gap
	run   func()
}

func (o *idOracle) steps() []recoveryStep {
	stopped := func(step func()) func() {
		return func() {
			o.stop()
			step()
			o.startRegistry()
		}
	}
	restart := func() {
		o.broker.Stop()
		o.broker.Start()
	}
	return []recoveryStep{
		{"restart the broker", true, restart},
		{"restart the registry", false, stopped(func() {})},
		{"restart the broker and the registry", true, stopped(restart)},
		{"restore a backup", true, stopped(o.restoreBackup)},
		{"restore a backup under the registry", true, o.restoreBackup},
		{"restore a backup twice", true, stopped(o.restoreTwice)},
		{"restore the directory under the registry", true, o.restoreDirectory},
		{"restore the directory", true, stopped(o.restoreDirectory)},
		{"fail over", true, o.failOver},
	}
}

func (o *idOracle) config() registry.Config {
	return registry.Config{Brokers: []string{o.broker.Addr}, Logger: o.log}
}

func (o *idOracle) startRegistry() {
	r := valueOf(registry.New(o.config()))
	ctx, cancel := context.WithCancel(o.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := r.Run(ctx); err != nil {
			o.Error(err)
		}
	}()
	o.api, o.stop = r.Handler(), func() { cancel(); <-done }
	o.Cleanup(o.stop)
}

// request repeats a request while the registry cannot reach its topic, as serializers do.
func (o *idOracle) request(method, path, body string) (response string, err error) {
	o.Helper()
	awaitMirror(o.T, "an answer to "+path, func() bool {
		response, err = call(o.Context(), o.api, method, path, body)
		return err == nil || !strings.Contains(err.Error(), `"error_code":50`)
	})
	return response, err
}

func (o *idOracle) register(context string) {
	o.Helper()
	name := fmt.Sprintf("R%dx", len(o.meanings))
	response, err := o.request(http.MethodPost, "/subjects/"+context+name+"/versions", avroRequest(name, "a", ""))
	must(o.T, err)
	var got struct{ ID int }
	must(o.T, json.Unmarshal([]byte(response), &got))
	if earlier, used := o.meanings[schemaID{context, got.ID}]; used {
		o.Fatalf("the id %d of %s%s was assigned again, to %s", got.ID, context, earlier, name)
	}
	if last, known := o.last[context]; known && got.ID != last+1 || got.ID <= 0 || got.ID > math.MaxInt32 {
		o.Fatalf("%s%s got the id %d after %d", context, name, got.ID, last)
	}
	o.meanings[schemaID{context, got.ID}], o.last[context] = name, got.ID
}

// checkReaders asks for every id. It means what it has always meant, or the reader learns that it may have been lost.
func (o *idOracle) checkReaders() {
	o.Helper()
	for key, name := range o.meanings {
		response, err := o.request(http.MethodGet, fmt.Sprintf("/schemas/ids/%d?subject=%s", key.id, key.context), "")
		if err == nil && !strings.Contains(response, name) || err != nil && !strings.Contains(err.Error(), `"error_code":40403`) {
			o.Fatalf("the id %v of %s is read as %s, %v", key, name, response, err)
		}
	}
}

func (o *idOracle) site() *mirrorSite {
	s := &mirrorSite{t: o.T, Cluster: kafka.Cluster{Brokers: []string{o.broker.Addr}, Logger: o.log}}
	s.cl = s.client()
	s.adm = kadm.NewClient(s.cl)
	return s
}

func (o *idOracle) save() {
	_, store := memStore()
	o.site().backUp(store)
	o.backups, o.copies = append(o.backups, store), append(o.copies, o.broker.Copy())
	clear(o.last) // the copy restarts the broker
}

func (o *idOracle) restoreBackup() { o.restore(o.backups[o.rand.IntN(len(o.backups))]) }

func (o *idOracle) restore(from objectstore.Store) {
	o.broker.Replace("")
	o.broker.Start()
	valueOf(o.site().restore(o.Context(), from, backup.RestoreOptions{}, nil))
}

// restoreTwice restores one point twice, and assigns an id in between.
func (o *idOracle) restoreTwice() {
	from := o.backups[o.rand.IntN(len(o.backups))]
	o.restore(from)
	clear(o.last)
	o.startRegistry()
	o.register("")
	o.register(":.late:")
	o.stop()
	o.restore(from)
}

func (o *idOracle) restoreDirectory() {
	o.broker.Replace(o.copies[o.rand.IntN(len(o.copies))])
	o.broker.Start()
}

// failOver moves to a mirror that lacks the last ids. The registry of the new site runs before the promotion.
func (o *idOracle) failOver() {
	source, lost, stopLost := o.site(), o.broker, o.stop
	o.broker = testcluster.StartRestorable(o.T, nil)
	target := o.site()
	target.mirrorFrom(source)
	_, stopMirror := target.run()
	_, end := source.bounds("_schemas")
	target.awaitStatus("_schemas", "the copy", func(mirrorstate.TopicDescription) bool {
		_, copied := target.bounds("_schemas")
		return copied >= end
	})
	stopMirror()
	o.register("")
	o.register(":.late:")
	stopLost()
	lost.Stop()
	o.startRegistry()
	valueOf(o.request(http.MethodGet, "/subjects", ""))
	valueOf(target.promote(mirror.PromoteOptions{Failover: true}))
	must(o.T, mirror.Delete(o.Context(), target.Cluster, "m", mirror.RefuseTopics))
}

// The topic is filled and promoted between two looks of the registry.
func TestARunningRegistryWritesAfterARestoreIntoItsEmptyTopic(t *testing.T) {
	t.Parallel()
	o := newIDOracle(t, 0)
	o.save()
	o.stop()
	o.broker.Replace("")
	o.broker.Start()
	o.startRegistry()
	valueOf(o.request(http.MethodGet, "/subjects", ""))
	valueOf(o.site().restore(o.Context(), o.backups[0], backup.RestoreOptions{}, nil))
	clear(o.last)
	o.register("")
	o.checkReaders()
}

// join adds a broker to the cluster.
func (o *idOracle) join(id, roles string) *testcluster.Restorable {
	return testcluster.StartRestorable(o.T, map[string]string{"node.id": id, "process.roles": roles, "controller.quorum.bootstrap.servers": o.broker.Addr})
}

// resume starts a registry that has not seen the loss.
func (o *idOracle) resume() {
	clear(o.last)
	o.startRegistry()
	o.register("")
	o.register(":.late:")
	o.register("")
	o.checkReaders()
}

func TestNoSchemaIDIsAssignedAgainAfterALostQuorum(t *testing.T) {
	t.Parallel()
	o := newIDOracle(t, 0)
	lost := []*testcluster.Restorable{o.join("2", "broker,controller"), o.join("3", "broker,controller")}
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	cl := o.site().cl
	awaitMirror(t, "three voters", func() bool {
		resp, err := req.RequestWith(t.Context(), cl)
		return err == nil && len(resp.Topics) == 1 && len(resp.Topics[0].Partitions[0].CurrentVoters) == 3
	})
	saved := o.broker.Copy()
	clear(o.last)
	o.register("")
	o.register(":.late:")
	o.stop()
	o.broker.Replace(saved)
	lost[0].Stop()
	lost[1].Stop()
	must(t, logdir.Recover(t.Context(), env.Real(), o.broker.Dir(), survivor.Options{Confirm: func(*survivor.Report) bool { return true }}))
	o.broker.Start()
	o.resume()
}

func TestNoSchemaIDIsAssignedAgainAfterAnUncleanElection(t *testing.T) {
	t.Parallel()
	o := newIDOracle(t, 0)
	leader, follower, adm := o.join("2", "broker"), o.join("3", "broker"), o.site().adm
	must(t, kafka.AlterTopic(t.Context(), adm, "_schemas", 0, map[string]*string{"min.insync.replicas": new("1"), "unclean.leader.election.enable": new("true")}, nil))
	valueOf(kafka.Check(adm.AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"_schemas": {0: {2, 3}}})))
	awaitMirror(t, "the reassignment", func() bool {
		moving, err := adm.ListPartitionReassignments(t.Context(), kadm.TopicsSet{"_schemas": {0: {}}})
		return err == nil && len(moving["_schemas"]) == 0
	})
	clear(o.last)
	o.register("") // after a gap, because of the new leader
	follower.Stop()
	o.register("")
	o.register(":.late:")
	o.stop()
	leader.Stop()
	follower.Start()
	o.resume()
}

func TestTheBrokerProtectsTheTopicOfTheRegistry(t *testing.T) {
	t.Parallel()
	source, copied := newMirrorSite(t, nil), newMirrorSite(t, nil)
	source.create("_schemas", 1, "cleanup.policy", "compact")
	source.create("other", 1)
	copied.mirrorFrom(source)
	_, stop := copied.run()
	copied.awaitStatus("_schemas", "a partition", func(mirrorstate.TopicDescription) bool { return true })
	stop()
	must(t, mirror.Delete(t.Context(), copied.Cluster, "m", mirror.DeleteTopics))

	byID := kmsg.NewPtrDeleteTopicsRequest()
	byID.Topics = []kmsg.DeleteTopicsRequestTopic{{TopicID: valueOf(source.adm.ListTopics(t.Context()))["_schemas"].ID}}
	expect(t, kerr.PolicyViolation.Code, valueOf(byID.RequestWith(t.Context(), source.cl)).Topics[0].ErrorCode)
	results := valueOf(source.adm.DeleteTopics(t.Context(), "_schemas", "other"))
	if refusal := results["_schemas"]; !strings.Contains(refusal.ErrMessage, "weir topic delete --force _schemas") || results["other"].Err != nil {
		t.Fatalf("got %v", results)
	}
	expect(t, map[string]error{"_schemas": nil}, valueOf(kafka.DeleteTopics(t.Context(), source.cl, true, "_schemas")))
}
