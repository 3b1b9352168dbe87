package task

import (
	"slices"
	"testing"

	"github.com/weirstream/weir/internal/kafka/stall"
)

func TestAStreakAfterARecordThatPassedMustBeLong(t *testing.T) {
	t.Parallel()
	var s streak
	var reported []string
	ctx := stall.WithReporter(t.Context(), func(c stall.Cause) { reported = append(reported, c.Text) })
	for _, event := range "--+--+----+" {
		if event == '+' {
			s.end(ctx)
		} else {
			s.add(ctx, 3, func(records string) stall.Cause { return stall.Cause{Kind: stall.Rejected, Text: records} })
		}
	}
	if want := []string{"every record so far", "", "the last 3 records or more", ""}; !slices.Equal(reported, want) {
		t.Errorf("got %q, want %q", reported, want)
	}
}
