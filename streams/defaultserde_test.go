//go:build integration

package streams_test

import (
	"bytes"
	"context"
	"errors"
	"log"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

type (
	allPrivate  struct{ text string }
	halfPrivate struct {
		Key    string
		region string
	}
)

func TestDefaultSerdeIsRefusedWhereUsed(t *testing.T) {
	t.Parallel()
	hide := func(_, v string) allPrivate { return allPrivate{v} }
	last := func(_, v allPrivate) allPrivate { return v }
	values := func(s textStream) *streams.Stream[string, allPrivate] { return streams.MapValues(s, hide) }
	rows := func(s textStream) *streams.Table[string, allPrivate] {
		return streams.MapTableValues(s.ToTable(), hide)
	}
	first := func(k string, _ allPrivate, _ string) string { return k }
	for name, c := range map[string]struct {
		define  func(textStream)
		refused bool
	}{
		"key of a count": {func(s textStream) { streams.GroupByKey(streams.SelectKey(s, hide)).Count() }, true},
		"Reduce":         {func(s textStream) { streams.GroupByKey(values(s)).Reduce(last) }, true},
		"Repartition":    {func(s textStream) { values(s).Repartition() }, true},
		"stored table":   {func(s textStream) { values(s).ToTable(streams.Store("s")) }, true},
		"table stored later": {func(s textStream) {
			streams.JoinTable(s, values(s).ToTable(), func(k, _ string, _ allPrivate) string { return k })
		}, true},
		"inherited":       {func(s textStream) { rows(s).ToStream().Repartition() }, true},
		"join of streams": {func(s textStream) { streams.Join(values(s), s, first, streams.Within(time.Second)) }, true},
		"suppression":     {func(s textStream) { rows(s).Suppress(streams.UntilTimeLimit(time.Second, streams.Unbounded())) }, true},
		"buffer of a join": {func(s textStream) {
			streams.JoinTable(values(s), s.ToTable(streams.Store("s"), streams.Versioned(time.Hour)), first, streams.Grace(time.Second))
		}, true},
		"foreign-key join": {func(s textStream) {
			streams.JoinForeign(s.ToTable(), rows(s), func(_, v string) (string, bool) { return v, true },
				func(k, _ string, _ allPrivate) string { return k })
		}, true},
		"table without a store": {func(s textStream) { values(s).ToTable().ToStream() }, false},
		"derived table":         {func(s textStream) { rows(s).ToStream() }, false},
		"counted values":        {func(s textStream) { streams.GroupByKey(values(rekeySame(s))).Count() }, false},
		"lookup":                {func(s textStream) { streams.JoinTable(values(s), s.ToTable(), first) }, false},
		"a named serde":         {func(s textStream) { values(s).Repartition(streams.ValueSerde(serde.JSON[allPrivate]())) }, false},
	} {
		topology, err := buildText(c.define)
		want := regexp.MustCompile(`^\w+ at defaultserde_test.go:\d+ \(.+\): .*keeps no field.*streams_test.allPrivate: field text is not exported.*$`)
		if c.refused && (err == nil || !want.MatchString(err.Error())) || !c.refused && (err != nil || len(topology.Warnings()) > 0) {
			t.Errorf("%s: got %v, want refused: %t", name, err, c.refused)
		}
	}
}

func halfPrivateKeys(t *testing.T) *streams.Topology {
	t.Helper()
	topology, err := buildText(func(in textStream) {
		streams.GroupByKey(streams.SelectKey(in, func(k, v string) halfPrivate { return halfPrivate{k, v} })).Count(streams.Named("count"))
	})
	if err != nil {
		t.Fatal(err)
	}
	return topology
}

//nolint:paralleltest // it replaces the default logger
func TestDefaultSerdeWarningIsLogged(t *testing.T) {
	topology := halfPrivateKeys(t)
	var byDriver, byApp bytes.Buffer
	defer restoreDefaultLogger()()
	slog.SetDefault(slog.New(slog.NewTextHandler(&byDriver, nil)))
	d, err := streamstest.New(topology)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	app, err := streams.NewApp(topology, streams.Config{
		ApplicationID: "app", Brokers: testcluster.Start(t), StateDir: t.TempDir(), Logger: slog.New(slog.NewTextHandler(&byApp, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_ = app.Run(ctx) // the warning precedes all else
	want := regexp.MustCompile(`WARN.*Count at defaultserde_test.go:\d+ \(count\).*streams_test.halfPrivate: field region is not exported`)
	for _, log := range []string{byDriver.String(), byApp.String()} {
		if len(want.FindAllString(log, -1)) != 1 {
			t.Errorf("got the log %q", log)
		}
	}
}

// restoreDefaultLogger returns a function that undoes slog.SetDefault, which also redirects package log.
func restoreDefaultLogger() func() {
	logger, out, flags := slog.Default(), log.Writer(), log.Flags()
	return func() {
		slog.SetDefault(logger)
		log.SetOutput(out)
		log.SetFlags(flags)
	}
}

func TestLossyKeyFailsItsRecord(t *testing.T) {
	t.Parallel()
	plain, err := buildText(func(in textStream) {
		streams.SelectKey(in, func(k, v string) [2]string { return [2]string{k, v} }).Repartition()
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		topology        *streams.Topology
		good, bad, want string
	}{{halfPrivateKeys(t), "", "eu", "field region is not exported"}, {plain, "\ufffd", "\xff", "not valid UTF-8"}} {
		d, err := streamstest.New(c.topology)
		if err != nil {
			t.Fatal(err)
		}
		in := streamstest.Input(d, "in", serde.String(), serde.String())
		if err := in.Pipe("a", c.good, 0); err != nil {
			t.Error(err)
		}
		err = in.Pipe("a", c.bad, 0)
		if failed, ok := errors.AsType[*processor.Error](err); !ok || failed.Stage != processor.Serialize || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
		_ = d.Close()
	}
}

func TestLossyValueFailsItsRecord(t *testing.T) {
	t.Parallel()
	type onPurpose struct {
		Key     string
		Scratch string `json:"-"`
	}
	half := func(s textStream) *streams.Stream[string, halfPrivate] {
		return streams.MapValues(rekeySame(s), func(k, v string) halfPrivate { return halfPrivate{k, v} })
	}
	pairs := func(s textStream) *streams.Stream[string, [2]string] {
		return streams.MapValues(s, func(k, v string) [2]string { return [2]string{k, v} })
	}
	const hidden, invalid = "field region is not exported", "not valid UTF-8"
	for name, c := range map[string]struct {
		define func(textStream)
		want   string
	}{
		"repartition":            {func(s textStream) { half(s).Repartition() }, hidden},
		"table":                  {func(s textStream) { half(s).ToTable(streams.Store("s")) }, hidden},
		"bytes in a repartition": {func(s textStream) { pairs(s).Repartition() }, invalid},
		"bytes in an aggregate":  {func(s textStream) { streams.GroupByKey(pairs(s)).Reduce(func(_, v [2]string) [2]string { return v }) }, invalid},
		"values that only count": {func(s textStream) { streams.GroupByKey(half(s)).Count() }, ""},
		"a serde that was named": {func(s textStream) { half(s).Repartition(streams.ValueSerde(serde.JSON[halfPrivate]())) }, ""},
		"a field that is left out": {func(s textStream) {
			streams.MapValues(s, func(_, v string) onPurpose { return onPurpose{"\ufffd", v} }).Repartition()
		}, ""},
	} {
		topology, err := buildText(c.define)
		if err != nil {
			t.Fatal(err)
		}
		d, err := streamstest.New(topology)
		if err != nil {
			t.Fatal(err)
		}
		in := streamstest.Input(d, "in", serde.String(), serde.String())
		if err := in.Pipe("a", "", 0); err != nil {
			t.Errorf("%s: a value that loses nothing: %v", name, err)
		}
		err = in.Pipe("a", "\xff", 0)
		if _, handled := errors.AsType[*processor.Error](err); c.want == "" && err != nil || c.want != "" && (!handled || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
		_ = d.Close()
	}
}
