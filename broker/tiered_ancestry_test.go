//go:build integration

package broker_test

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/tiered/format"
	"github.com/weirstream/weir/internal/cluster/extension"
	"github.com/weirstream/weir/internal/env"
)

func TestRestoreCanBeUndone(t *testing.T) {
	for _, claimed := range []bool{false, true} {
		for _, written := range []int{0, 2, 12} {
			t.Run(fmt.Sprint(claimed, written), func(t *testing.T) {
				onTieredSite(t, 1, nil, func(t *testing.T, s tieredSite) {
					old := s.writeWithSnapshot(3, 10)
					s.stopAll()

					if old.startAll(); claimed {
						old.claim()
					}
					for range written { // one round each, so that its manifests get the higher Seq
						old.writeOther(1)
						old.settle()
					}
					old.settle()
					old.wantRecords(0, 0, 3)
					old.stopAll()

					s.startAll()
					s.settle()
					if s.wantRecords(0, 0, 10); claimed {
						s.wantAdviceToClaim()
						s.claim()
					}
					s.write(0, 10, 12)
					s.settle()
					s.restart()
					s.settle()
					s.wantStarts(0, 0, 11)
					s.wantRecords(0, 0, 12)
					if strays := s.objects(".stray"); len(strays) > 0 != (claimed && written > 0) || len(strays) > 1 {
						t.Errorf("the strays are %v", strays)
					}
				})
			})
		}
	}
}

// The copy has all records on its disk, and uploads them again under other names.
func TestClaimKeepsTheSegmentsOfRecordsThatTheSuccessorHasToo(t *testing.T) {
	onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
		s.write(0, 0, 3)
		s.settle()
		s.bucket.fail()
		s.write(0, 3, 8)
		old := s.snapshot()
		s.bucket.heal()
		s.settle()
		s.replaceWith(old)
		old.settle()
		old.wantStarts(0, 0, 7)
		old.replaceWith(s)
		s.settle()
		s.wantRecords(0, 0, 8)
	})
}

func TestNewerCopyGetsItsOwnRecords(t *testing.T) {
	for _, variant := range []string{"whole", "old metadata"} {
		t.Run(variant, func(t *testing.T) {
			onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
				s.write(0, 0, 3)
				s.settle()
				older, newer := s.snapshot(), s.snapshot()
				s.write(0, 3, 10)
				s.settle()
				if variant == "whole" {
					newer = s.snapshot()
				} else {
					s.replaceDir(newer.disks[0])
				}
				s.write(0, 10, 14)
				s.settle()
				s.replaceWith(older)
				for range 12 {
					older.writeOther(1)
					older.settle()
				}
				older.replaceWith(newer)
				newer.settle()
				newer.write(0, 10, 12)
				newer.settle()
				newer.wantStarts(0, 0, 11)
				newer.wantRecords(0, 0, 12)
			})
		})
	}
}

// The metadata has missed a DeleteRecords, which has put the local start within a batch.
func TestAdoptedLogEndsBetweenBatches(t *testing.T) {
	onTieredSite(t, 1, map[string]string{"log.local.retention.bytes": "-2"}, func(t *testing.T, s tieredSite) {
		s.write(0, 0, 3)
		s.settle()
		old := s.snapshot()
		s.writeOther(1)
		s.write(0, 6, 8)
		s.settle()
		s.bucket.fail()
		s.dial(0).deleteRecords("t", 4, nil)
		s.stopAll()
		s.replaceDir(old.disks[0])
		starts, err := env.ReadFile(s.disks[0], "/data/log-start-offset-checkpoint")
		s.check(errors.Join(err, env.WriteFile(old.disks[0], "/data/log-start-offset-checkpoint", starts)))
		s.bucket.heal()
		old.startAll()
		old.claim()
		old.settle()
		old.wantStarts(0, 0, 4)
		if got := batches(t, old.dial(0).fetch("t", 3).RecordBatches); len(got) != 1 {
			t.Errorf("got %d batches", len(got))
		}
	})
}

// The logs are newer than the metadata, and share no batch with either of two histories.
func TestTwoHistoriesThatFitAreNotGuessedAt(t *testing.T) {
	onTieredSite(t, 1, nil, func(t *testing.T, s tieredSite) {
		s.write(0, 0, 3)
		s.settle()
		other, old := s.snapshot(), s.snapshot()
		s.write(0, 3, 8)
		s.settle()
		s.stopAll()
		s.replaceDir(old.disks[0])
		other.startAll()
		other.claim()
		other.base += 1000
		other.write(0, 3, 8)
		other.settle()
		other.replaceWith(old)
		if old.settle(); !strings.Contains(fmt.Sprint(old.report()), "belong to two histories") {
			t.Fatal(old.report())
		}
		s.check(s.bucket.Delete(t.Context(), s.objects(".manifest")...))
		if old.settle(); old.list(0, s.base+6).Offset != 6 {
			t.Error(old.list(0, s.base+6))
		}
		old.wantRecords(0, 0, 8)
	})
}

// The copy is from before a wrong retention, by which the owner has since expired some or all of its history.
func TestRestoredCopyGetsTheSegmentsThatHaveOnlyExpired(t *testing.T) {
	for _, retention := range []string{"retention.bytes=5000", "retention.bytes=2000", "retention.ms=1"} {
		t.Run(retention, func(t *testing.T) {
			onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
				old := s.writeWithSnapshot(6, 10)
				s.set(retention)
				s.settle()
				s.stopAll()
				old.startAll()
				old.settle()
				old.wantRecords(0, 0, 6)
				old.claim()
				old.settle()
				old.restart()
				old.settle()
				old.wantStarts(0, 0, 5)
				old.wantRecords(0, 0, 6)
			})
		})
	}
}

func TestCopyFromWhenTieringWasOffSparesTheLaterUploads(t *testing.T) {
	onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
		s.write(0, 0, 3)
		s.settle()
		s.set("remote.storage.enable=false", "remote.log.delete.on.disable=true")
		s.settle()
		old := s.snapshot()
		s.set("remote.storage.enable=true")
		s.write(0, 3, 8)
		s.settle()
		s.replaceWith(old)
		old.settle()
		old.replaceWith(s)
		s.settle()
		s.wantRecords(0, 2, 8)
	})
}

func TestDirectoryWhoseStrayWasDeletedServesNoOtherRecords(t *testing.T) {
	onTieredSite(t, 1, nil, func(t *testing.T, s tieredSite) {
		old := s.writeWithSnapshot(3, 10)
		s.replaceWith(old)
		for range 6 {
			old.writeOther(1)
			old.settle()
		}
		old.stopAll()
		s.check(s.bucket.Delete(t.Context(), s.objects(".stray")...))
		s.startAll()
		s.settle()
		wantCode(t, "before the claim", s.dial(0).fetch("t", 5).ErrorCode, kerr.KafkaStorageError)
		s.claim()
		s.settle()
		s.dial(0).fetch("t", 5) // it may get the last error
		s.settle()
		wantCode(t, "after the claim", s.dial(0).fetch("t", 5).ErrorCode, kerr.CorruptMessage)
	})
}

// All that the owner has uploaded since the copy has expired by mistake, so only its list of expired segments has it.
func TestClaimKeepsTheExpiredRecordsThatTheSuccessorLacks(t *testing.T) {
	for _, shared := range []int64{0, 6} {
		t.Run(fmt.Sprint(shared), func(t *testing.T) {
			onTieredSite(t, 1, nil, func(t *testing.T, s tieredSite) {
				old := s.writeWithSnapshot(shared, 10)
				s.expireAllOf(0, 10)
				s.replaceWith(old)
				old.settle()
				old.restart()
				old.settle()
				old.wantRecords(0, 0, shared)
				old.wantRanges(0, listHistory, fmt.Sprintf("stray %d-9", shared))
				stray := old.history(0, listHistory).Ranges[0].Stray
				read := old.history(0, extension.HistoryRequest{Action: extension.ReadStray, Stray: stray, Offset: 9})
				if got := values(t, batches(t, read.Batches)); !slices.Equal(got, []string{valueAt(9)}) {
					t.Errorf("got %q, %s", got, read.Message)
				}
			})
		})
	}
}

func TestDamagedListOfExpiredSegmentsStopsNoUpload(t *testing.T) {
	onTieredSite(t, 1, nil, func(_ *testing.T, s tieredSite) {
		s.write(0, 0, 3)
		s.settle()
		s.stopAll()
		s.check(s.bucket.Put(s.t.Context(), path.Join(path.Dir(s.objects(".manifest")[0]), format.ExpiredName(1, "0123456789abcdef")), []byte("damaged")))
		s.startAll()
		s.write(0, 3, 6)
		s.settle()
		s.wantSegments(5)
	})
}

// The local log starts within the transaction, with a batch that both histories have.
func TestTransactionThatACopyHasAbortedStaysCommitted(t *testing.T) {
	for _, hasStray := range []bool{true, false} {
		t.Run(fmt.Sprint(hasStray), func(t *testing.T) {
			onTieredSite(t, 1, map[string]string{"log.local.retention.bytes": "4000"}, func(t *testing.T, s tieredSite) {
				r := s.dial(0)
				r.findTxn("tx")
				p := r.initTxn("tx", nil)
				wantCode(t, "produce", r.produceInTxn(12, p, 0, valueAt(0)).ErrorCode, nil)
				s.write(0, 1, 10)
				old := s.snapshot()
				wantCode(t, "commit", r.endTxn("tx", 5, p, true).ErrorCode, nil)
				s.settle()
				if local := s.list(0, -4).Offset; local == 0 || local >= 10 {
					t.Fatalf("the local log starts at %d", local)
				}
				s.replaceWith(old)
				wantCode(t, "abort", old.dial(0).endTxn("tx", 5, p, false).ErrorCode, nil)
				old.settle()
				old.writeOther(3)
				old.settle()
				for _, name := range s.objects(".stray") {
					if !hasStray {
						s.check(s.bucket.Delete(t.Context(), name))
					}
				}
				old.replaceWith(s)
				s.settle()
				s.list(0, 0) // waits for the download
				if got := s.dial(0).fetchCommitted(0); len(got.AbortedTransactions) > 0 || hasStray && len(got.RecordBatches) == 0 {
					t.Errorf("%d bytes, the error %d, and the aborted transactions %+v", len(got.RecordBatches), got.ErrorCode, got.AbortedTransactions)
				}
			})
		})
	}
}
