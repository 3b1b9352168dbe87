package owner

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/delay/internal/timeline"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
)

func TestARecordWaitsForAnACLOnlyWithinTheGrace(t *testing.T) {
	t.Parallel()
	o := &Owner{Options: Options{Clock: env.RealClock(), StableClock: &StableClock{}, Log: slog.New(slog.DiscardHandler)}}
	o.targets = targets{
		clock: time.Now, backoffs: map[string]time.Time{}, known: map[string]target{"out": {invalid: kerr.TopicAuthorizationFailed}},
	}
	want := delayformat.Request{Topic: "out", Partition: -1}
	if wait, err := o.checkTarget(&timeline.Entry{Written: o.now()}, want); !wait || err != nil {
		t.Errorf("a new record: %v, %v", wait, err)
	}
	old := &timeline.Entry{Written: o.now() - aclGrace.Milliseconds()}
	if wait, err := o.checkTarget(old, want); wait || !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("an old record: %v, %v", wait, err)
	}
}
