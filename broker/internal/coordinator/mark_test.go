package coordinator

import (
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/machine"
)

// mark writes a marker to partition 0. Any reply is available after synctest.Wait.
func (f *fixture) mark(m machine.Marker) *response {
	r := &response{}
	f.Mark(0, m, func(v any, err error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.value, r.err = v, err
		r.times++
	})
	return r
}

// A marker is appended in order with the surrounding records and acknowledged on commit. Everything that accumulates
// during an append goes into a single next append.
func TestMarkersKeepLogOrder(t *testing.T) {
	withRuntime(t, Options{}, func(f *fixture) {
		log := &fakeLog{slow: true}
		f.load(log)
		f.submit(put{"a", "1"})
		f.submit(txn{7})
		commit := f.mark(machine.Marker{ProducerID: 7, ProducerEpoch: 3, CoordinatorEpoch: 5, Commit: true})
		f.submit(txn{7})
		abort := f.mark(machine.Marker{ProducerID: 7, ProducerEpoch: 4, CoordinatorEpoch: 5})
		after := f.submit(put{"b", "2"})
		f.expectPending("a marker before its commit", commit)
		log.commit(nil)
		f.expectPending("a marker whose append is in flight", commit)
		log.commit(nil)
		f.expect("commit", commit, nil, nil)
		f.expect("abort", abort, nil, nil)
		f.expect("a write after it", after, "2", nil)
		if log.appends != 2 {
			f.Errorf("%d appends, want 2", log.appends)
		}
		type batchInfo struct {
			producer int64
			epoch    int16
			control  bool
		}
		var got []batchInfo
		for _, batch := range log.batches {
			if err := batch.Intact(); err != nil {
				f.Fatal(err)
			}
			got = append(got, batchInfo{batch.ProducerID(), batch.ProducerEpoch(), batch.IsControl()})
		}
		want := []batchInfo{{-1, -1, false}, {7, 0, false}, {7, 3, true}, {7, 0, false}, {7, 4, true}, {-1, -1, false}}
		if !equal(got, want) {
			f.Errorf("log: %v, want %v", got, want)
		}
		c, err := log.batches[2].Control()
		if err != nil || c.CoordinatorEpoch != 5 || !c.IsEndTxn() {
			f.Errorf("control record %+v, %v", c, err)
		}
	})
}

func TestAppendsAreBounded(t *testing.T) {
	withRuntime(t, Options{MaxBatchBytes: 200}, func(f *fixture) {
		log := &fakeLog{slow: true}
		f.load(log)
		f.submit(put{"a", "1"})
		var marks []*response
		for i := range 5 { // each about 78 bytes
			marks = append(marks, f.mark(machine.Marker{ProducerID: int64(i)}))
		}
		for range 4 {
			log.commit(nil)
		}
		for _, m := range marks {
			f.expect("marker", m, nil, nil)
		}
		if log.appends != 4 {
			f.Errorf("%d appends, want the record, 2, 2 and 1 markers", log.appends)
		}
	})
}

func TestMarkersAreRefused(t *testing.T) {
	withRuntime(t, Options{}, func(f *fixture) {
		f.expect("not hosted", f.mark(machine.Marker{}), nil, kerr.NotCoordinator)
		log := &fakeLog{}
		f.load(log)
		log.checkErr = kerr.TransactionCoordinatorFenced
		f.expect("stale marker", f.mark(machine.Marker{}), nil, kerr.TransactionCoordinatorFenced)
		if log.appends != 0 {
			f.Errorf("a refused marker was appended")
		}
		log.checkErr = nil
		log.appendErr = kerr.NotLeaderForPartition
		f.expect("not appended", f.mark(machine.Marker{}), nil, kerr.NotCoordinator)
		var once sync.Once
		f.Mark(9, machine.Marker{}, func(_ any, err error) {
			once.Do(func() { f.expect("no such partition", &response{err: err, times: 1}, nil, kerr.NotCoordinator) })
		})
	})
}
