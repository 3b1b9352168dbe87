package main

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/examples/pv-uv/internal/display"
	"github.com/weirstream/weir/streams"
)

// countOnce counts the whole input, and prints the results.
func (p *program) countOnce(ctx context.Context, app *streams.App) (err error) {
	if !p.json {
		return p.collect(ctx, app, p.tally.Apply, func() error {
			_, err := io.WriteString(p.stdout, p.tally.Table())
			return err
		})
	}
	report, err := display.NewReport(filepath.Join(p.data, p.names.app+"-report"), p.window)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, report.Close()) }()
	add := map[string]func(*kgo.Record) error{p.names.output: report.AddWindow, p.names.days: report.AddDay, p.names.top: report.AddRank}
	return p.collect(ctx, app, func(r *kgo.Record) error { return add[r.Topic](r) }, func() error { return report.Write(p.stdout) })
}

// collect runs the app until it has counted the input. It passes all results to apply, and then calls finish while the app stops.
func (p *program) collect(ctx context.Context, app *streams.App, apply func(*kgo.Record) error, finish func() error) error {
	results, err := p.openResults(ctx, apply)
	if err != nil {
		return ignoreCanceled(ctx, err)
	}
	defer results.close()
	g, running := errgroup.WithContext(ctx)
	counting, stopCounting := context.WithCancel(running)
	defer stopCounting()
	g.Go(func() error { return app.Run(counting) })
	g.Go(func() error {
		err := p.feed(running)
		if err == nil {
			err = p.drain(running, app)
		}
		if err == nil {
			stopCounting()
		}
		return err
	})
	g.Go(func() error {
		if err := results.follow(counting); err != nil || running.Err() != nil {
			return err
		}
		if err := results.catchUp(running); err != nil {
			return err
		}
		return finish()
	})
	return ignoreCanceled(ctx, g.Wait())
}

// drain waits until no record is left to count, and notes how many state records were restored from the changelog.
func (p *program) drain(ctx context.Context, app *streams.App) error {
	defer func() {
		records := int64(0)
		for _, t := range app.Tasks() {
			records += t.Restored
		}
		p.notef("%d state records restored\n", records)
	}()
	for {
		if drained, err := app.Drained(ctx); drained || err != nil || !sleep(ctx, 50*time.Millisecond) {
			return errors.Join(err, ctx.Err())
		}
	}
}
