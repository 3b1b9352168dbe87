package worker

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/connect/plugin"
)

// runTask makes a task of its configuration and runs it.
func (w *Worker) runTask(ctx context.Context, want wanted, started func()) error {
	c, ok := w.known.connector(want.connector)
	if !ok || want.task >= len(c.Tasks) {
		<-ctx.Done()
		return nil
	}
	connector := w.Catalog.Connector(c.Config["connector.class"])
	if connector == nil {
		return fmt.Errorf("this worker has no connector %s", c.Config["connector.class"])
	}
	values, err := w.providers.Resolve(c.Config)
	if err != nil {
		return err
	}
	own, err := w.providers.Resolve(c.Tasks[want.task])
	if err != nil {
		return err
	}
	log := w.log.With(slog.String("connector", want.connector), slog.Int("task", want.task))
	path := task.Path{Remarks: log}
	if path.Converters, err = w.Catalog.Converters(values, w.converters()); err != nil {
		return err
	}
	if path.Stages, err = w.Catalog.Stages(values); err != nil {
		return err
	}
	about := plugin.Task{
		Connector: want.connector, Number: want.task, Version: connector.Version, Config: plugin.NewConfig(connector.Keys, own), Log: log,
		Position: func(partition map[string]any) (at map[string]any) {
			w.known.with(func(_ *state.Configs, o *state.Offsets, _ *state.Statuses) { at = o.At(want.connector, partition) })
			return at
		},
		Progress: w.progress(ctx, want.piece, log), Backlog: w.backlog(ctx, want.piece, log),
	}
	if connector.Source != nil {
		return w.runSource(ctx, connector, values, c.Tasks[want.task], path, about, started)
	}
	return w.runSink(ctx, connector, values, path, about, started)
}

// converters are the worker's own.
func (w *Worker) converters() map[string]string {
	values := map[string]string{}
	for name, value := range w.settings.values {
		if strings.Contains(name, ".converter.") {
			values[name] = value
		}
	}
	for _, name := range []string{"key.converter", "value.converter", "header.converter"} {
		values[name] = w.settings.Get(name)
	}
	return values
}

func (w *Worker) policy(values map[string]string, about plugin.Task) task.Policy {
	most := int64(50)
	if v := values["errors.tolerance.percent"]; v != "" {
		most = parseNumber(v)
	}
	return task.Policy{
		Connector: about.Connector, Task: about.Number, Tolerate: values["errors.tolerance"] == "all",
		Letters: strings.TrimSpace(values["errors.deadletterqueue.topic.name"]), Headers: isTrue(values["errors.deadletterqueue.context.headers.enable"]),
		Log: isTrue(values["errors.log.enable"]), Content: isTrue(values["errors.log.include.messages"]), Most: int(most), Logger: about.Log, Counts: &w.tallies.of(piece{about.Connector, about.Number}).Counts,
	}
}

func isTrue(value string) bool { return strings.EqualFold(strings.TrimSpace(value), "true") }

// prepareLetters creates the topic for dead letters.
func (w *Worker) prepareLetters(ctx context.Context, values map[string]string) error {
	topic := strings.TrimSpace(values["errors.deadletterqueue.topic.name"])
	if topic == "" {
		return nil
	}
	replicas := int64(3)
	if v := values["errors.deadletterqueue.topic.replication.factor"]; v != "" {
		replicas = parseNumber(v)
	}
	return w.create(ctx, w.adm, topic, 1, int16(replicas), nil)
}

// sourceTimeout bounds a transaction of a task whose worker is lost, beside the interval that it is to last.
const sourceTimeout = time.Minute

// largest bounds the records that a connector sends, dead letters too.
func (w *Worker) largest(values map[string]string) kgo.Opt {
	most := int64(1 << 20)
	if n := parseNumber(w.settings.client("producer", values)["max.request.size"]); n > 0 {
		most = n
	}
	return kgo.ProducerBatchMaxBytes(int32(min(most, maxRequest)))
}

// compression is that of the records that a source sends.
func (w *Worker) compression(values map[string]string) (kgo.Opt, error) {
	codecs := map[string]kgo.CompressionCodec{
		"": kgo.SnappyCompression(), "none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	name := strings.TrimSpace(w.settings.client("producer", values)["compression.type"])
	codec, ok := codecs[name]
	if !ok {
		return nil, fmt.Errorf("compression.type=%s of the producer: want none, gzip, snappy, lz4 or zstd", name)
	}
	return kgo.ProducerBatchCompression(codec, kgo.NoCompression()), nil
}

// maxRequest is the most that the client sends at once.
const maxRequest = 100 << 20

// use remembers that a connector uses a topic.
func (w *Worker) use(topic string, about plugin.Task) {
	if !w.settings.flag("topic.tracking.enable") {
		return
	}
	w.tell([]state.Record{state.UseTopic(topic, about.Connector, about.Number, time.Now().UnixMilli())})
}
