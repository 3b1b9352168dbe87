// Package plugintest has the tests that every connector should pass: it reads and writes
// each record, also when its task is lost at the worst moment, stopped, or given records of
// another schema.
//
//	func TestClock(t *testing.T) {
//		plugintest.Source(t, plugintest.SourceCase{
//			Connector: Clock(), Config: map[string]string{"topic": "t"}, Want: []string{"tick 1", "tick 2"},
//		})
//	}
package plugintest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/convert"
	"github.com/weirstream/weir/connect/plugin"
)

// patience is how long a task may take for what should take no time.
const patience = 30 * time.Second

// task gives a connector what a worker would.
func task(t *testing.T, c *plugin.Connector, values map[string]string, at positions) plugin.Task {
	t.Helper()
	for i := range c.Keys {
		k := &c.Keys[i]
		value, set := values[k.Name]
		if k.Required && value == "" {
			t.Fatalf("the configuration lacks %s", k.Name)
		}
		if set && value != "" {
			if err := k.Check(value); err != nil {
				t.Fatal(err)
			}
		}
	}
	config := plugin.NewConfig(c.Keys, values)
	if c.Check != nil {
		for _, p := range c.Check(t.Context(), config) {
			if !p.Warning {
				t.Fatalf("%s: %s", p.Key, p.Text)
			}
		}
	}
	return plugin.Task{
		Connector: "plugintest", Config: config, Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Position: at.get, Progress: func(string, int64, int64) {}, Backlog: func(int64, string) {},
	}
}

// tasks divides the work of a connector, into one task.
func tasks(t *testing.T, c *plugin.Connector, values map[string]string) map[string]string {
	t.Helper()
	if c.Tasks == nil {
		return values
	}
	all, err := c.Tasks(t.Context(), plugin.NewConfig(c.Keys, values), 1)
	if err != nil {
		t.Fatal(err)
	}
	if len(all) != 1 {
		t.Fatalf("%d tasks where one may be", len(all))
	}
	return all[0]
}

// positions are the offsets of a source, as the worker keeps them: as JSON.
type positions map[string]string

func key(partition map[string]any) string {
	text, err := json.Marshal(partition)
	if err != nil {
		return fmt.Sprint(partition)
	}
	return string(text)
}

func (p positions) get(partition map[string]any) map[string]any {
	text, ok := p[key(partition)]
	if !ok {
		return nil
	}
	var offset map[string]any
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&offset); err != nil {
		return nil
	}
	for name, value := range offset {
		if n, ok := value.(json.Number); ok {
			if whole, err := n.Int64(); err == nil {
				offset[name] = whole
			} else {
				offset[name], _ = n.Float64()
			}
		}
	}
	return offset
}

func (p positions) commit(batch []plugin.Position) {
	for _, at := range batch {
		text, err := json.Marshal(at.Offset)
		if err == nil {
			p[key(at.Partition)] = string(text)
		}
	}
}

// SourceCase is a source and what there is to read.
type SourceCase struct {
	Connector plugin.Connector
	Config    map[string]string
	// Want are the values of all records, in order, as the StringConverter writes them.
	Want []string
}

// Source tests a source: it reads all records, and after a crash behind each of its
// transactions, or before the transaction was committed, goes on where it was.
func Source(t *testing.T, c SourceCase) {
	t.Helper()
	config := tasks(t, &c.Connector, c.Config)
	t.Run("reads all", func(t *testing.T) {
		if got := c.read(t, config, positions{}, len(c.Want), nil); !slices.Equal(got, c.Want) {
			t.Errorf("got %q, want %q", got, c.Want)
		}
	})
	t.Run("goes on after a crash", func(t *testing.T) {
		at := positions{}
		var got []string
		for range c.Want {
			if len(got) >= len(c.Want) {
				break
			}
			before := len(got)
			c.read(t, config, at, 1, func(plugin.Batch) bool { return false }) // a batch that is lost
			got = append(got, c.read(t, config, at, 1, func(b plugin.Batch) bool { at.commit(b.Positions); return !b.More })...)
			if len(got) == before {
				break
			}
		}
		if !slices.Equal(got, c.Want) {
			t.Errorf("got %q, want %q", got, c.Want)
		}
	})
	t.Run("stops at once", func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		s, err := c.Connector.Source(ctx, task(t, &c.Connector, config, positions{}))
		if err != nil {
			t.Fatal(err)
		}
		stop()
		ended := make(chan error, 1)
		go func() {
			var err error
			for err == nil {
				_, err = s.Read(ctx)
			}
			ended <- errors.Join(s.Close())
		}()
		select {
		case err := <-ended:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(patience):
			t.Error("Read does not return when its context has ended")
		}
	})
}

// read reads at least n records in a new task. done gets each batch and says whether it is
// the last one.
func (c *SourceCase) read(t *testing.T, config map[string]string, at positions, n int, done func(plugin.Batch) bool) []string {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), patience)
	defer stop()
	s, err := c.Connector.Source(ctx, task(t, &c.Connector, config, at))
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}()
	var got []string
	for len(got) < n {
		b, err := s.Read(ctx)
		if err != nil {
			t.Fatalf("after %d records: %v", len(got), err)
		}
		for _, r := range b.Records {
			got = append(got, convert.Print(r.Value))
		}
		if done != nil && len(b.Records) > 0 && done(b) {
			break
		}
	}
	return got
}

// SinkCase is a sink and a look at what it wrote.
type SinkCase struct {
	Connector plugin.Connector
	Config    map[string]string
	// Record makes the record at an offset. Later ones should have another schema.
	Record func(offset int64) *plugin.Record
	// Rows returns what the system holds of each record, in their order.
	Rows func(t *testing.T) []string
	// Want is the row of the record at an offset.
	Want func(offset int64) string
}

// Sink tests a sink: it writes all records, once each if it keeps offsets, also when a task
// is lost behind a write, when records come again, and when a write is given up half way.
func Sink(t *testing.T, c SinkCase) {
	t.Helper()
	const n, part = 40, 10
	config := tasks(t, &c.Connector, c.Config)
	open := func() plugin.Sink {
		s, err := c.Connector.Sink(t.Context(), task(t, &c.Connector, config, nil))
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	write := func(ctx context.Context, s plugin.Sink, from, to int64) error {
		var records []*plugin.Record
		for offset := from; offset < to; offset++ {
			r := c.Record(offset)
			r.Offset = offset
			records = append(records, r)
		}
		if k, ok := s.(plugin.Keeper); ok {
			place := plugin.Place{Topic: records[0].Topic, Partition: records[0].Partition}
			return k.WriteKept(ctx, records, []plugin.Span{{Place: place, From: from, Next: to}})
		}
		return s.Write(ctx, records)
	}
	_, keeps := open().(plugin.Keeper)
	for from := int64(0); from < n; from += part {
		given := open()
		ended, stop := context.WithCancel(t.Context())
		stop()
		if err := write(ended, given, from, from+part); err == nil && keeps {
			t.Error("a write whose context has ended was carried out")
		}
		_ = given.Close() // whatever it says, nothing of it may be there
		s := open()
		if err := write(t.Context(), s, from, from+part); err != nil {
			t.Fatalf("records from %d: %v", from, err)
		}
		if keeps { // the task is lost; another one has the records again
			again := open()
			if err := write(t.Context(), again, from, from+part); !errors.Is(err, plugin.ErrMoved) {
				t.Errorf("records from %d were written twice: %v", from, err)
			}
			if err := again.Close(); err != nil {
				t.Error(err)
			}
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
	var want []string
	for offset := range int64(n) {
		want = append(want, c.Want(offset))
	}
	got := c.Rows(t)
	if !keeps {
		got = slices.Compact(got) // a record that came twice
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
