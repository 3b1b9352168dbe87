// Command pv-uv counts page views and unique visitors of a web site from its access log.
//
// Start with topology.go, which has the whole computation. Package logfile writes each request to a topic, the topology counts them per
// window and per day, and a table in the terminal and a page with charts show the result.
package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/streams"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	signal.Ignore(syscall.SIGPIPE) // when piped into head, a write fails instead, so the program can leave its consumer group
	err := run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
	switch {
	case err == nil || errors.Is(err, flag.ErrHelp) || isBrokenPipe(err):
	case errors.Is(err, errUsage):
		os.Exit(2)
	default:
		printf(os.Stderr, "pv-uv: %v\n", err)
		os.Exit(1)
	}
}

// isBrokenPipe reports whether err means that the output's reader is gone. A broken broker connection does not count.
func isBrokenPipe(err error) bool {
	file, ok := errors.AsType[*fs.PathError](err)
	return ok && errors.Is(file, syscall.EPIPE)
}

// program is one run with validated options.
type program struct {
	options
	stdin          io.Reader
	stdout, stderr io.Writer
	in             input
	traffic        *generator // nil with -input
	caughtUp       bool       // the input has been read to its end
	names          names
	brokers        []string
	admin          *kadm.Client
	earlier        kadm.TopicDetails // the topics of earlier runs
	tally          *tally
}

// run validates the flags and the input before it writes to disk.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) (err error) {
	p := &program{stdin: stdin, stdout: stdout, stderr: stderr}
	if p.options, err = parseOptions(args, stderr); err != nil {
		return err
	}
	// A run that resumes may find its followed files in any state, but only the brokers know whether it does.
	in, mistake := p.openInput(ctx, p.options)
	_, noData := os.Stat(p.data) //nolint:gosec // the user names the directory
	if mistake != nil && (!in.followed || p.cluster == "" && noData != nil) {
		return ignoreCanceled(ctx, mistake)
	}
	p.in, p.names, p.tally, p.brokers = in, namesFor(p.options, in), newTally(p.options), strings.Split(p.cluster, ",")
	if p.cluster == "" {
		printf(stderr, "data is in %s\n", p.data)
		var stopBroker func() error
		if p.brokers, stopBroker, err = testcluster.Broker(ctx, p.data); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, stopBroker()) }()
	}
	if err := p.connect(ctx); err != nil {
		return err
	}
	defer p.admin.Close()
	if in.followed && !p.earlier.Has(p.names.input+"-positions") { // no run has followed these files
		if mistake != nil {
			return mistake
		}
		p.joinOnceRun(ctx)
	}
	return p.count(ctx)
}

// joinOnceRun makes an instance with -join part of the run that has counted the same files with -once, if there is one.
func (p *program) joinOnceRun(ctx context.Context) {
	if !p.join {
		return
	}
	o := p.options
	o.once, o.charts = true, false
	if in, err := p.openInput(ctx, o); err == nil && p.earlier.Has(namesFor(o, in).views) {
		p.charts, p.names = false, namesFor(o, in)
	}
}

// count runs the topology, and beside it the input and the display.
func (p *program) count(ctx context.Context) error {
	if err := p.createTopics(ctx); err != nil {
		return err
	}
	t, err := topology(p.names, p.options)
	if err != nil {
		return err
	}
	app, err := streams.NewApp(t, streams.Config{
		ApplicationID: p.names.app, Brokers: p.brokers, StateDir: filepath.Join(p.data, "state"), Workers: streams.WorkersPerCPU,
		DisableTransactions: p.guarantee == streams.AtLeastOnce, CommitInterval: 100 * time.Millisecond,
		LeaveOnStop: true, QueryListen: p.query, Standbys: 1,
		Logger: slog.New(slog.NewTextHandler(p.stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err != nil {
		return err
	}
	if p.query != "" {
		printf(p.stderr, "to read the counts: weir streams query %s pv-uv '*' -b %s\n", p.names.app, p.brokers[0])
	}
	if p.join {
		return app.Run(ctx)
	}
	g, groupCtx := errgroup.WithContext(ctx)
	counting, stopCounting := context.WithCancel(groupCtx)
	g.Go(func() error { return app.Run(counting) })
	g.Go(func() error {
		defer stopCounting()
		if err := p.feed(groupCtx); err != nil {
			return ignoreCanceled(groupCtx, err)
		}
		if p.once {
			return p.drain(groupCtx, app)
		}
		<-groupCtx.Done()
		return nil
	})
	if !p.once {
		p.show(counting, g)
	}
	if err := g.Wait(); err != nil || !p.once || ctx.Err() != nil {
		return err
	}
	return p.report(ctx)
}

// drain waits until no record is left to count, and prints how many state records were restored from the changelog.
func (p *program) drain(ctx context.Context, app *streams.App) error {
	defer func() {
		records := int64(0)
		for _, t := range app.Tasks() {
			records += t.Restored
		}
		printf(p.stderr, "%d state records restored\n", records)
	}()
	for {
		if drained, err := app.Drained(ctx); drained || err != nil || !sleep(ctx, 50*time.Millisecond) {
			return ignoreCanceled(ctx, err)
		}
	}
}

// sleep waits for d, and returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// ignoreCanceled returns nil if err is caused by the cancellation of ctx.
func ignoreCanceled(ctx context.Context, err error) error {
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}
