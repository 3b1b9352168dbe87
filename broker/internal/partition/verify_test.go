package partition_test

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/record"
)

// inTxn is a transactional batch of one record.
func inTxn(id int64, epoch int16, sequence int32) []byte {
	return produced(record.Options{Producer: &record.Producer{ID: id, Epoch: epoch, Sequence: sequence}, Transactional: true}, 1)
}

// marker ends the transaction of producer 5.
func marker(epoch int16, t record.ControlType) []byte {
	return record.NewEndTxn(5, epoch, record.Control{Type: t}, 0)
}

// verified appends as Produce does.
func (f *fixture) verified(b []byte, token int, to *outcomes) *partition.Verification {
	return f.p.AppendVerified(b, partition.AppendRequest{Acks: 1, CurrentEpoch: -1, ProduceVersion: 9, Token: token}, to)
}

// end writes a marker.
func (f *fixture) end(b []byte) {
	f.t.Helper()
	var got outcomes
	f.p.Append(b, partition.AppendRequest{Acks: 1, Internal: true, CurrentEpoch: -1}, &got)
	if a := got.only(f.t); a.err != nil {
		f.t.Fatalf("marker: %v", a.err)
	}
}

func (o *outcomes) errs() []error {
	var out []error
	for _, got := range o.all() {
		out = append(out, got.err)
	}
	return out
}

// expectErrs compares the outcomes by token.
func expectErrs(t *testing.T, a *outcomes, want ...error) {
	t.Helper()
	got := make([]error, len(want))
	if a.len() != len(want) {
		t.Fatalf("%d completions, want %d: %v", a.len(), len(want), a.errs())
	}
	for _, one := range a.all() {
		got[one.token] = one.err
	}
	for i := range want {
		if !errors.Is(got[i], want[i]) {
			t.Errorf("batch %d: %v, want %v", i, got[i], want[i])
		}
	}
}

func TestFirstBatchOfTransactionWaits(t *testing.T) {
	r := newFixture(t, nil)
	var got outcomes
	first := inTxn(5, 0, 0)
	verification := r.verified(first, 0, &got)
	if verification == nil || verification.ProducerID != 5 || verification.ProducerEpoch != 0 {
		t.Fatalf("verification: %+v", verification)
	}
	clear(first) // the caller may reuse its buffer
	if r.verified(inTxn(5, 0, 1), 1, &got) != nil {
		t.Error("the second batch started another verification")
	}
	var other outcomes
	if r.verified(inTxn(6, 0, 0), 0, &other) == nil {
		t.Error("another producer's transaction is not verified")
	}
	if got.len() != 0 || r.log.EndOffset() != 0 {
		t.Fatalf("%d completions, log end %d before the coordinator responded", got.len(), r.log.EndOffset())
	}
	verification.Complete(nil)
	expectErrs(t, &got, nil, nil)
	if r.verified(inTxn(5, 0, 2), 2, &got) != nil {
		t.Error("a later batch of the open transaction is verified again")
	}
	expectErrs(t, &got, nil, nil, nil)
	if got.all()[2].r.BaseOffset != 2 {
		t.Errorf("offset %d, want 2", got.all()[2].r.BaseOffset)
	}
	if r.verified(inTxn(5, 0, 1), 3, &got) != nil { // duplicate
		t.Error("a duplicate batch is verified")
	}
	if a := got.all()[3]; a.err != nil || a.r.BaseOffset != 1 {
		t.Errorf("repeated: offset %d, %v", a.r.BaseOffset, a.err)
	}
}

// TestTransactionCannotContinueInRecreatedTopic covers a transaction whose first records were deleted with the old topic,
// so it must not commit. Older clients keep their sequence across transactions, so they may start at any sequence.
func TestTransactionCannotContinueInRecreatedTopic(t *testing.T) {
	r := newFixture(t, nil)
	produce := func(version int16, b []byte) (*partition.Verification, *outcomes) {
		var got outcomes
		return r.p.AppendVerified(b, partition.AppendRequest{Acks: 1, CurrentEpoch: -1, ProduceVersion: version}, &got), &got
	}
	v, got := produce(12, inTxn(5, 3, 1))
	if v != nil {
		t.Error("a verification was started")
	}
	expectErrs(t, got, kerr.OutOfOrderSequenceNumber)
	if v, _ = produce(12, inTxn(5, 3, 0)); v == nil {
		t.Error("sequence 0 is rejected")
	}
	if v, _ = produce(11, inTxn(6, 0, 7)); v == nil {
		t.Error("an older client is rejected")
	}
}

func TestFailedVerification(t *testing.T) {
	r := newFixture(t, nil)
	var got outcomes
	verification := r.verified(inTxn(5, 0, 0), 0, &got)
	r.verified(inTxn(5, 0, 1), 1, &got)
	verification.Complete(kerr.NotEnoughReplicas)
	expectErrs(t, &got, kerr.NotEnoughReplicas, kerr.NotEnoughReplicas)

	// A batch that was in flight after the rejected ones must not be appended before them.
	if r.verified(inTxn(5, 0, 2), 2, &got) != nil || got.len() != 3 || !errors.Is(got.all()[2].err, kerr.OutOfOrderSequenceNumber) {
		t.Fatalf("a batch after rejected ones: %v", got.errs())
	}
	again := r.verified(inTxn(5, 0, 0), 3, &got)
	if again == nil {
		t.Fatal("the retried first batch is not verified")
	}
	again.Complete(nil)
	if got.all()[3].err != nil || r.log.EndOffset() != 1 {
		t.Errorf("again: %v, log end %d", got.errs(), r.log.EndOffset())
	}

	// A non-retriable error leaves no state behind.
	r.verified(inTxn(7, 0, 4), 4, &got).Complete(kerr.InvalidTxnState)
	if r.verified(inTxn(7, 0, 9), 5, &got) == nil {
		t.Error("no verification after a non-retriable error")
	}
}

// TestFailedVerificationIsDroppedAfterLeaderChange covers a producer that continued on the other leader and keeps its
// sequence across transactions.
func TestFailedVerificationIsDroppedAfterLeaderChange(t *testing.T) {
	r := newFixture(t, nil)
	var got outcomes
	verification := r.verified(inTxn(5, 0, 0), 0, &got)
	r.p.Follow(2, 8)
	verification.Complete(nil)
	expectErrs(t, &got, kerr.NotLeaderForPartition)
	elsewhere := append(stamped(inTxn(5, 0, 0), 0, 8), stamped(marker(0, record.Commit), 1, 8)...)
	if err := r.p.AppendFromLeader(8, elsewhere, 2, 0); err != nil {
		t.Fatal(err)
	}
	r.p.Lead(singleReplica(9))
	verification = r.verified(inTxn(5, 0, 1), 1, &got)
	if verification == nil {
		t.Fatalf("the next transaction is rejected: %v", got.errs())
	}
	verification.Complete(nil)
	expectErrs(t, &got, kerr.NotLeaderForPartition, nil)
}

// TestLateBatchDoesNotReopen covers a verification that starts before the transaction's marker and completes after it.
func TestLateBatchDoesNotReopen(t *testing.T) {
	for name, epoch := range map[string]int16{"same epoch": 0, "bumped epoch": 1} {
		t.Run(name, func(t *testing.T) {
			r := newFixture(t, nil)
			var got outcomes
			verification := r.verified(inTxn(5, 0, 0), 0, &got)
			r.end(marker(epoch, record.Abort))
			verification.Complete(nil)
			want := error(kerr.InvalidTxnState)
			if epoch > 0 {
				want = kerr.InvalidProducerEpoch
			}
			expectErrs(t, &got, want)
			if s := r.p.Status(); s.End != 1 || s.LastStable != s.HighWatermark {
				t.Errorf("log end %d, last stable %d of %d", s.End, s.LastStable, s.HighWatermark)
			}
			next := r.verified(inTxn(5, epoch, 0), 1, &got)
			if next == nil {
				t.Fatal("the next transaction is not verified")
			}
			next.Complete(nil)
			if got.all()[1].err != nil {
				t.Errorf("next transaction: %v", got.all()[1].err)
			}
		})
	}
}

func TestVerificationOfAnotherEpoch(t *testing.T) {
	r := newFixture(t, nil)
	var got outcomes
	r.verified(inTxn(5, 0, 0), 0, &got).Complete(nil)
	// A new epoch must not join the old epoch's transaction without verification.
	verification := r.verified(inTxn(5, 1, 0), 1, &got)
	if verification == nil {
		t.Fatal("a new epoch joins the open transaction")
	}
	// A pending verification for an epoch that was never assigned must not block the real producer.
	if r.verified(inTxn(5, 0, 1), 2, &got) != nil || got.all()[1].err != nil {
		t.Error("the open transaction is blocked")
	}
	verification.Complete(kerr.InvalidProducerEpoch)
	expectErrs(t, &got, nil, kerr.InvalidProducerEpoch, nil)
}

func TestBatchesRejectedBeforeVerification(t *testing.T) {
	tests := map[string]struct {
		prepare func(r *fixture)
		bytes   []byte
		want    error
	}{
		"garbage":         {bytes: append(inTxn(5, 0, 0), 1), want: kerr.InvalidRecord},
		"no producer":     {bytes: produced(record.Options{Transactional: true}, 1), want: kerr.InvalidRecord},
		"not leading":     {prepare: func(r *fixture) { r.p.Follow(1, 9) }, bytes: inTxn(5, 0, 0), want: kerr.NotLeaderForPartition},
		"an older epoch":  {prepare: func(r *fixture) { r.end(marker(3, record.Abort)) }, bytes: inTxn(5, 2, 0), want: kerr.InvalidProducerEpoch},
		"a sequence gap":  {prepare: func(r *fixture) { r.end(marker(3, record.Abort)) }, bytes: inTxn(5, 3, 7), want: kerr.OutOfOrderSequenceNumber},
		"a plain batch":   {prepare: func(r *fixture) { r.append(inTxn(5, 0, 0)) }, bytes: produced(record.Options{Producer: &record.Producer{ID: 5, Sequence: 1}}, 1), want: kerr.InvalidTxnState},
		"a marker":        {bytes: marker(0, record.Commit), want: kerr.InvalidRecord},
		"nothing at all":  {want: kerr.InvalidRecord},
		"a short message": {bytes: make([]byte, 20), want: kerr.CorruptMessage},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			r := newFixture(t, nil)
			if test.prepare != nil {
				test.prepare(r)
			}
			end := r.log.EndOffset()
			var got outcomes
			if r.verified(test.bytes, 0, &got) != nil {
				t.Error("a verification was started")
			}
			expectErrs(t, &got, test.want)
			if r.log.EndOffset() != end {
				t.Error("it was appended")
			}
		})
	}
}

func TestVerificationOnClosedPartition(t *testing.T) {
	r := newFixture(t, nil)
	var got outcomes
	verification := r.verified(inTxn(5, 0, 0), 0, &got)
	r.verified(inTxn(5, 0, 1), 1, &got)
	r.p.Close(kerr.UnknownTopicOrPartition)
	verification.Complete(nil)
	expectErrs(t, &got, kerr.UnknownTopicOrPartition, kerr.UnknownTopicOrPartition)
}

func TestHeldBatchesAreBounded(t *testing.T) {
	r := newFixture(t, nil)
	var got outcomes
	verification := r.verified(inTxn(5, 0, 0), 0, &got)
	for i := range int32(80) {
		r.verified(inTxn(5, 0, i+1), int(i+1), &got)
	}
	if got.len() != 17 || !errors.Is(got.all()[0].err, kerr.NotEnoughReplicas) {
		t.Fatalf("%d of 81 are rejected: %v", got.len(), got.errs())
	}
	verification.Complete(nil)
	if r.log.EndOffset() != 64 {
		t.Errorf("log end %d, want 64", r.log.EndOffset())
	}
}
