// Command operators measures async calls, the cost of a record in large groups, many timers, and combining. It needs a running broker.
//
//	go run ./bench/internal/operators -brokers 127.0.0.1:9092 async top distinct distinct-table count-table timers many-timers hot-key suppress sliding
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/pprof"

	"github.com/weirstream/weir/streams"
)

type options struct {
	brokers      string
	guarantee    streams.Guarantee
	rows, rounds int
	out          io.Writer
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
	o := options{out: os.Stdout}
	flag.StringVar(&o.brokers, "brokers", "127.0.0.1:9092", "address of a broker")
	flag.TextVar(&o.guarantee, "guarantee", streams.ExactlyOnceV2, "processing guarantee")
	flag.IntVar(&o.rows, "rows", 100_000, "size of the smaller group; all other sizes are multiples of it")
	flag.IntVar(&o.rounds, "rounds", 10, "how often each step is measured")
	profile := flag.String("profile", "", "write a CPU profile to this path; samples of the app have its workload as a label")
	if flag.Parse(); *profile != "" {
		f, err := os.Create(*profile)
		if err == nil {
			err = pprof.StartCPUProfile(f)
		}
		if err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	for _, name := range flag.Args() {
		if err := o.measure(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// measure runs the workloads that a name stands for, one after another.
func (o options) measure(ctx context.Context, name string) error {
	workloads := o.workloads()[name]
	if workloads == nil {
		return errors.New("unknown workload " + name)
	}
	for _, w := range workloads {
		if err := w.run(ctx, o); err != nil {
			return fmt.Errorf("%s: %w", w.name, err)
		}
	}
	return nil
}

func (o options) workloads() map[string][]workload {
	batch := o.rows / 4
	bothSizes := func(f func(rows, batch int) workload) []workload {
		return []workload{f(o.rows, batch), f(10*o.rows, batch)}
	}
	return map[string][]workload{
		"async":          {async(o.rows)},
		"top":            bothSizes(top),
		"distinct":       bothSizes(distinct),
		"distinct-table": bothSizes(distinctTable),
		"count-table":    bothSizes(countTable),
		"timers":         bothSizes(timers),
		"many-timers":    {manyTimers(10 * o.rows)},
		"suppress":       {suppress(o.rows)},
		"sliding":        {sliding(o.rows)},
		"hot-key":        {hotKey(5*o.rows, false), hotKey(5*o.rows, true)},
	}
}
