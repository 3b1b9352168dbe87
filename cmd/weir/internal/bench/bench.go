// Package bench has the commands that measure a broker.
package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/bench"
	"github.com/weirstream/weir/bench/process"
	"github.com/weirstream/weir/broker/nullbroker"
	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/env"
)

// Command returns weir bench.
func Command(c *cli.CLI) *cobra.Command {
	cmd := cli.Group("bench", "Measure a broker",
		benchProduce(c), benchFetch(c), benchEndToEnd(c), benchNull(c), benchReport(c), benchStreamsApp())
	cmd.Long = "Puts load on Weir or any other Kafka and prints the results. The generators\n" +
		"send the same bytes again and again, so that the client does not hide the broker. The topic\n" +
		"named is deleted and made anew."
	return cmd
}

// loadCommand puts a load on a broker. It declares the flags that every load reads.
func loadCommand(c *cli.CLI, use, short string, l *bench.Load, run func(context.Context, bench.Load) (*bench.Result, error)) *cobra.Command {
	var touch int
	cmd := &cobra.Command{
		Use: use, Short: short, Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			process.Touch(touch << 20)
			r, err := run(cmd.Context(), *l)
			if err != nil {
				return err
			}
			if c.JSON() {
				return c.Print(figures(r), nil, nil)
			}
			_, err = fmt.Fprintln(c.Out, r)
			return err
		},
	}
	f := cmd.Flags()
	f.StringVarP(&l.Addr, "broker", "b", cli.DefaultBroker(), "host:port of the broker; or set WEIR_BROKERS")
	f.IntVar(&l.PID, "pid", 0, "process of the broker, for its CPU time and memory")
	f.StringVarP(&l.Topic, "topic", "t", "bench", "topic to delete and make")
	f.IntVar(&l.Value, "value", 100, "bytes of a record's value")
	f.DurationVar(&l.Warm, "warm", 0, "load before counting begins")
	f.DurationVar(&l.Duration, "for", 5*time.Second, "how long to count")
	f.IntVar(&touch, "touch", 0, "MiB of memory to use and free first, so that the page cache need not wait for the host's memory")
	return cmd
}

// figures are what a load has shown, for programs: bytes are those of batches, CPU time and memory the broker's and 0
// without --pid, and stolen is the share of the processors that the host of a virtual machine kept.
func figures(r *bench.Result) map[string]any {
	ms := func(q float64) float64 { return float64(r.Latency.Quantile(q).Microseconds()) / 1000 }
	seconds := max(r.Elapsed.Seconds(), 1e-9)
	return map[string]any{
		"records": r.Records, "requests": r.Requests, "bytes": r.Bytes, "seconds": seconds, "records_per_second": float64(r.Records) / seconds,
		"cpu_seconds": r.CPU.Seconds(), "rss_bytes": r.RSS, "stolen_share": r.Stolen.Seconds() / seconds / float64(runtime.NumCPU()),
		"p50_ms": ms(.5), "p99_ms": ms(.99), "p999_ms": ms(.999),
	}
}

// batchFlags declares the flags of the loads that send or fetch whole batches.
func batchFlags(cmd *cobra.Command, l *bench.Load) {
	f := cmd.Flags()
	f.BoolVar(&l.Raw, "null", false, "the broker is weir bench null")
	f.IntVarP(&l.Partitions, "partitions", "p", 4, "partitions of the topic")
	f.IntVar(&l.BatchBytes, "batch", 64<<10, "bytes of a batch; 0 is one record")
	f.IntVar(&l.Conns, "conns", 4, "connections")
}

func benchProduce(c *cli.CLI) *cobra.Command {
	l := new(bench.Load)
	cmd := loadCommand(c, "produce", "Send batches", l, bench.Produce)
	batchFlags(cmd, l)
	f := cmd.Flags()
	f.IntVar(&l.Depth, "depth", 5, "requests in flight of a connection")
	f.IntVar(&l.Replicas, "replicas", 1, "replicas of each partition; more than one for a cluster of brokers")
	f.IntVar(&l.Burst, "burst", 1, "requests that leave in one write, at most --depth")
	f.Int16Var(&l.Acks, "acks", 1, "1 or -1")
	return cmd
}

func benchFetch(c *cli.CLI) *cobra.Command {
	l := new(bench.Load)
	var fill int
	cmd := loadCommand(c, "fetch", "Fill a topic and fetch it over and over", l, func(ctx context.Context, l bench.Load) (*bench.Result, error) {
		filled, err := bench.Fill(ctx, l, fill)
		if err != nil {
			return nil, err
		}
		return bench.Fetch(ctx, l, filled)
	})
	batchFlags(cmd, l)
	f := cmd.Flags()
	f.IntVar(&fill, "fill", 128<<20, "bytes to put into each partition")
	f.IntVar(&l.FetchBytes, "fetch", 1<<20, "bytes to ask of a partition")
	f.IntVar(&l.Together, "together", 1, "partitions in one fetch")
	return cmd
}

func benchEndToEnd(c *cli.CLI) *cobra.Command {
	l := new(bench.Load)
	cmd := loadCommand(c, "e2e", "Produce at a fixed rate and fetch at once", l, bench.EndToEnd)
	f := cmd.Flags()
	f.IntVar(&l.Rate, "rate", 1000, "records a second")
	f.IntVar(&l.Depth, "depth", 5, "requests in flight")
	return cmd
}

func benchReport(c *cli.CLI) *cobra.Command {
	r := bench.Report{Log: c.Err}
	var out, reasons string
	cmd := &cobra.Command{
		Use: "report", Short: "Measure Weir, the null broker and Apache Kafka side by side", Args: cli.Args(cobra.NoArgs),
		Long: "Starts the three brokers, runs each workload on one after the other, and writes performance.md\n" +
			"and performance.svg. Apache Kafka is run from the jars in the directory KAFKA_LIBS.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			program, err := os.Executable()
			if err != nil {
				return err
			}
			r.Program, r.KafkaLibs = program, os.Getenv("KAFKA_LIBS")
			why, err := os.ReadFile(reasons) //nolint:gosec // the operator names it
			if err != nil {
				return fmt.Errorf("--reasons: %w", err)
			}
			rows, err := r.Run(cmd.Context())
			if err != nil {
				return err
			}
			var page, chart bytes.Buffer
			if err := errors.Join(bench.WriteMarkdown(&page, rows, "performance.svg", string(why)), bench.WriteSVG(&chart, rows)); err != nil {
				return err
			}
			return errors.Join(
				os.WriteFile(filepath.Join(out, "performance.md"), page.Bytes(), 0o644),   //nolint:gosec // a page to read
				os.WriteFile(filepath.Join(out, "performance.svg"), chart.Bytes(), 0o644)) //nolint:gosec // a page to read
		},
	}
	f := cmd.Flags()
	f.StringVar(&out, "out", "docs", "directory for the page and the chart")
	f.StringVar(&reasons, "reasons", filepath.Join("bench", "missed.md"), "file with the reasons for missed targets, under a heading for each row")
	f.StringVar(&r.Dir, "data", "", "directory for data; the system's temporary one")
	f.StringArrayVar(&r.Only, "only", nil, "run only workloads whose name contains this; may be given again")
	f.DurationVar(&r.Warm, "warm", 2*time.Second, "load before a round, and three times that on a new broker")
	f.DurationVar(&r.Duration, "for", 4*time.Second, "how long a round counts, unless 1 GiB is reached before")
	f.IntVar(&r.Rounds, "rounds", 3, "rounds in which each broker is measured")
	return cmd
}

func benchNull(c *cli.CLI) *cobra.Command {
	var listen, dir string
	cmd := &cobra.Command{
		Use: "null", Short: "Run the broker that only checks, appends and answers", Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dir == "" {
				return cli.Usagef("--data: a directory for its files is needed")
			}
			if err := os.MkdirAll(dir, 0o750); err != nil {
				return err
			}
			ln, err := new(net.ListenConfig).Listen(cmd.Context(), "tcp", listen)
			if err != nil {
				return err
			}
			c.Say("the null broker is ready on %s\n", ln.Addr())
			return nullbroker.Serve(cmd.Context(), env.Real(), ln, dir)
		},
	}
	cmd.Flags().StringVarP(&listen, "listen", "l", "127.0.0.1:0", "host:port for clients")
	cmd.Flags().StringVarP(&dir, "data", "d", "", "directory for its files")
	return cmd
}
