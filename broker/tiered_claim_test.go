//go:build integration

package broker_test

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/broker/internal/tiered/format"
	"github.com/weirstream/weir/internal/cluster/extension"
	"github.com/weirstream/weir/internal/tools/admin/inspect"
)

// A write of a manifest fails, the sweep deletes its segments, and then the write takes effect.
func TestManifestThatArrivedAfterItsSweepIsNotAdopted(t *testing.T) {
	onTieredSite(t, 1, map[string]string{"log.local.retention.bytes": "2000"}, func(t *testing.T, s tieredSite) {
		s.bucket.fail()
		s.write(0, 0, 6)
		late := map[string][]byte{}
		s.bucket.on(func(ctx context.Context, op, name string) (err error) {
			if op != "get" || !strings.HasSuffix(name, ".manifest") || len(late) > 0 && late[name] == nil {
				return nil
			}
			late[name], err = s.bucket.Dir.Get(ctx, name)
			return errors.Join(err, errBucketDown)
		})
		s.settle()
		s.bucket.heal()
		s.write(0, 6, 8)
		s.settle()
		s.wantStarts(0, 0, 5) // where that manifest ends
		old := s.snapshot()
		s.write(0, 8, 10)
		s.settle()
		s.stopAll()
		for name, data := range late {
			s.check(s.bucket.Put(t.Context(), name, data))
		}
		old.startAll()
		old.claim()
		old.settle()
		old.wantRecords(0, 0, 8)
	})
}

func TestReadersRetryUntilANewOwnerHasRepairedItsHead(t *testing.T) {
	onTieredSite(t, 1, nil, func(t *testing.T, s tieredSite) {
		old := s.writeWithSnapshot(4, 8)
		s.stopAll()
		s.bucket.on(func(_ context.Context, op, _ string) error {
			if op == "list" {
				return errBucketDown
			}
			return nil
		})
		old.startAll()
		old.claim()
		old.settle()
		wantCode(t, "fetch", old.dial(0).fetch("t", 0).ErrorCode, kerr.KafkaStorageError)
		s.bucket.heal()
		old.settle()
		old.wantRecords(0, 0, 4)
	})
}

// The owner has expired more since the copy, and so has replaced the copy's list of expired segments.
func TestClaimKeepsTheCopysExpiredSegments(t *testing.T) {
	onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
		s.write(0, 0, 7)
		s.settle()
		s.set("retention.bytes=2000")
		s.settle()
		s.set("retention.bytes=-1")
		old := s.snapshot()
		s.write(0, 7, 12)
		s.settle()
		s.expireAllOf(0, 12)
		s.replaceWith(old)
		old.settle()
		old.wantRanges(0, restoreExpired, "restored 0-3")
		old.settle()
		old.wantRecords(0, 0, 7)
	})
}

// The copy has no segment left that could show whose records the owner's list has.
func TestClaimMakesAStrayOfExpiredSegmentsWithoutAncestry(t *testing.T) {
	onTieredSite(t, 1, map[string]string{delayKey: "90000"}, func(_ *testing.T, s tieredSite) {
		s.write(0, 0, 4)
		s.expireAllOf(0, 4)
		time.Sleep(time.Minute)
		s.write(0, 4, 7)
		s.expireAllOf(0, 7)
		old := s.snapshot()
		time.Sleep(30 * time.Second)
		s.wantRanges(0, listHistory, "expired 4-6")
		s.replaceWith(old)
		old.settle()
		old.wantRanges(0, listHistory, "stray 4-6")
	})
}

func TestExpiredSegmentsAreRestoredAfterAClaimIsUndone(t *testing.T) {
	onTieredSite(t, 1, nil, func(t *testing.T, s tieredSite) {
		old := s.writeWithSnapshot(4, 8)
		s.expireAllOf(0, 8)
		s.replaceWith(old)
		old.settle()
		old.replaceWith(s)
		s.set("retention.ms=-1")
		s.settle()
		if got := s.history(0, listHistory).Ranges; len(got) != 2 || got[0].Last != 7 || got[1].Last != 2 {
			t.Errorf("got %v, want the expired segments, and the copy's stray", got)
		}
		s.wantRanges(0, restoreExpired, "restored 0-7")
		s.settle()
		s.wantRecords(0, 0, 8)
	})
}

// The copy takes all of the owner's expired segments into its log. In the second case the owner has no others.
func TestExpiredSegmentsThatASuccessorAdoptedAreRestored(t *testing.T) {
	for name, c := range map[string]struct {
		retention, want string
		end             int64
	}{"some": {"retention.bytes=5000", "restored 0-1", 10}, "all": {"retention.ms=1", "restored 0-5", 6}} {
		t.Run(name, func(t *testing.T) {
			onTieredSite(t, 1, map[string]string{"log.local.retention.ms": "1", "log.retention.ms": "-1"}, func(_ *testing.T, s tieredSite) {
				old := s.writeWithSnapshot(6, c.end)
				s.set(c.retention)
				s.settle()
				s.set("retention.ms=-1", "retention.bytes=-1")
				s.replaceWith(old)
				old.settle()
				old.restart()
				old.settle()
				old.wantRecords(0, 0, 6)
				old.replaceWith(s)
				s.settle()
				s.wantRanges(0, restoreExpired, c.want)
				s.settle()
				s.wantRecords(0, 0, c.end)
			})
		})
	}
}

func TestAdoptedListOfExpiredSegmentsIsNotReportedAndGoesWithThem(t *testing.T) {
	onTieredSite(t, 1, map[string]string{delayKey: "600000"}, func(t *testing.T, s tieredSite) {
		old := s.writeWithSnapshot(10, 10)
		s.set("retention.bytes=5000")
		s.settle()
		s.replaceWith(old)
		old.set("retention.bytes=5000")
		old.settle()
		if old.wantRanges(0, listHistory, "expired 0-1"); len(old.report().Problems) > 0 {
			t.Error(old.report())
		}
		time.Sleep(11 * time.Minute)
		old.restart() // for a sweep
		old.settle()
		old.wantSegments(7)
	})
}

// The former owner was about to begin a term when it lost power, and that write takes effect after the claim.
func TestLateMarkUndoesNoClaim(t *testing.T) {
	onTieredSite(t, 1, nil, func(t *testing.T, s tieredSite) {
		s.settle()
		old := s.snapshot()
		s.settle()
		o, _ := s.askOwner(0, extension.OwnerRequest{})
		s.stopAll()
		names, err := s.bucket.List(t.Context(), "")
		s.check(err)
		old.startAll()
		old.claim()
		late := format.MarkName{Term: format.Term{Number: o.Term + 1, ID: "ffffffffffffffff"}, ID: "0123456789abcdef"}
		s.check(s.bucket.Put(t.Context(), path.Join(path.Dir(names[0]), late.String()), []byte("of another copy")))
		old.settle()
		old.wantOwner(true)
	})
}

func TestRestoreWaitsForTheOwnershipAfterARestart(t *testing.T) {
	onTieredSite(t, 1, map[string]string{"remote.log.manager.task.interval.ms": "30000"}, func(_ *testing.T, s tieredSite) {
		s.write(0, 0, 4)
		s.set("retention.ms=1000")
		time.Sleep(3 * time.Minute)
		s.set("retention.ms=-1")
		s.restart()
		client, t0 := s.newClient(kgo.RequestTimeoutOverhead(15*time.Minute)), []kadm.PartitionDetail{{Topic: "t"}}
		s.check(inspect.AskLeaders(s.t.Context(), client, t0, restoreExpired)[0].Failed)
		s.wantRecords(0, 0, 4)
	})
}

func TestBrokerAtANewAddressIsNotToldToStop(t *testing.T) {
	onTieredSite(t, 3, map[string]string{"remote.log.manager.task.interval.ms": "30000"}, func(t *testing.T, s tieredSite) {
		time.Sleep(35 * time.Second)
		s.stops[0]()
		s.properties["advertised.listeners"] = "C://elsewhere:9092"
		s.start(0)
		for range 90 {
			if time.Sleep(time.Second); len(s.report().Problems) > 0 {
				t.Fatal(s.report().Problems)
			}
		}
		s.wantOwner(true)
	})
}

func TestSlowRequestsForABacklogOverlap(t *testing.T) {
	onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
		var puts atomic.Int64
		s.bucket.fail()
		s.write(0, 0, 61)
		s.bucket.on(func(_ context.Context, op, _ string) error {
			if op == "put" && puts.Add(1)%25 == 0 {
				time.Sleep(40 * time.Second)
			}
			return nil
		})
		time.Sleep(time.Minute)
		s.wantStarts(0, 0, 60)
		s.wantRecords(0, 0, 61)
	})
}

// The log shares its older segments with one stray. The other has other records at those offsets, in the second case of the same size.
func TestRebuildTellsTwoStraysApart(t *testing.T) {
	for _, sameSize := range []bool{false, true} {
		t.Run(fmt.Sprint(sameSize), func(t *testing.T) {
			onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
				wrong := s.writeWithSnapshot(4, 8)
				right := s.snapshot()
				s.write(0, 8, 10)
				s.settle()
				s.replaceWith(wrong)
				if wrong.base++; sameSize {
					wrong.write(0, 4, 9)
				} else {
					wrong.writeOther(3)
				}
				wrong.settle()
				wrong.replaceWith(right)
				right.write(0, 8, 11)
				right.settle()
				right.lose(right.objects(".manifest")...)
				if sameSize {
					right.wantRefusal(rebuild, "have different records")
					return
				}
				right.wantRanges(0, rebuild, "rebuilt 0-9")
				right.wantRecords(0, 0, 11)
			})
		})
	}
}
