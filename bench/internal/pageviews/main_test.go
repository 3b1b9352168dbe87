//go:build examples

package main

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/internal/tools/bench/topics"
)

func TestMain(m *testing.M) {
	testkit.Overlap()
	m.Run()
}

func TestApplicationsCommitTheirWholeInput(t *testing.T) {
	t.Parallel()
	const records = 200
	broker := testcluster.Start(t)[0]
	for _, format := range []string{"json", "avro"} {
		if err := run(t.Context(), []string{"fill", format, broker, format, strconv.Itoa(records)}); err != nil {
			t.Fatal(err)
		}
	}
	for name, input := range map[string]string{
		"loop": "json", "goka": "json", "copy": "json", "count": "json", "regroup,2": "json", "change,avro": "avro",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			id := strings.ReplaceAll(name, ",", "-")
			if err := topics.Recreate(t.Context(), broker, id+"-out", partitions, 1, map[string]*string{"retention.ms": new("-1")}); err != nil {
				t.Fatal(err)
			}
			client, err := kgo.NewClient(kgo.SeedBrokers(broker))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			ctx, cancel := context.WithCancel(t.Context())
			var g errgroup.Group
			g.Go(func() error {
				defer cancel()
				return run(ctx, []string{name, "exactly_once_v2", broker, id, t.TempDir(), input})
			})
			p := topics.Progress{Admin: kadm.NewClient(client), Group: id, Input: input}
			done, _, err := p.Await(ctx, records, records)
			cancel()
			if err := errors.Join(err, g.Wait()); err != nil || done != records {
				t.Errorf("committed %d records: %v", done, err)
			}
		})
	}
}

func TestInvalidArguments(t *testing.T) {
	for _, args := range []string{"", "fill json b t many", "copy twice b id dir t", "sort at_least_once b id dir t"} {
		if err := run(t.Context(), strings.Fields(args)); err == nil {
			t.Errorf("%q is accepted", args)
		}
	}
}
