package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstream/weir/connect/connectors/postgres"
	"github.com/weirstream/weir/connect/convert"
	"github.com/weirstream/weir/connect/plugin"

	"github.com/weirstream/weir/conformance/rig"
)

// task runs a source task without a worker, and stores its offsets as the worker does.
type task struct {
	plugin.Source
	d       *database
	values  map[string]string
	offset  map[string]any
	log     *logBuffer // the task's log
	backlog string
}

// logBuffer is a log that can be read while a task writes it.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func (b *logBuffer) Reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text.Reset()
}

// task returns a task that has not been started.
func (d *database) task(more config) *task {
	all := map[string]string{"name": d.name}
	for name, value := range d.source(more) {
		all[name] = fmt.Sprint(value)
	}
	return &task{d: d, values: all, log: &logBuffer{}}
}

// check returns the connector's validation warnings, or its errors.
func (t *task) check(warnings bool) (found []string) {
	c := postgres.Source()
	for _, p := range c.Check(t.d.t.Context(), plugin.NewConfig(c.Keys, t.values)) {
		if p.Warning == warnings {
			found = append(found, p.Text)
		}
	}
	return found
}

// start starts the task from its stored offset.
func (t *task) start() error {
	c := postgres.Source()
	task := plugin.Task{
		Connector: t.d.name, Version: "1", Config: plugin.NewConfig(c.Keys, t.values), Progress: func(string, int64, int64) {},
		Log:      slog.New(slog.NewTextHandler(t.log, nil)),
		Position: func(map[string]any) map[string]any { return t.offset },
		Backlog:  func(bytes int64, note string) { t.backlog = fmt.Sprint(bytes, " ", note) },
	}
	s, err := c.Source(t.d.t.Context(), task)
	t.Source = s
	return err
}

func (t *task) mustStart() *task {
	t.d.t.Helper()
	if err := t.start(); err != nil {
		t.d.t.Fatal(err)
	}
	t.d.t.Cleanup(func() { t.stop() })
	return t
}

func (t *task) stop() {
	if t.Source != nil {
		if err := t.Close(); err != nil {
			t.d.t.Error(err)
		}
		t.Source = nil
	}
}

// batch reads the next batch and commits it.
func (t *task) batch(ctx context.Context) ([]*plugin.Record, error) {
	var all []*plugin.Record
	for {
		b, err := t.Read(ctx)
		if err != nil {
			return all, err
		}
		all = append(all, b.Records...)
		if b.More {
			continue
		}
		for _, p := range b.Positions {
			text, err := json.Marshal(p.Offset)
			if err != nil {
				return nil, err
			}
			t.offset = nil
			if err := json.Unmarshal(text, &t.offset); err != nil {
				return nil, err
			}
		}
		return all, t.Source.(plugin.Confirmer).Committed(ctx, b.Positions)
	}
}

// read returns the next n records, and the rest of the last batch.
func (t *task) read(n int) []*plugin.Record {
	t.d.t.Helper()
	ctx, stop := context.WithTimeout(t.d.t.Context(), 30*time.Second)
	defer stop()
	var all []*plugin.Record
	for len(all) < n {
		some, err := t.batch(ctx)
		if all = append(all, some...); err != nil {
			t.d.t.Fatalf("after %d of %d records %q: %v\n%s", len(all), n, summaries(all), err, t.log)
		}
	}
	return all
}

// readUntil reads until a condition holds. No record may arrive meanwhile.
func (t *task) readUntil(what string, cond func() bool) {
	t.d.t.Helper()
	rig.Wait(t.d.t, what, func() bool {
		ctx, stop := context.WithTimeout(t.d.t.Context(), 50*time.Millisecond)
		defer stop()
		if some, err := t.batch(ctx); len(some) > 0 || err != nil && !errors.Is(err, context.DeadlineExceeded) {
			t.d.t.Fatalf("before %s: %q, %v\n%s", what, summaries(some), err, t.log)
		}
		return cond()
	})
}

// waitForLog reads until the log contains text.
func (t *task) waitForLog(text string) {
	t.d.t.Helper()
	t.readUntil(text+" in the log", func() bool { return strings.Contains(t.log.String(), text) })
}

// failure starts the task unless it is running, and returns the error that stops it. No record may arrive first.
func (t *task) failure() error {
	t.d.t.Helper()
	if t.Source == nil {
		if err := t.start(); err != nil {
			return err
		}
	}
	defer t.kill()
	ctx, stop := context.WithTimeout(t.d.t.Context(), 30*time.Second)
	defer stop()
	for {
		if some, err := t.batch(ctx); len(some) > 0 {
			t.d.t.Fatalf("got %q, want an error", summaries(some))
		} else if err != nil {
			return err
		}
	}
}

// kill stops a task whose server may be gone.
func (t *task) kill() {
	_ = t.Close()
	t.Source = nil
}

// wantNoRecords checks that no record arrives for a short time.
func (t *task) wantNoRecords() {
	t.d.t.Helper()
	ctx, stop := context.WithTimeout(t.d.t.Context(), 700*time.Millisecond)
	defer stop()
	for {
		some, err := t.batch(ctx)
		if len(some) > 0 {
			t.d.t.Fatalf("unexpected records: %q", summaries(some))
		}
		if errors.Is(err, context.DeadlineExceeded) {
			return
		}
		if err != nil {
			t.d.t.Fatal(err)
		}
	}
}

// summaries returns one line for each record: key, operation, old row and new row.
func summaries(all []*plugin.Record) []string {
	text := make([]string, len(all))
	for i, r := range all {
		text[i] = summarize(r)
	}
	return text
}

func summarize(r *plugin.Record) string {
	key := convert.Print(r.Key)
	if r.Failed != nil {
		return "failed: " + r.Failed.Error()
	}
	if r.Value.IsNull() {
		return key + " tombstone"
	}
	op, _ := r.Value.Field("op")
	text := key + " " + convert.Print(op)
	for _, name := range []string{"before", "after"} {
		if v, ok := r.Value.Field(name); ok && !v.IsNull() {
			text += " " + name + " " + convert.Print(v)
		}
	}
	return text
}

// field returns a field of a record's value, by a path such as after.id.
func field(r *plugin.Record, path string) string {
	v := r.Value
	for name := range strings.SplitSeq(path, ".") {
		v, _ = v.Field(name)
	}
	return convert.Print(v)
}

func wantError(t *testing.T, err error, words ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error, want one with %q", words)
	}
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("%v\nlacks %q", err, word)
		}
	}
}
