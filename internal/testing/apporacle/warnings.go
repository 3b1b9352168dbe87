package apporacle

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/streams"
)

// awaitWarning waits until the log and the status of the main app have a warning about a topic, with the text.
func (r *run) awaitWarning(code, name, text string) {
	topic := r.topic(name)
	isLogged := func(line string) bool {
		return strings.Contains(line, "level=WARN") && strings.Contains(line, topic) && strings.Contains(line, text)
	}
	matches := func(w streams.Warning) bool {
		return w.Code == code && w.Topic == topic && strings.Contains(w.Message, text)
	}
	r.await(func() string {
		if !slices.ContainsFunc(strings.Split(r.logged.String(), "\n"), isLogged) {
			return fmt.Sprintf("no-warning: the log has no warning about %s with %q", topic, text)
		}
		for _, i := range r.main.instances {
			if slices.ContainsFunc(i.process.app.Warnings(), matches) {
				return ""
			}
		}
		return fmt.Sprintf("no-warning: no instance has the status %s for %s", code, topic)
	})
}

// awaitLastingWarning is like awaitWarning, and then expects the warning again from instances without state.
func (r *run) awaitLastingWarning(code, name, text string) {
	r.awaitWarning(code, name, text)
	r.stop(r.main.instances...)
	for _, i := range r.main.instances {
		r.deleteState(i)
	}
	r.startApps(r.main)
	r.awaitWarning(code, name, text)
}

// checkNoWarnings fails the run if an app warns although it has lost nothing.
func (r *run) checkNoWarnings() {
	for _, i := range r.instances() {
		for _, w := range i.process.app.Warnings() {
			r.fail("false-warning: %s has %+v", i.name, w)
		}
	}
}

// awaitRefusal starts the main app, which must stop with a code before it has any result. It returns the ID that accepts the harm.
func (r *run) awaitRefusal(code, name, text string) (id string) {
	i := r.main.instances[0]
	r.start(i)
	select {
	case <-i.process.ended:
	case <-time.After(patience):
		r.fail("no-refusal: %s does not stop with %s", i.name, code)
	}
	err := i.process.err
	i.process = nil
	refusal, ok := errors.AsType[*streams.UpgradeError](err)
	if !ok || !isRefusal(err, code) || !strings.Contains(err.Error(), r.topic(name)) || !strings.Contains(err.Error(), text) {
		r.fail("no-refusal: %s has ended with %v, want %s", i.name, err, code)
	}
	for topic := range r.results.topics {
		ends, err := kafka.Check(r.admin.ListEndOffsets(r.t.Context(), topic))
		r.must(err)
		ends.Each(func(end kadm.ListedOffset) {
			if end.Offset > 0 {
				r.fail("late-refusal: %s has results", topic)
			}
		})
	}
	return refusal.Changes[0].ID
}

func isRefusal(err error, code string) bool {
	return errors.Is(err, streams.ErrIncompatibleTopology) && strings.Contains(err.Error(), code+":")
}

// keepResults lifts the retention of all results, as the refusal results_expire asks.
func (r *run) keepResults() {
	unlimited := []kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}
	altered, err := r.admin.AlterTopicConfigs(r.t.Context(), unlimited, slices.Sorted(maps.Keys(r.results.topics))...)
	r.must(err)
	for _, topic := range altered {
		r.must(topic.Err)
	}
	r.world.Count("refused: results that expire", 1)
}
