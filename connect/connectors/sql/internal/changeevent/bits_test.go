package changeevent

import (
	"testing"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

func TestBitsHaveTheStatedLeadingZeros(t *testing.T) {
	t.Parallel()
	for zeros, want := range map[string]string{"2": "00101", "0": "101", "": "00000101", "-1": "00000101", "2000000000": "00000101"} {
		s := &plugin.Schema{Kind: plugin.Bytes, Name: bitsName, Params: map[string]string{"length": "8", "leading.zeros": zeros}}
		if got := (Types{Database: database.PostgreSQL}).bits(s, []byte{5}); got != want {
			t.Errorf("%q: got %v, want %s", zeros, got, want)
		}
	}
}
