package runtime

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"
)

// leaderless is a cluster whose controller does not respond.
type leaderless struct{ *fakeAdmin }

func (leaderless) Created(context.Context, []string) map[string]bool { return nil }

func TestRenew(t *testing.T) {
	t.Parallel()
	resize := func(a *fakeAdmin, n int32, names ...string) {
		for _, name := range names {
			a.names[name] = Topic{Name: name, ID: a.names[name].ID, Partitions: n}
		}
	}
	for name, tc := range map[string]struct {
		change     func(a *fakeAdmin)
		leaderless bool
		unseen     bool // by Changed
		want       error
		remedy     string
	}{
		"nothing":                       {change: func(*fakeAdmin) {}, unseen: true},
		"a broker shows too few":        {change: func(a *fakeAdmin) { resize(a, 1, "in2") }, unseen: true},
		"a broker is behind":            {change: func(a *fakeAdmin) { a.visibleAt["in"] = time.Now().Add(time.Second) }},
		"a broker stays behind":         {change: func(a *fakeAdmin) { a.visibleAt["in"] = time.Now().Add(time.Hour) }, want: ErrRetry},
		"no controller":                 {change: func(a *fakeAdmin) { delete(a.names, "in") }, leaderless: true, want: ErrRetry},
		"no broker":                     {change: func(a *fakeAdmin) { a.failing = ErrRetry }, unseen: true, want: ErrRetry},
		"a source outgrows a changelog": {change: func(a *fakeAdmin) { resize(a, 4, "in") }, want: ErrPartitions, remedy: "reset"},
		"both grow": {
			change: func(a *fakeAdmin) { resize(a, 4, "in", "in2", changelogTopic) }, want: ErrPartitions, remedy: "start it again",
		},
		"a source is deleted":    {change: func(a *fakeAdmin) { delete(a.names, "in") }, want: ErrDeleted, remedy: "source topic exists"},
		"a changelog is deleted": {change: func(a *fakeAdmin) { delete(a.names, changelogTopic) }, want: ErrDeleted, remedy: "empty store"},
		"a source is created again": {
			change: func(a *fakeAdmin) { a.names["in"] = Topic{Name: "in", ID: "other", Partitions: 3} }, want: ErrDeleted, remedy: "recreated",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(b *fixture) {
				ctx, g := b.t.Context(), b.prog.Topology
				a := &fakeAdmin{cluster: b.cluster, visibleAt: map[string]time.Time{}, names: map[string]Topic{
					"in": {Name: "in", ID: "1", Partitions: 3}, "in2": {Name: "in2", ID: "2", Partitions: 3},
				}}
				s, err := Prepare(ctx, a, "app", g, SetupOptions{})
				must(b.t, err)
				tc.change(a)
				var cluster Admin = a
				if tc.leaderless {
					cluster = leaderless{a}
				}
				if changed, _ := s.Changed(ctx, cluster); changed == tc.unseen {
					b.t.Errorf("changed is %v", changed)
				}
				next, err := s.Renew(ctx, cluster, "app", g, SetupOptions{})
				if !errors.Is(err, tc.want) || err == nil && next != s || err != nil && !strings.Contains(err.Error(), tc.remedy) {
					b.t.Fatalf("got %+v, %v", next, err)
				}
				if tc.remedy == "" {
					return
				}
				if tc.remedy == "reset" {
					delete(a.names, changelogTopic)
				}
				resize(a, max(3, a.names["in"].Partitions), "in")
				_, err = Prepare(ctx, a, "app", g, SetupOptions{})
				must(b.t, err)
			})
		})
	}
}

func TestRecreatedPatternTopicIsReleasedFirst(t *testing.T) {
	t.Parallel()
	g := newPatternCounter(t).Topology
	a := &fakeAdmin{cluster: newCluster(), names: map[string]Topic{"other": {Partitions: 1}, "in1": {ID: "1", Partitions: 1}}}
	s, err := Prepare(t.Context(), a, "app", g, SetupOptions{})
	must(t, err)
	a.names["in1"] = Topic{ID: "2", Partitions: 1}
	for _, want := range []int32{0, 1} {
		s, err = s.Renew(t.Context(), a, "app", g, SetupOptions{})
		if must(t, err); s.Partitions["in1"] != want {
			t.Fatalf("reads %v, want %d of in1", s.Partitions, want)
		}
	}
}

func TestPartitionsAddedDuringAStop(t *testing.T) {
	t.Parallel()
	inBubble(t, func(b *fixture) {
		a := &fakeAdmin{cluster: b.cluster, names: map[string]Topic{"in": {Partitions: 3}, "in2": {Partitions: 3}}}
		for _, tp := range []TopicPartition{{Topic: "in"}, {Topic: "in", Partition: 1}, {Topic: "in2", Partition: 1}} {
			b.cluster.committed[tp] = Offset{TopicPartition: tp}
		}
		s, err := Prepare(b.t.Context(), a, "app", b.prog.Topology, SetupOptions{ResetToEnd: true})
		if must(b.t, err); !maps.Equal(s.Added, map[TopicPartition]bool{{Topic: "in", Partition: 2}: true}) {
			b.t.Errorf("added: %v", s.Added)
		}
	})
}

func TestTaskWaitsForAllItsSources(t *testing.T) {
	t.Parallel()
	inBubble(t, func(b *fixture) {
		b.o.Setup.Partitions = map[string]int32{"in": 1, "in2": 1}
		second := TopicPartition{Topic: "in2"}
		b.start()
		b.log.revoke(b.t.Context(), false, second)
		b.feed(3)
		time.Sleep(2 * time.Second)
		if _, ready := b.w.Status(); ready || len(b.cluster.last()) > 0 {
			b.t.Errorf("ready is %v, results are %v", ready, b.cluster.last())
		}
		b.log.assign(b.t.Context(), second)
		time.Sleep(2 * time.Second)
		b.wantCounts("1", "1", "1")
		b.end()
	})
}

func TestGrowthUnderAStoreWithoutAChangelogIsLogged(t *testing.T) {
	t.Parallel()
	inBubble(t, func(b *fixture) {
		var log strings.Builder
		g, o := b.prog.Topology, SetupOptions{Log: slog.New(slog.NewTextHandler(&log, nil))}
		g.Subtopologies[0].Stores[0].Logged = false
		a := &fakeAdmin{cluster: b.cluster, names: map[string]Topic{"in": {Name: "in", Partitions: 3}, "in2": {Name: "in2", Partitions: 3}}}
		s, err := Prepare(b.t.Context(), a, "app", g, o)
		must(b.t, err)
		a.names["in"] = Topic{Name: "in", Partitions: 4}
		if _, err := s.Renew(b.t.Context(), a, "app", g, o); err != nil || strings.Count(log.String(), "more partitions") != 1 {
			b.t.Errorf("got %v, and the log %q", err, log.String())
		}
	})
}
