package catalog

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

func TestEachErrorOfAReportNamesItsKeyOnce(t *testing.T) {
	t.Parallel()
	r := Report{Items: []*Item{{Key: plugin.Key{Name: "column"}, Errors: []string{"the mode needs it", "column is too long"}}}}
	if got := r.Err("C").Error(); !strings.Contains(got, "\ncolumn: the mode needs it\ncolumn is too long\n") {
		t.Errorf("got %q", got)
	}
}
