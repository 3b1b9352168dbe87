//go:build integration

package broker_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/cluster/extension"
	"github.com/weirstream/weir/internal/env"
)

// snapshot returns a stopped cluster with copies of the disks, on a network of its own, and with the same bucket.
func (s tieredSite) snapshot() tieredSite {
	synctest.Wait()
	c := &shareSite{t: s.t, net: env.NewMemNetwork(), properties: maps.Clone(s.properties), bucket: s.bucket, topic: s.topic}
	for _, disk := range s.disks {
		copied, _ := disk.(*env.MemFS).Crash(env.KeepAll, 0)
		c.disks, c.stops = append(c.disks, copied), append(c.stops, func() {})
	}
	c.client = c.newClient()
	c.admin = kadm.NewClient(c.client)
	copied := tieredSite{c, s.base}
	s.t.Cleanup(copied.stopAll)
	return copied
}

// writeWithSnapshot writes and uploads the records before the offset end, and returns a snapshot that has those before at.
func (s tieredSite) writeWithSnapshot(at, end int64) tieredSite {
	s.t.Helper()
	s.write(0, 0, at)
	s.settle()
	old := s.snapshot()
	s.write(0, at, end)
	s.settle()
	return old
}

// replaceWith stops the cluster, starts another copy of it, and makes that the owner.
func (s tieredSite) replaceWith(successor tieredSite) {
	s.t.Helper()
	s.stopAll()
	successor.startAll()
	successor.claim()
}

func (s tieredSite) startAll() {
	var started sync.WaitGroup
	for i := range s.disks {
		started.Go(func() { s.start(i) })
	}
	started.Wait()
}

func (s tieredSite) stopAll() {
	for _, stop := range s.stops {
		stop()
	}
}

func (s tieredSite) askOwner(node int, q any) (o extension.StoreOwner, _ *kmsg.DescribeClusterResponse) {
	s.t.Helper()
	synctest.Wait()
	req := kmsg.NewPtrDescribeClusterRequest()
	extension.Attach(&req.UnknownTags, q)
	resp := call[*kmsg.DescribeClusterResponse](s.dial(node), req)
	_, err := extension.Read(&resp.UnknownTags, &o)
	s.check(err)
	return o, resp
}

// claim makes the cluster the owner at once.
func (s tieredSite) claim() {
	s.t.Helper()
	if o, resp := s.askOwner(0, extension.OwnerRequest{Claim: true, Force: true}); !o.Owned {
		s.t.Fatalf("the claim has failed: %+v, %v", o, kerr.ErrorForCode(resp.ErrorCode))
	}
}

func (s tieredSite) wantOwner(want bool) {
	s.t.Helper()
	for node := range s.disks {
		if o, _ := s.askOwner(node, extension.OwnerRequest{}); o.Owned != want {
			s.t.Fatalf("broker %d says %+v", node, o)
		}
	}
}

func (s tieredSite) wantAdviceToClaim() {
	s.t.Helper()
	if r := s.report(); len(r.Problems) == 0 || !strings.Contains(r.Problems[0], "weir cluster store claim") {
		s.t.Fatalf("the report is %v", r)
	}
}

// writeOther appends records that differ from those of write, in batches of three.
func (s tieredSite) writeOther(batches int) {
	for range batches {
		s.dial(0).mustProduce("t", plain(strings.Repeat("o", 600), "other", "other"))
	}
}

func TestCloneChangesNothingInTheStore(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for _, kind := range []string{"running at once", "running later", "stopped at once", "stopped later"} {
			t.Run(fmt.Sprint(nodes, " ", kind), func(t *testing.T) {
				onTieredSite(t, nodes, nil, func(t *testing.T, s tieredSite) {
					s.write(0, 0, 4)
					s.settle()
					if strings.HasPrefix(kind, "stopped") {
						s.stopAll()
					}
					c := s.snapshot()
					if strings.HasPrefix(kind, "stopped") {
						s.startAll()
						s.settle()
					}
					end := int64(4)
					if strings.HasSuffix(kind, "later") {
						s.write(0, 4, 8)
						s.settle()
						end = 8
					}
					before := s.objects("")
					c.startAll()
					c.writeOther(4)
					time.Sleep(time.Minute)
					c.wantOwner(false)
					c.wantAdviceToClaim()
					c.wantStarts(0, 0, 3)
					c.wantRecords(0, 0, 4)
					c.dial(0).deleteRecords("t", 2, nil)
					c.settle()
					c.dial(0).delete("t")
					c.settle()
					s.stopAll() // the clone gains nothing by that, or by a restart
					c.stopAll()
					c.startAll()
					if time.Sleep(time.Minute); !slices.Equal(s.objects(""), before) {
						t.Fatalf("the objects were %v, and are %v", before, s.objects(""))
					}
					s.startAll()
					s.write(0, end, 10)
					time.Sleep(10 * time.Second)
					s.wantStarts(0, 0, 9)
					s.wantRecords(0, 0, 10)
				})
			})
		}
	}
}

func TestOriginalWinsOverACloneThatStartedFirst(t *testing.T) {
	onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
		s.write(0, 0, 4)
		s.settle()
		s.stopAll()
		c := s.snapshot()
		c.properties["advertised.listeners"] = "C://staging:9092"
		c.startAll()
		c.dial(0).delete("t")
		time.Sleep(20 * time.Second)
		s.startAll()
		time.Sleep(time.Minute)
		s.wantOwner(true)
		s.wantRecords(0, 0, 4)
	})
}

// Nothing tells this clone from the original after a restart, so it becomes the owner.
func TestOriginalThatWasDownGetsItsHistoryBackFromAClone(t *testing.T) {
	for _, retention := range []string{"retention.ms=-1", "retention.ms=1", "retention.bytes=2000"} {
		for _, written := range []int{0, 4} {
			t.Run(fmt.Sprint(retention, " ", written), func(t *testing.T) {
				onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
					s.write(0, 0, 6)
					s.settle()
					s.stopAll()
					c := s.snapshot()
					c.startAll()
					c.writeOther(written)
					c.set(retention)
					time.Sleep(time.Minute)
					c.wantOwner(true)
					s.startAll()
					s.settle()
					s.wantAdviceToClaim()
					s.wantRecords(0, 0, 6)
					s.claim()
					s.write(0, 6, 8)
					s.settle()
					s.wantStarts(0, 0, 7)
					s.wantRecords(0, 0, 8)
				})
			})
		}
	}
}

func TestOwnerNeedsNoClaim(t *testing.T) {
	for name, mishap := range map[string]func(s tieredSite){
		"restart": func(s tieredSite) { s.stopAll(); s.startAll() },
		"rolling restart": func(s tieredSite) {
			for i := range s.disks {
				s.stops[i]()
				s.start(i)
			}
		},
		"restarts in an outage": func(s tieredSite) {
			s.bucket.fail()
			for range 3 {
				s.stopAll()
				s.startAll()
				s.settle()
			}
			s.bucket.heal()
		},
		"power failure": func(s tieredSite) {
			s.bucket.fail()
			var disks []env.FS
			for _, disk := range s.disks {
				crashed, _ := disk.(*env.MemFS).Crash(env.KeepNothing, 0)
				disks = append(disks, crashed)
			}
			s.stopAll()
			s.disks = disks
			s.bucket.heal()
			s.startAll()
		},
		"new addresses": func(s tieredSite) {
			s.stopAll()
			s.properties["advertised.listeners"] = "C://elsewhere:9092"
			s.startAll()
			time.Sleep(30 * time.Second)
		},
	} {
		for _, nodes := range []int{1, 3} {
			t.Run(fmt.Sprint(name, " ", nodes), func(t *testing.T) {
				onTieredSite(t, nodes, nil, func(t *testing.T, s tieredSite) {
					s.write(0, 0, 4)
					s.settle()
					mishap(s)
					s.settle()
					s.write(0, 4, 8)
					s.settle()
					s.wantOwner(true)
					s.wantStarts(0, 0, 7)
					s.wantRecords(0, 0, 8)
					if s.wantSegments(7); len(s.report().Problems) > 0 {
						t.Error(s.report())
					}
				})
			})
		}
	}
}

func TestStoreThatAnotherOwnerHasEmptiedCanBeClaimed(t *testing.T) {
	onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
		s.write(0, 0, 3)
		s.settle()
		old := s.snapshot()
		s.dial(0).delete("t")
		s.settle()
		s.stopAll()
		old.startAll()
		old.claim()
	})
}

func TestClaimWaitsForTheOwnerToStop(t *testing.T) {
	onTieredSite(t, 1, nil, func(t *testing.T, s tieredSite) {
		c := s.snapshot()
		c.startAll()
		for range 10 {
			if o, _ := c.askOwner(0, extension.OwnerRequest{Claim: true}); o.Owned || o.WaitMs == 0 || !slices.Equal(o.Brokers, []string{"n0:9092"}) {
				t.Fatalf("while the owner runs: %+v", o)
			}
			time.Sleep(time.Second)
		}
		s.stopAll()
		time.Sleep(5 * time.Second)
		if o, _ := c.askOwner(0, extension.OwnerRequest{Claim: true}); !o.Owned {
			t.Fatalf("after it has stopped: %+v", o)
		}
	})
}

// The claim comes while the owner's upload is under way. Each cluster then serves its own records, whoever owns the store.
func TestRunningOwnerLosesNothingToAClaim(t *testing.T) {
	onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
		s.write(0, 0, 3)
		s.settle()
		c, release := s.snapshot(), make(chan struct{})
		c.startAll()
		s.bucket.on(func(_ context.Context, op, name string) error {
			if op == "put" && strings.HasSuffix(name, ".manifest") {
				s.bucket.heal()
				<-release
			}
			return nil
		})
		s.write(0, 3, 8)
		s.settle()
		c.claim()
		c.writeOther(3)
		c.settle()
		close(release)
		time.Sleep(time.Minute)
		s.wantAdviceToClaim()
		s.wantStarts(0, 0, 2)
		s.wantRecords(0, 0, 8)
		s.claim()
		s.settle()
		s.wantStarts(0, 0, 7)
		s.wantRecords(0, 0, 8)
		c.wantOwner(false)
		c.wantRecords(0, 0, 3)
	})
}

func TestCloneWithItsOwnCopyOfTheObjects(t *testing.T) {
	onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
		s.write(0, 0, 3)
		s.settle()
		c := s.snapshot()
		s.write(0, 3, 6)
		s.settle()
		c.bucket = newTestBucket()
		c.bucket.FS, _ = s.bucket.FS.(*env.MemFS).Crash(env.KeepAll, 0)
		c.startAll()
		c.claim()
		c.write(0, 3, 9)
		c.settle()
		c.wantStarts(0, 0, 8)
		c.wantRecords(0, 0, 9)
		s.wantOwner(true)
	})
}

// An earlier version has written no marks.
func TestStoreWithoutMarksGoesToTheClusterThatHasItsManifests(t *testing.T) {
	onTieredSite(t, 1, nil, func(t *testing.T, s tieredSite) {
		s.write(0, 0, 3)
		s.settle()
		c := s.snapshot()
		s.write(0, 3, 6)
		s.settle()
		s.stopAll()
		all, err := s.bucket.List(t.Context(), "")
		s.check(err)
		s.check(s.bucket.Delete(t.Context(), slices.DeleteFunc(all, func(name string) bool { return !strings.HasSuffix(name, ".mark") })...))
		c.startAll()
		c.settle()
		c.wantAdviceToClaim()
		c.wantRecords(0, 0, 3)
		s.startAll()
		s.settle()
		s.wantOwner(true)
	})
}

func TestRequestsAboutTheOwnerThatFail(t *testing.T) {
	onTieredSite(t, 1, nil, func(t *testing.T, s tieredSite) {
		want := func(q any, code *kerr.Error, text string) {
			t.Helper()
			_, resp := s.askOwner(0, q)
			if wantCode(t, text, resp.ErrorCode, code); !strings.Contains(*resp.ErrorMessage, text) {
				t.Error(*resp.ErrorMessage)
			}
		}
		s.write(0, 0, 3)
		s.settle()
		want("claim", kerr.InvalidRequest, "invalid")
		s.bucket.fail()
		want(extension.OwnerRequest{}, kerr.KafkaStorageError, errBucketDown.Error())
		s.bucket.heal()
		s.unmount()
		want(extension.OwnerRequest{Claim: true, Force: true}, kerr.KafkaStorageError, "mounted")
		s.properties["weir.remote.storage.url"] = ""
		s.restart()
		want(extension.OwnerRequest{}, kerr.KafkaStorageError, "has no remote storage")

		rule := kadm.NewACLs().Clusters().Allow("User:ANONYMOUS").AllowHosts("*").Operations(kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternLiteral)
		_, err := s.admin.CreateACLs(t.Context(), rule)
		s.check(err)
		want(extension.OwnerRequest{}, kerr.KafkaStorageError, "")
		want(extension.OwnerRequest{Claim: true}, kerr.ClusterAuthorizationFailed, "")
	})
}
