package databases

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connecttext"
	"github.com/weirstream/weir/internal/testing/conditiontest"
)

// task builds the task that a worker would pass to a connector.
func (d *database) task(c plugin.Connector, values map[string]string) (plugin.Task, error) {
	all := map[string]string{"connection.url": d.url, "topic.prefix": "", "poll.interval.ms": "20"}
	maps.Copy(all, values)
	config := plugin.NewConfig(c.Keys, all)
	if c.Check != nil {
		for _, p := range c.Check(d.t.Context(), config) {
			if !p.Warning {
				return plugin.Task{}, fmt.Errorf("%s: %s", p.Key, p.Text)
			}
		}
	}
	if c.Tasks != nil {
		parts, err := c.Tasks(d.t.Context(), config, 1)
		if err != nil {
			return plugin.Task{}, err
		}
		if len(parts) != 1 {
			return plugin.Task{}, fmt.Errorf("%d tasks", len(parts))
		}
		config = plugin.NewConfig(c.Keys, parts[0])
	}
	log := slog.New(slog.NewTextHandler(d.t.Output(), nil))
	return plugin.Task{
		Connector: "test", Config: config, Log: log, Conditions: &conditiontest.Set{Types: c.Conditions, Log: log}, Progress: func(string, int64, int64) {},
		Position: func(map[string]any) map[string]any { return nil },
	}, nil
}

func (d *database) source(values map[string]string) (plugin.Source, error) {
	all := map[string]string{"db.timezone": "UTC"} // the servers are in other zones
	maps.Copy(all, values)
	task, err := d.task(sql.Source(), all)
	if err != nil {
		return nil, err
	}
	return sql.Source().Source(d.t.Context(), task)
}

// read returns the next n records of a source as text.
func read(t *testing.T, s plugin.Source, n int) []string {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), 30*time.Second)
	defer stop()
	var all []string
	for len(all) < n {
		b, err := s.Read(ctx)
		if err != nil {
			t.Fatalf("after %q: %v", all, err)
		}
		for _, r := range b.Records {
			if r.Failed != nil {
				all = append(all, "failed: "+r.Failed.Error())
				continue
			}
			all = append(all, connecttext.Print(r.Value))
		}
	}
	return all
}

func equal(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// sink is a sink task that assigns consecutive offsets to the records it is given.
type sink struct {
	d    *database
	sink plugin.Sink
	next int64
}

func (d *database) sink(values map[string]string) *sink {
	d.t.Helper()
	s, err := d.trySink(values)
	if err != nil {
		d.t.Fatal(err)
	}
	return s
}

func (d *database) trySink(values map[string]string) (*sink, error) {
	task, err := d.task(sql.Sink(), values)
	if err != nil {
		return nil, err
	}
	s, err := sql.Sink().Sink(d.t.Context(), task)
	if err != nil {
		return nil, err
	}
	d.t.Cleanup(func() { _ = s.Close() })
	return &sink{d: d, sink: s}, nil
}

func (s *sink) write(records ...*plugin.Record) error {
	for i, r := range records {
		r.Topic, r.Offset = "t", s.next+int64(i)
	}
	to := s.next + int64(len(records))
	k, ok := s.sink.(plugin.Keeper)
	if !ok {
		return errors.New("the sink does not store offsets")
	}
	err := k.WriteKept(s.d.t.Context(), records, []plugin.Span{{Place: plugin.Place{Topic: "t"}, From: s.next, Next: to}})
	if err == nil {
		s.next = to
	}
	return err
}

func (s *sink) mustWrite(records ...*plugin.Record) {
	s.d.t.Helper()
	if err := s.write(records...); err != nil {
		s.d.t.Fatal(err)
	}
}

// object returns a struct value. Its fields are given as triples of name, schema and data.
func object(fields ...any) plugin.Value {
	schema, data := &plugin.Schema{Kind: plugin.Object}, plugin.Struct{}
	for f := range slices.Chunk(fields, 3) {
		kind, _ := f[1].(*plugin.Schema)
		schema.Fields = append(schema.Fields, plugin.Field{Name: fmt.Sprint(f[0]), Schema: kind})
		data = append(data, f[2])
	}
	return plugin.Value{Schema: schema, Data: data}
}

func kind(k plugin.Kind) *plugin.Schema { return &plugin.Schema{Kind: k, Optional: true} }

func decimal(text string) (*plugin.Schema, plugin.Decimal) {
	d, err := plugin.ParseDecimal(text)
	if err != nil {
		panic(err)
	}
	return &plugin.Schema{Kind: plugin.Bytes, Name: plugin.DecimalName, Optional: true, Params: map[string]string{plugin.ScaleParam: fmt.Sprint(d.Scale)}}, d
}
