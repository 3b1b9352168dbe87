package consumer

import (
	"context"
	"errors"
	"fmt"
	"testing"
)

// The end at which a partition begins is committed before a record comes. So nothing is passed over that is written while
// no member runs.
func TestResetToEndKeepsItsPlace(t *testing.T) {
	t.Parallel()
	for _, exactly := range []bool{false, true} {
		t.Run(fmt.Sprintf("exactly=%t", exactly), func(t *testing.T) {
			c := newCluster(t)
			c.topic(2, "in")
			c.fill(1, 1, 5) // and partition 1 is empty
			config := c.config("in")
			config.ResetToEnd, config.ExactlyOnce = true, exactly
			b := newBook()
			handle := func(_ context.Context, r *Record, _ *Output) error {
				b.note(r)
				return nil
			}
			r := c.run(config, handle)
			c.until("both places are committed", func() bool {
				offsets, err := c.adm.FetchOffsets(t.Context(), "group")
				if err != nil {
					t.Fatal(err)
				}
				return len(offsets["in"]) == 2
			})
			r.end()
			if b.len() != 0 {
				t.Errorf("%d old records were handled", b.len())
			}
			c.fill(2, 2, 100)
			r = c.run(config, handle)
			c.caughtUp("in")
			r.end()
			if b.len() != 100 {
				t.Errorf("%d records were handled, want 100", b.len())
			}
		})
	}
}

// A partition that does not tell its end is asked until its group session is over.
func TestEndsThatNobodyTells(t *testing.T) {
	c := newCluster(t)
	c.topic(1, "in")
	r := c.run(c.config("in"), func(context.Context, *Record, *Output) error { return nil })
	c.until("it has the partitions", func() bool { return r.Stats().Partitions == 2 })
	s := r.inside()
	ctx, over := context.WithCancel(t.Context())
	over()
	if _, err := s.ends(ctx, map[string][]int32{"in": {7}}); !errors.Is(err, context.Canceled) {
		t.Errorf("the ends are told: %v", err)
	}
	r.end()
}
