package main

import (
	"context"
	"fmt"
	"net"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/examples/pv-uv/internal/display"
	"github.com/weirstream/weir/examples/pv-uv/internal/traffic"
)

// show displays the results of a live run until ctx is done.
func (p *program) show(ctx context.Context) error {
	results, err := p.openResults(ctx, p.tally.Apply)
	if err != nil {
		return err
	}
	defer results.close()
	if p.json {
		p.tally.Echo = p.stdout
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return results.follow(ctx) })
	g.Go(func() error {
		addresses, err := p.serve(ctx, g)
		if printf(p.stderr, "%s", addresses); err != nil || p.json || !display.IsTerminal(p.stdout) {
			return err
		}
		return p.tally.DrawScreen(ctx, p.stdout, "\n"+addresses)
	})
	return g.Wait()
}

// serve starts the web page and the HTTP source in g, and returns the lines that tell the user their addresses.
func (p *program) serve(ctx context.Context, g *errgroup.Group) (addresses string, err error) {
	var page net.Listener
	if p.http != "off" {
		if page, err = (&net.ListenConfig{}).Listen(ctx, "tcp", p.http); err != nil {
			return "", fmt.Errorf("-http %s: %w; choose another address, or -http off", p.http, err)
		}
		context.AfterFunc(ctx, func() { _ = page.Close() }) // in case it is never served
		addresses = fmt.Sprintf("charts are at http://%s\n", page.Addr())
	}
	beaconURL := ""
	if p.beacon != "" || p.browsers && page != nil {
		beacon, err := p.openBeacon(ctx, page)
		if err != nil {
			return "", err
		}
		g.Go(func() error { return beacon.Run(ctx) })
		if beaconURL = beacon.URL(); p.beacon != "" {
			addresses += fmt.Sprintf("browsers send their views to %s\n", beaconURL)
		}
		if page != nil {
			addresses += fmt.Sprintf("to add a view of your own, open http://%s/hello\n", page.Addr())
		}
	}
	if page != nil {
		if p.traffic != nil { // so that the chart is full when the page is first opened
			p.tally.AwaitWindows(ctx, traffic.PastWindows)
		}
		g.Go(func() error { return p.tally.Serve(ctx, page, strings.Replace(beaconURL, "[::]", "localhost", 1)) })
	}
	return addresses, nil
}
