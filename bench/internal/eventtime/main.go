// Command eventtime measures what watermarks cost: the delay of final results, the memory for a backlog, and the CPU time without
// input. It needs a running broker. It uses only the API of release d5443dbe, so that it can be built there for comparison.
//
//	go run ./bench/internal/eventtime -brokers 127.0.0.1:9092 delay backlog idle
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/tools/bench/process"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

type options struct {
	brokers, guarantee string
	records            int
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt) //nolint:forbidigo // this is main
	err := run(ctx)
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	var o options
	flag.StringVar(&o.brokers, "brokers", "127.0.0.1:9092", "address of a broker")
	flag.StringVar(&o.guarantee, "guarantee", "exactly_once_v2", "processing guarantee")
	flag.IntVar(&o.records, "records", 1_000_000, "size of the smaller backlog")
	app := flag.String("app", "", "run as the application with this ID")
	window := flag.Duration("window", time.Minute, "window size of the application")
	repartitions := flag.Int("repartitions", 1, "repartitions before the application's window")
	if flag.Parse(); *app != "" {
		return o.runApp(ctx, *app, *window, *repartitions)
	}
	workloads := map[string][]workload{
		"delay":   {{4, 0, 200 * time.Millisecond, delay}, {4, 1, 200 * time.Millisecond, delay}, {4, 3, 200 * time.Millisecond, delay}},
		"backlog": {{4, 1, time.Minute, backlog(o.records)}, {4, 1, time.Minute, backlog(10 * o.records)}},
		"idle":    {{64, 1, time.Minute, idle}},
	}
	for _, name := range flag.Args() {
		if workloads[name] == nil {
			return fmt.Errorf("unknown workload %q: want delay, backlog or idle", name)
		}
		for _, w := range workloads[name] {
			if err := w.run(ctx, o); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

// runApp counts each key in windows without a grace period, and emits final results.
func (o options) runApp(ctx context.Context, app string, window time.Duration, repartitions int) error {
	b, text := streams.NewBuilder(), serde.String()
	in := streams.From(b, app+"-in", text, text)
	for range repartitions {
		in = streams.Map(in, func(key, value string) (string, string) { return value, key }).Repartition(streams.KeySerde(text), streams.ValueSerde(text))
	}
	counts := streams.GroupByKey(in).WindowedBy(streams.Tumbling(window).Grace(0)).EmitStrategy(streams.OnWindowClose).Count()
	streams.ToStreamBy(counts, func(w streams.Windowed[string], _ int64) string { return strconv.FormatInt(w.End, 10) }).To(app+"-out", text, serde.Int64())
	topology, err := b.Build()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", app)
	if err != nil {
		return err
	}
	cfg := streams.Config{ApplicationID: app, Brokers: []string{o.brokers}, StateDir: dir, Logger: slog.New(slog.DiscardHandler)}
	if err := cfg.Guarantee.UnmarshalText([]byte(o.guarantee)); err != nil {
		return err
	}
	cfg.DisableTransactions = cfg.Guarantee == streams.AtLeastOnce
	a, err := streams.NewApp(topology, cfg)
	if err == nil {
		err = a.Run(ctx)
	}
	return errors.Join(err, os.RemoveAll(dir))
}

type workload struct {
	partitions   int32
	repartitions int
	window       time.Duration
	measure      func(ctx context.Context, t *trial) error
}

// trial is one run of a workload, with topics of its own.
type trial struct {
	workload
	id  string
	cl  *kgo.Client // produces the input and consumes the output
	app *exec.Cmd
}

func (w workload) run(ctx context.Context, o options) (err error) {
	t := &trial{workload: w, id: fmt.Sprint("eventtime-", time.Now().UnixNano())}
	if t.cl, err = kgo.NewClient(kgo.SeedBrokers(o.brokers), kgo.DefaultProduceTopic(t.id+"-in"), kgo.ConsumeTopics(t.id+"-out"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.UnknownTopicRetries(-1)); err != nil {
		return err
	}
	defer t.cl.Close()
	created, err := kadm.NewClient(t.cl).CreateTopics(ctx, w.partitions, -1, nil, t.id+"-in", t.id+"-out")
	if err = errors.Join(err, created.Error()); err != nil {
		return err
	}
	//nolint:gosec // this program, with its own flags
	t.app = exec.CommandContext(ctx, os.Args[0], "-brokers", o.brokers, "-guarantee", o.guarantee, "-app", t.id,
		"-window", w.window.String(), "-repartitions", strconv.Itoa(w.repartitions))
	t.app.Stderr = os.Stderr
	if err = w.measure(ctx, t); t.app.Process != nil {
		err = errors.Join(err, t.app.Process.Signal(os.Interrupt), t.app.Wait())
	}
	return err
}

// produce sends the nth record. There are 1,000 keys, and as many values. A random header makes it about 100 bytes long.
func (t *trial) produce(ctx context.Context, n int, at time.Time) {
	padding := []kgo.RecordHeader{{Key: "p", Value: []byte(rand.Text() + rand.Text() + rand.Text())}}
	t.cl.Produce(ctx, &kgo.Record{Key: []byte(strconv.Itoa(n % 1000)), Value: []byte(strconv.Itoa(n * 7 % 1000)), Timestamp: at, Headers: padding}, nil)
}

// consume calls f with the end of the window and the count of each result, for some time.
func (t *trial) consume(ctx context.Context, d time.Duration, f func(end time.Time, n int64)) error {
	limited, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	for limited.Err() == nil {
		for _, r := range t.cl.PollFetches(limited).Records() {
			end, errKey := strconv.ParseInt(string(r.Key), 10, 64)
			n, errValue := serde.Int64().Decode(r.Topic, r.Value)
			if err := errors.Join(errKey, errValue); err != nil {
				return err
			}
			f(time.UnixMilli(end), n)
		}
	}
	return ctx.Err()
}

// delay sends 200 records a second, and measures the time from the end of a window to the arrival of its result.
func delay(ctx context.Context, t *trial) error {
	if err := t.app.Start(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		for n, tick := 0, time.Tick(5*time.Millisecond); ctx.Err() == nil; n++ {
			t.produce(ctx, n, <-tick)
		}
	}()
	var delays []time.Duration
	warm := time.Now().Add(4 * time.Second)
	err := t.consume(ctx, 12*time.Second, func(end time.Time, _ int64) {
		if end.After(warm) {
			delays = append(delays, time.Since(end).Round(time.Millisecond))
		}
	})
	if slices.Sort(delays); err != nil || len(delays) == 0 {
		return errors.Join(err, errors.New("there were no results"))
	}
	_, _ = fmt.Fprintf(os.Stdout, "delay with %d repartitions: median %v, 99th percentile %v\n", t.repartitions, delays[len(delays)/2], delays[len(delays)*99/100])
	return nil
}

// backlog starts the application on 500 records for each second of event time, and samples its memory until the results end.
func backlog(size int) func(context.Context, *trial) error {
	return func(ctx context.Context, t *trial) error {
		began := time.Now().Add(-time.Duration(size)*2*time.Millisecond - time.Hour).Truncate(time.Minute)
		for n := range size {
			t.produce(ctx, n, began.Add(time.Duration(n)*2*time.Millisecond))
		}
		if err := errors.Join(t.cl.Flush(ctx), t.app.Start()); err != nil {
			return err
		}
		var counted, peak int64
		for last := time.Now(); time.Since(last) < 5*time.Second || counted == 0; {
			err := t.consume(ctx, 100*time.Millisecond, func(_ time.Time, n int64) { counted, last = counted+n, time.Now() })
			resident, failed := process.Resident(t.app.Process.Pid)
			if peak = max(peak, resident); err != nil || failed != nil {
				return errors.Join(err, failed)
			}
		}
		cpu, err := process.CPU(t.app.Process.Pid)
		_, _ = fmt.Fprintf(os.Stdout, "backlog of %d records: %d in closed windows, %d MiB, %v of CPU time\n", size, counted, peak>>20, cpu)
		return err
	}
}

// idle measures the CPU time of an application that has open windows and no more input.
func idle(ctx context.Context, t *trial) error {
	for n := range 10_000 {
		t.produce(ctx, n, time.Now().Add(time.Duration(n-10_000)*20*time.Millisecond))
	}
	const period = 15 * time.Second
	ignore := func(time.Time, int64) {}
	if err := errors.Join(t.cl.Flush(ctx), t.app.Start(), t.consume(ctx, period, ignore)); err != nil {
		return err
	}
	before, errBefore := process.CPU(t.app.Process.Pid)
	err := t.consume(ctx, period, ignore)
	after, errAfter := process.CPU(t.app.Process.Pid)
	_, _ = fmt.Fprintf(os.Stdout, "idle with %d partitions: %.1f %% of a core\n", t.partitions, 100*(after-before).Seconds()/period.Seconds())
	return errors.Join(errBefore, err, errAfter)
}
