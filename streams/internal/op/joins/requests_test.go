package joins

import "testing"

func TestRequestsAreBoundedAndKeepRepeatedOnes(t *testing.T) {
	requests := Requests{byRow: map[hash128]request{}}
	s := &Subscription{hash: hash128{1}, hasHash: true, instruction: respondAlways}
	for i := range uint64(3 * maxRequests) {
		if requests.add(hash128{i}, s, true, false); len(requests.byRow) > maxRequests {
			t.Fatalf("%d requests", len(requests.byRow))
		}
	}
	row, response := rowHash{hash128{2}, true}, rowHash{s.hash, true}
	if v := requests.classify(hash128{0}, row, response, true); v != current || requests.pinned != maxRequests/2-1 {
		t.Errorf("a pinned request: verdict %d, %d pinned", v, requests.pinned)
	}
	if v := requests.classify(hash128{maxRequests / 2}, row, response, true); v != doubtful {
		t.Errorf("a forgotten request: verdict %d", v)
	}
}

func TestNewRowInABacklogRequiresAResponseOnceAnOlderOneMayBeLate(t *testing.T) {
	requests := Requests{byRow: map[hash128]request{}}
	for i := range uint64(maxRequests / 2) {
		requests.add(hash128{i}, &Subscription{}, false, true)
	}
	for _, requests.overtaken = range []bool{false, true} {
		if got := requests.isQuiet(request{}, true); got != requests.overtaken {
			t.Errorf("overtaken is %t, and the request is quiet: %t", requests.overtaken, got)
		}
	}
}
