package epochs

import "testing"

func TestAnEpochIsSavedWithItsFirstBatchEvenAfterAGap(t *testing.T) {
	t.Parallel()
	var h History
	h.Assign(0, 0, true)
	h.Encode()
	if h.Assign(1, 1, false); h.Dirty() {
		t.Error("an epoch without a batch has to be saved")
	}
	if h.Assign(1, 5, true); !h.Dirty() {
		t.Error("its first batch does not have it saved")
	}
	h.Encode()
	if h.Assign(1, 6, true); h.Dirty() {
		t.Error("its second batch has it saved again")
	}
}
