package dbcopy

import (
	"testing"
	"time"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

func TestTrackerAdvancesOnlyWhenBothConnectorsHavePassed(t *testing.T) {
	t.Parallel()
	var tr tracker
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	for i, step := range []struct {
		log, signals  uint64 // their ends
		offset        *sourceOffset
		end, written  int64
		sent, reached int // the steps, from 1, whose probes have been passed
	}{
		{log: 10},
		{log: 10, offset: &sourceOffset{LSN: 10, SnapshotCompleted: new(false)}, end: 3, written: 3},
		{log: 20, offset: &sourceOffset{LSN: 10}, end: 5, written: 3, sent: 2},
		{log: 30, offset: &sourceOffset{LSN: 20}, end: 8, written: 5, sent: 3, reached: 2},
		{log: 30, signals: 1, offset: &sourceOffset{LSN: 30}, end: 9, written: 9, sent: 4, reached: 4},
		{log: 30, signals: 1, offset: &sourceOffset{LSN: 30, Signals: 1, Requests: make([]struct{ Table string }, 1)}, end: 9, written: 9, sent: 4, reached: 4},
		{log: 7, signals: 1, offset: &sourceOffset{LSN: 7, Signals: 1}, end: 12, written: 12, sent: 7, reached: 7}, // another log
	} {
		tr.add(probe{time: at(i + 1), position: logPosition{offset: step.log}, signals: int64(step.signals)})
		tr.advance(sqldb.PostgreSQL, step.offset, offsets{"a": step.end}, offsets{"a": step.written}, at(i+1))
		if sent, reached := max(tr.sentUntil.Unix(), 0), max(tr.until.Unix(), 0); sent != int64(step.sent) || reached != int64(step.reached) {
			t.Errorf("step %d: sent until %d, and reached %d", i+1, sent, reached)
		}
	}
	for i := range 10 * maxProbes {
		tr.add(probe{time: at(100 + i)})
	}
	if n := len(tr.probes); n > maxProbes || tr.probes[0].time != at(100) || tr.probes[n-1].time != at(99+10*maxProbes) {
		t.Errorf("%d probes, from %v to %v", n, tr.probes[0].time, tr.probes[n-1].time)
	}
}

func TestBinlogFilesAreComparedByNumber(t *testing.T) {
	t.Parallel()
	if !binlogPosition("db.1-bin.999999", 500).before(binlogPosition("db.1-bin.1000000", 4)) {
		t.Error("the later file is not later")
	}
}

func TestTargetIsCurrentOnlyAfterItsSweep(t *testing.T) {
	t.Parallel()
	tr := tracker{marks: 2, sink: connectorStatus{Tasks: []taskStatus{{}}}}
	tr.add(probe{time: time.Unix(1, 0)})
	for _, swept := range []int64{1, 2} {
		tr.sink.Tasks[0].Swept = &swept
		if tr.advance(sqldb.PostgreSQL, &sourceOffset{}, offsets{}, offsets{}, time.Unix(2, 0)); tr.until.IsZero() != (swept < 2) {
			t.Errorf("with %d of 2 marks swept, the target is current until %v", swept, tr.until)
		}
	}
}

func TestTargetIsNotCurrentWhileATableIsLoading(t *testing.T) {
	t.Parallel()
	var tr tracker
	tr.add(probe{time: time.Unix(1, 0)})
	for _, loading := range []map[string]bool{{"a": true}, nil} {
		tr.loading = loading
		if tr.advance(sqldb.PostgreSQL, &sourceOffset{}, offsets{"a": 0}, offsets{}, time.Unix(2, 0)); tr.until.IsZero() != (loading != nil) {
			t.Errorf("while %v is loading, the target is current until %v", loading, tr.until)
		}
	}
}
