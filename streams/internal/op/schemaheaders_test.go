package op

import (
	"testing"

	"github.com/weirstream/weir/internal/schema/exact"
	"github.com/weirstream/weir/streams/processor"
)

func TestExactValuesStayOnlyWithTheirBytes(t *testing.T) {
	headers := []processor.Header{{Key: exact.Row, Value: []byte(exact.Seal("born=1", []byte("row")))}, {Key: "other"}}
	for value, want := range map[string]int{"row": 2, "another row": 1} {
		if got := new(checksums).remove(headers, nil, []byte(value)); len(got) != want {
			t.Errorf("%s has the headers %s", value, got)
		}
	}
}
