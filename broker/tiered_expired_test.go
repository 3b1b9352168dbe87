//go:build integration

package broker_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/cluster/extension"
	"github.com/weirstream/weir/internal/env"
)

const delayKey = "weir.remote.storage.delete.delay.ms"

// history sends a request about t-0, as weir cluster store does.
func (s tieredSite) history(node int, req extension.HistoryRequest) (resp extension.HistoryResponse) {
	s.t.Helper()
	synctest.Wait()
	carrier := &kmsg.AlterReplicaLogDirsRequest{Version: 2}
	req.Topic = "t"
	extension.Attach(&carrier.UnknownTags, req)
	_, err := extension.Read(&call[*kmsg.AlterReplicaLogDirsResponse](s.dial(node), carrier).UnknownTags, &resp)
	s.check(err)
	return resp
}

// wantRanges checks the result of a request, given as "restored 0-4 gap 3-4".
func (s tieredSite) wantRanges(node int, req extension.HistoryRequest, want string) {
	s.t.Helper()
	resp := s.history(node, req)
	var got []string
	for _, r := range resp.Ranges {
		got = append(got, fmt.Sprintf("%s %d-%d", r.State, r.First, r.Last))
	}
	if strings.Join(got, " ") != want || resp.Code != 0 {
		s.t.Fatalf("%s: got %v, %q; want %q", req.Action, got, resp.Message, want)
	}
}

func (s tieredSite) wantRefusal(req extension.HistoryRequest, want string) {
	s.t.Helper()
	if resp := s.history(0, req); resp.Code == 0 || !strings.Contains(resp.Message, want) {
		s.t.Fatalf("%s: got %+v, want an error with %q", req.Action, resp, want)
	}
}

var (
	listHistory     = extension.HistoryRequest{Action: extension.ListHistory}
	restoreExpired  = extension.HistoryRequest{Action: extension.RestoreExpired}
	restoreWithGaps = extension.HistoryRequest{Action: extension.RestoreExpired, AllowGaps: true}
)

// expireAllOf sets a retention by mistake, under which all records up to an end expire.
func (s tieredSite) expireAllOf(node int, end int64) {
	s.t.Helper()
	s.set("retention.ms=1000")
	s.settle()
	s.settle()
	s.wantStarts(node, end, end)
}

// The newest records are only on disk when the retention is set, and there are enough segments for pages.
func TestWrongRetentionIsUndone(t *testing.T) {
	for _, n := range []int64{5, 600} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			onTieredSite(t, 1, nil, func(t *testing.T, s tieredSite) {
				s.write(0, 0, n)
				s.settle()
				s.expireAllOf(0, n)
				s.restart()
				s.wantRanges(0, listHistory, fmt.Sprint("expired 0-", n-1))
				s.wantRefusal(restoreExpired, "would expire again at once: retention.ms is 1000")
				s.set("retention.ms=604800000")
				s.write(0, n, 2*n)
				s.settle()
				s.wantRanges(0, restoreExpired, fmt.Sprint("restored 0-", n-1))
				s.wantRanges(0, restoreExpired, "")
				s.restart()
				s.settle()
				s.wantStarts(0, 0, 2*n-1)
				s.wantRecords(0, 0, 2*n)
				if s.wantSegments(int(2*n - 1)); s.list(0, s.base+3).Offset != 3 || len(s.report().Problems) > 0 {
					t.Error(s.list(0, s.base+3), s.report())
				}
			})
		})
	}
}

func TestExpiredObjectsStayForADay(t *testing.T) {
	properties := map[string]string{"remote.log.manager.task.interval.ms": "60000", "log.retention.check.interval.ms": "60000"}
	onTieredSite(t, 1, properties, func(t *testing.T, s tieredSite) {
		s.write(0, 0, 4)
		s.set("retention.ms=1000")
		time.Sleep(10 * time.Minute)
		s.stops[0]()
		time.Sleep(23 * time.Hour)
		s.start(0)
		time.Sleep(45 * time.Minute)
		if s.wantRanges(0, listHistory, "expired 0-3"); len(s.objects(".log")) != 4 {
			t.Fatal(s.objects(""))
		}
		time.Sleep(15 * time.Minute)
		s.wantSegments(0)
		s.set("retention.ms=-1")
		s.wantRanges(0, restoreExpired, "")
	})
}

// Retention by size expires a segment each second, so that the list has pages.
func TestEachSegmentHasItsOwnDelay(t *testing.T) {
	onTieredSite(t, 1, map[string]string{delayKey: "300000"}, func(t *testing.T, s tieredSite) {
		size := len(batchFrom(record.Options{}, rec{s.base, nil, []byte(valueAt(0))}))
		s.set(fmt.Sprint("retention.bytes=", 10*size))
		for offset := range int64(400) {
			s.write(0, offset, offset+1)
			time.Sleep(time.Second)
		}
		first := s.history(0, listHistory).Ranges[0].First
		if parts := int64(len(s.objects(".log"))); first < 85 || first > 92 || parts < 398-first || parts > 400-first {
			t.Fatalf("kept from %d, in %d parts", first, parts)
		}
		s.wantRefusal(restoreExpired, "retention.bytes is")
		s.set(fmt.Sprint("retention.bytes=", 200*size))
		if got := s.history(0, restoreExpired); len(got.Ranges) != 2 || got.Ranges[0].Last != 199 || got.Ranges[1].First != 200 {
			t.Fatalf("%+v", got)
		}
		time.Sleep(5 * time.Minute)
		s.wantRecords(0, 200, 400)
		s.wantSegments(199)
	})
}

func TestDeletedRecordsAreNotRestored(t *testing.T) {
	for _, c := range []struct{ before, after, start int64 }{{2, 0, 2}, {0, 3, 3}, {0, 6, 6}, {0, 7, 7}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
				s.write(0, 0, 6)
				s.settle()
				s.dial(0).deleteRecords("t", c.before, nil)
				s.expireAllOf(0, 6)
				s.set("retention.ms=-1")
				s.write(0, 6, 9)
				s.settle()
				s.bucket.fail() // DeleteRecords needs no store
				s.dial(0).deleteRecords("t", c.after, nil)
				s.restart()
				s.bucket.heal()
				s.settle()
				if parts := s.objects(".log"); len(parts) != 8-int(c.start) {
					s.t.Fatalf("the objects of deleted records go at once: %v", parts)
				}
				s.history(0, restoreExpired)
				s.wantStarts(0, c.start, 8)
				s.wantRecords(0, c.start, 9)
			})
		})
	}
}

func TestKeptObjectsGoAtOnceOnRequest(t *testing.T) {
	for name, request := range map[string]func(tieredSite){
		"topic deleted": func(s tieredSite) { s.dial(0).delete("t") },
		"tiering off":   func(s tieredSite) { s.set("remote.storage.enable=false", "remote.log.delete.on.disable=true") },
		"no delay":      func(s tieredSite) { s.alter(kmsg.ConfigResourceTypeBroker, "", delayKey, "0") },
	} {
		t.Run(name, func(t *testing.T) {
			onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
				s.write(0, 0, 4)
				s.expireAllOf(0, 4)
				request(s)
				s.settle()
				s.wantSegments(0)
			})
		})
	}
}

func TestSegmentsThatExpireInAnOutageWaitForTheirUpload(t *testing.T) {
	onTieredSite(t, 1, map[string]string{delayKey: "1200000"}, func(_ *testing.T, s tieredSite) {
		s.bucket.fail()
		s.write(0, 0, 2)
		s.set("retention.ms=1000")
		time.Sleep(19 * time.Minute)
		s.wantStarts(0, 0, 0)
		s.write(0, 2, 4)
		time.Sleep(2 * time.Minute)
		s.wantStarts(0, 1, 1) // the others were closed later
		s.bucket.heal()
		s.settle()
		s.set("retention.ms=-1")
		s.wantRanges(0, restoreExpired, "restored 1-3")
		s.wantRecords(0, 1, 4)
	})
}

func TestExpiredSegmentsDoNotFillTheDisk(t *testing.T) {
	onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
		s.bucket.fail()
		s.write(0, 0, 2)
		s.set("retention.ms=1000")
		s.settle()
		s.wantStarts(0, 0, 0)
		disk := s.disks[0].(*env.MemFS)
		disk.SetCapacity(disk.Used() / 95 * 100)
		time.Sleep(14 * time.Minute)
		s.wantStarts(0, 0, 0)
		time.Sleep(2 * time.Minute)
		s.wantStarts(0, 1, 1) // the second segment was closed during that wait
		time.Sleep(15 * time.Minute)
		s.wantStarts(0, 2, 2)
	})
}

// Shortening the retention is how an operator frees a full disk, so that must not wait for the store.
func TestFullDiskGivesUpOnlyExpiredSegments(t *testing.T) {
	onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
		s.bucket.fail()
		s.write(0, 0, 8)
		disk := s.disks[0].(*env.MemFS)
		disk.SetCapacity(disk.Used())
		end := int64(8)
		for s.dial(0).produce("t", plain(valueAt(end))).ErrorCode == 0 { // into the space that is already allocated
			end++
		}
		time.Sleep(time.Minute)
		s.wantStarts(0, 0, 0)
		s.set("retention.bytes=2000")
		s.settle()
		s.wantStarts(0, end-3, end-3)
		s.wantRecords(0, end-3, end)
	})
}

// To a broker without a witness, a clock that is two hours ahead at its start looks like these two hours of downtime.
func TestRecordsThatExpireAtAStartAreRestored(t *testing.T) {
	onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
		s.write(0, 0, 4)
		s.set("retention.ms=3600000")
		s.settle()
		s.stopAll()
		time.Sleep(2 * time.Hour)
		s.startAll()
		time.Sleep(time.Minute)
		s.wantStarts(0, 4, 4)
		s.set("retention.ms=-1")
		s.wantRanges(0, restoreExpired, "restored 0-3")
		s.wantRecords(0, 0, 4)
	})
}

// The outage is longer than the delay, so the records that were not uploaded are lost. Consumers skip them only on request.
func TestRestoreAfterAnOutageHasAGap(t *testing.T) {
	onTieredSite(t, 1, map[string]string{delayKey: "900000"}, func(t *testing.T, s tieredSite) {
		s.write(0, 0, 4)
		s.settle()
		s.bucket.fail()
		s.set("retention.ms=1000")
		time.Sleep(14 * time.Minute)
		s.wantStarts(0, 3, 3)
		time.Sleep(2 * time.Minute)
		s.wantStarts(0, 4, 4)
		s.set("retention.ms=-1")
		s.restart()
		s.wantRefusal(restoreExpired, "weir cluster status")
		s.bucket.heal()
		s.write(0, 4, 6)
		s.wantRanges(0, listHistory, "expired 0-2 gap 3-3")
		s.wantRefusal(restoreExpired, "lacks the offsets 3 to 3")
		s.wantRanges(0, restoreWithGaps, "restored 0-3 gap 3-3")
		s.settle()
		var offsets []int64
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for consumer := s.newClient(kgo.ConsumeTopics("t")); len(offsets) < 5 && ctx.Err() == nil; {
			consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { offsets = append(offsets, r.Offset) })
		}
		if fmt.Sprint(offsets) != "[0 1 2 4 5]" {
			t.Error(offsets)
		}
	})
}

func TestAnotherLeaderRestoresWithTheEpochs(t *testing.T) {
	onTieredSite(t, 3, nil, func(t *testing.T, s tieredSite) {
		s.write(0, 0, 3)
		s.place("t", 1)
		s.write(1, 3, 6)
		s.settle()
		epochs := func(node int) string {
			return fmt.Sprint(s.list(node, -2).LeaderEpoch, s.list(node, s.base+4).LeaderEpoch)
		}
		want := epochs(1)
		s.expireAllOf(1, 6)
		s.place("t", 2, 0)
		s.set("retention.ms=-1")
		wantCode(t, "a follower", s.history(0, restoreExpired).Code, kerr.NotLeaderForPartition)
		s.wantRanges(2, restoreExpired, "restored 0-5")
		s.place("t", 0)
		s.write(0, 6, 8)
		if s.wantRecords(0, 0, 8); epochs(0) != want {
			t.Errorf("epochs %s, want %s", epochs(0), want)
		}
	})
}

func TestFailedRestoreLosesNothing(t *testing.T) {
	for _, failing := range []string{"get .expired", "put .manifest", "delete "} {
		t.Run(failing, func(t *testing.T) {
			onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
				s.write(0, 0, 4)
				s.expireAllOf(0, 4)
				s.set("retention.ms=-1")
				s.restart()
				verb, suffix, _ := strings.Cut(failing, " ")
				s.bucket.on(func(_ context.Context, op, name string) error {
					if op == verb && strings.HasSuffix(name, suffix) {
						return errBucketDown
					}
					return nil
				})
				s.history(0, restoreExpired)
				s.settle()
				s.bucket.heal()
				s.settle()
				s.history(0, restoreExpired)
				s.settle()
				s.wantRecords(0, 0, 4)
				s.wantSegments(4)
			})
		})
	}
}

func TestLostListOfExpiredSegmentsStopsNothing(t *testing.T) {
	onTieredSite(t, 1, map[string]string{delayKey: "60000"}, func(t *testing.T, s tieredSite) {
		s.write(0, 0, 4)
		s.expireAllOf(0, 4)
		s.set("retention.ms=-1")
		s.check(s.bucket.Delete(t.Context(), s.objects(".expired")...))
		s.restart()
		s.write(0, 4, 7)
		time.Sleep(2 * time.Minute)
		if s.wantSegments(2); len(s.report().Problems) > 0 {
			t.Error(s.report())
		}
	})
}

func TestHistoryRequestsAreAuthorizedAndChecked(t *testing.T) {
	onTieredSite(t, 1, nil, func(t *testing.T, s tieredSite) {
		deny := func(b *kadm.ACLBuilder) {
			results, err := s.admin.CreateACLs(t.Context(), b.Deny("User:*").ResourcePatternType(kadm.ACLPatternLiteral))
			s.check(errors.Join(err, results[0].Err))
		}
		read := extension.HistoryRequest{Action: extension.ReadStray, Stray: "../0/00000000000000000001-0000000000000001.stray"}
		s.wantRefusal(extension.HistoryRequest{Action: "other"}, "does not know the action")
		s.wantRefusal(read, "there is no stray")
		read.Stray = read.Stray[len("../0/"):]
		s.wantRefusal(read, "there is no stray")
		deny(kadm.NewACLs().Topics("t").Operations(kadm.OpRead))
		wantCode(t, "read", s.history(0, read).Code, kerr.TopicAuthorizationFailed)
		deny(kadm.NewACLs().Clusters().Operations(kadm.OpAlter))
		wantCode(t, "restore", s.history(0, restoreExpired).Code, kerr.ClusterAuthorizationFailed)
	})
}

// By the store's clock, the delay has not passed.
func TestDelayDoesNotEndByTheBrokersClockAlone(t *testing.T) {
	onTieredSite(t, 1, map[string]string{delayKey: "600000"}, func(_ *testing.T, s tieredSite) {
		s.write(0, 0, 4)
		s.expireAllOf(0, 4)
		s.bucket.ahead.Store(int64(-time.Hour))
		time.Sleep(15 * time.Minute)
		s.wantRanges(0, listHistory, "expired 0-3")
		s.bucket.ahead.Store(0)
		time.Sleep(time.Minute)
		s.wantSegments(0)
	})
}

// The operator restores the data directory instead, whose manifest is gone. Its log has some of the uploaded records too.
func TestRestoredDirectoryTakesExpiredSegmentsWithTheirEpochs(t *testing.T) {
	onTieredSite(t, 1, map[string]string{"log.local.retention.bytes": "2000"}, func(t *testing.T, s tieredSite) {
		s.write(0, 0, 8)
		s.settle()
		old := s.backUp()
		s.expireAllOf(0, 8)
		goBackTo(&s, old)
		s.restart()
		s.settle()
		if s.wantRecords(0, 0, 8); s.list(0, -2).LeaderEpoch != 0 {
			t.Errorf("the log starts at %+v", s.list(0, -2))
		}
	})
}

func TestOnlyTheOwnerRestoresAndRebuilds(t *testing.T) {
	onTieredSite(t, 1, nil, func(t *testing.T, s tieredSite) {
		s.write(0, 0, 4)
		s.expireAllOf(0, 4)
		s.set("retention.ms=-1")
		s.write(0, 4, 7)
		s.settle()
		clone := s.snapshot()
		time.Sleep(time.Minute)
		s.check(s.bucket.Delete(t.Context(), s.objects(".manifest")...))
		before := fmt.Sprint(s.objects(""))
		clone.startAll()
		clone.settle()
		clone.wantRefusal(restoreExpired, "claim")
		if clone.wantRefusal(rebuild, "claim"); fmt.Sprint(s.objects("")) != before {
			t.Error(s.objects(""))
		}
	})
}
