package upgrade_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/streamsmeta/topology"
)

func TestInstanceResavesTopologyAfterCanary(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	running := s.save(version{})
	s.create("app-" + firstStore + "-changelog")
	s.put("app-" + firstStore + "-changelog")
	s.save(version{stateless: true})
	for range 2 {
		must(t, running.BeforeOpen(t.Context()))
	}
	s.refused(version{filter: true})
	ends, err := s.adm.ListEndOffsets(t.Context(), "app"+topology.TopicSuffix)
	must(t, err)
	if got := ends["app"+topology.TopicSuffix][0].Offset; got != 3 {
		t.Errorf("%d saves, want 3", got)
	}
}

func TestResaveOverRenameDoesNotStopInstance(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	running := s.save(version{})
	s.save(version{filter: true})
	const renamed = "app-KSTREAM-AGGREGATE-STATE-STORE-0000000002-changelog"
	s.create(renamed)
	s.put(renamed)
	for range 2 {
		must(t, running.BeforeOpen(t.Context()))
	}
	s.refused(version{}) // a restart would abandon the canary's rows
	must(t, s.guard(version{filter: true}).Check(t.Context()))

	newer := &kgo.Record{Topic: "app" + topology.TopicSuffix, Key: []byte("topology"), Value: []byte(`{"format":2}`)}
	must(t, s.cl.ProduceSync(t.Context(), newer).FirstErr())
	must(t, running.BeforeOpen(t.Context()))
}

func TestStoreReaddedUnderNewNameIsReported(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.deploy(version{}, "1")
	s.save(version{stateless: true})
	warnings := func(v version) string {
		var text strings.Builder
		logger := s.cluster.Logger
		s.cluster.Logger = slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: slog.LevelWarn}))
		g := s.guard(v)
		s.cluster.Logger = logger
		must(t, g.Check(t.Context()))
		g.Close()
		return text.String()
	}
	if got := warnings(version{filter: true}); !strings.Contains(got, `streams.Store(\"`+firstStore+`\") to Count`) {
		t.Errorf("logged %q", got)
	}
	if got := warnings(version{filter: true, window: time.Minute}); strings.Contains(got, firstStore) {
		t.Errorf("another kind of store: logged %q", got)
	}
	s.save(version{filter: true})
	s.deploy(version{filter: true, store: firstStore}, "2")
}

// The old instance was out of the group while the new version started.
func TestRejoiningInstanceDoesNotRestoreIncompatibleRecords(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	old, next := version{store: "s"}, version{store: "s", window: time.Hour}
	running := s.save(old)
	s.save(next)
	s.create("app-s-changelog")
	s.put("app-s-changelog")
	refusedIDs(t, running.BeforeOpen(t.Context()))
	must(t, s.guard(next).Check(t.Context()))
	s.refused(old)
}
