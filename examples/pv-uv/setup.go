package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/examples/pv-uv/internal/display"
	"github.com/weirstream/weir/examples/pv-uv/internal/traffic"
)

// program is one run with validated options.
type program struct {
	options
	stdin          io.Reader
	stdout, stderr io.Writer
	in             input
	traffic        *traffic.Generator // of a live run without -input and -beacon
	caughtUp       bool               // the input has been read to its end
	names          names
	brokers        []string
	admin          *kadm.Client
	earlier        kadm.TopicDetails // the topics of earlier runs
	tally          *display.Tally
	notes          []byte // see notef
}

// run validates the flags and the input before it writes to disk.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) (err error) {
	p := &program{stdin: stdin, stdout: stdout, stderr: stderr}
	if p.options, err = parseOptions(args, stderr); err != nil {
		return err
	}
	// A run that resumes may find its followed files in any state, but only the brokers know whether it does.
	in, mistake := p.openInput(ctx, p.options)
	_, noData := os.Stat(p.data)
	if mistake != nil && (!in.followed || p.cluster == "" && noData != nil) {
		return ignoreCanceled(ctx, mistake)
	}
	p.in, p.names, p.brokers = in, namesFor(p.options, in), strings.Split(p.cluster, ",")
	p.tally = display.NewTally(p.window, p.periods(), p.zone)
	defer func() { printf(stderr, "%s", p.notes) }()
	if p.cluster == "" {
		p.notef("data is in %s\n", p.data)
		node, stopBroker, failed := broker.Start(ctx, broker.Config{
			Dir: filepath.Join(p.data, "broker"), Listen: "127.0.0.1:0", OwnerOnly: true,
			Properties: map[string]string{
				"group.initial.rebalance.delay.ms": "0",        // do not wait for more members
				"log.cleaner.dedupe.buffer.size":   "16777216", // compacting a large changelog would take 128 MiB beside the app's memory
			},
		})
		if failed != nil {
			return failed
		}
		p.brokers = []string{node.ClientAddr()}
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
	if err := p.createTopics(ctx); err != nil {
		return err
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

// logger prints warnings and errors.
func (p *program) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(p.stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// notef tells the user about the run. With -once, that comes after the results.
func (p *program) notef(format string, args ...any) {
	if p.once {
		p.notes = fmt.Appendf(p.notes, format, args...)
	} else {
		printf(p.stderr, format, args...)
	}
}

// printf prints a message for the user and ignores write errors.
func printf(w io.Writer, format string, args ...any) { _, _ = fmt.Fprintf(w, format, args...) }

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

// isBrokenPipe reports whether err means that the output's reader is gone. A broken broker connection does not count.
func isBrokenPipe(err error) bool {
	file, ok := errors.AsType[*fs.PathError](err)
	return ok && errors.Is(file, syscall.EPIPE)
}
