package app

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/streamsmeta/appreport"
	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// cutCluster has topics that start at offset 10, and keep records for an hour.
type cutCluster struct {
	lookupErr, putErr error
	saved             int
	records           saved.Records
}

func (c *cutCluster) Configs(context.Context, string) (map[string]string, error) {
	return map[string]string{"cleanup.policy": "delete", "retention.ms": "3600000"}, c.lookupErr
}

func (c *cutCluster) Starts(_ context.Context, tps []TopicPartition) (map[TopicPartition]int64, error) {
	return map[TopicPartition]int64{tps[0]: 10}, c.lookupErr
}

func (c *cutCluster) Records(context.Context) (saved.Records, error) { return c.records, c.lookupErr }

func (c *cutCluster) Put(_ context.Context, values map[string]any) error {
	if c.putErr == nil {
		c.saved += len(values)
	}
	return c.putErr
}

func (c *cutCluster) watch() *lossWatcher {
	return newLossWatcher("app", newWarnings(slog.New(slog.DiscardHandler), nil), c, c)
}

func TestOnlyAGapAtTheStartOfALogIsALoss(t *testing.T) {
	for gap, want := range map[runtime.Gap]bool{{From: 5, To: 10}: true, {From: 10, To: 15}: false, {From: 2, To: 5}: false} {
		l := new(cutCluster).watch()
		l.onGap(gap)
		if err := l.check(t.Context()); err != nil || l.warnings.has(appreport.InputExpired, "") != want {
			t.Errorf("the gap %v gives %v, %v", gap, l.warnings.list(), err)
		}
	}
}

func TestSuspicionsOutlastAnOutage(t *testing.T) {
	c := &cutCluster{lookupErr: runtime.ErrRetry, putErr: errors.New("down")}
	l := c.watch()
	l.onGap(runtime.Gap{From: 5, To: 10})
	if err := l.onCut(t.Context(), runtime.Cut{Table: true}); !errors.Is(err, runtime.ErrRetry) {
		t.Errorf("a task may open after %v", err)
	}
	for _, outage := range []*error{&c.lookupErr, &c.putErr} {
		if err := l.check(t.Context()); !errors.Is(err, *outage) {
			t.Errorf("got %v, want %v", err, *outage)
		}
		*outage = nil
	}
	for range 2 {
		if err := l.check(t.Context()); err != nil || c.saved != 1 {
			t.Errorf("saved %d warnings: %v", c.saved, err)
		}
	}
}

func TestHarmIsRefusedUnlessAcceptedOrSaved(t *testing.T) {
	for code, meet := range map[string]func(*lossWatcher) error{
		appreport.InputMerged: func(l *lossWatcher) error { return l.onMerged(t.Context(), "in") },
		appreport.SlowRestore: func(l *lossWatcher) error { return l.onSlowLoad(t.Context(), "in") },
		appreport.TableIncomplete: func(l *lossWatcher) error {
			return l.onCut(t.Context(), runtime.Cut{Gap: runtime.Gap{TopicPartition: TopicPartition{Topic: "in"}, From: -1}, Table: true})
		},
	} {
		err := meet(new(cutCluster).watch())
		refusal, ok := errors.AsType[*topology.Error](err)
		if !ok || errors.Is(err, runtime.ErrRetry) || !strings.HasPrefix(err.Error(), code) || strings.Contains(err.Error(), "reset") {
			t.Fatalf("%s: got %v", code, err)
		}
		accepting := new(cutCluster).watch()
		accepting.warnings.accept = []string{refusal.Changes[0].ID}
		if err := meet(accepting); err != nil || len(accepting.warnings.list()) > 0 {
			t.Errorf("%s, accepted: got %v, %v", code, err, accepting.warnings.list())
		}
		old, _ := json.Marshal(appreport.Warning{Code: code, Topic: "in", ID: refusal.Changes[0].ID})
		c := &cutCluster{records: saved.Records{"warning/" + code + "/in": old}}
		upgraded, trial := c.watch(), new(cutCluster).watch()
		trial.isTrial = true
		for _, l := range []*lossWatcher{upgraded, trial} {
			if err := meet(l); err != nil || !l.warnings.has(code, "in") {
				t.Errorf("%s, in a trial: %t: got %v, %v", code, l.isTrial, err, l.warnings.list())
			}
		}
		if err := meet((&cutCluster{lookupErr: runtime.ErrRetry}).watch()); !errors.Is(err, runtime.ErrRetry) {
			t.Errorf("%s, in an outage: got %v", code, err)
		}
	}
}
