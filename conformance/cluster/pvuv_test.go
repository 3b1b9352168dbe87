package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

// pageViews runs the pv-uv example with exactly-once on a live access log, and counts the same lines itself.
type pageViews struct {
	o           *operator
	stopFeeding func()
	want        map[pageWindow]pageCounts // owned by feed until stopFeeding returns
	lines       int                       // likewise

	mu  sync.Mutex
	got map[pageWindow]pageCounts
}

type (
	pageWindow struct{ Window, Page string }
	pageCounts struct{ PV, UV int }
)

// startPageViews returns once the application has committed a result, so all of its topics exist.
func (o *operator) startPageViews() *pageViews {
	o.t.Helper()
	binary := rig.Program(o.t, "./examples/pv-uv")
	cmd := exec.CommandContext(o.t.Context(), binary,
		"-input", "-", "-json", "-http", "off", "-data", testkit.Dir(o.t), "-brokers", strings.Join(o.c.Addrs(), ","))
	cmd.Stderr = o.t.Output()
	in, err := cmd.StdinPipe()
	o.check(err)
	out, err := cmd.StdoutPipe()
	o.check(err)
	o.check(cmd.Start())

	var feeding, reading sync.WaitGroup
	ctx, cancel := context.WithCancel(o.t.Context())
	p := &pageViews{o: o, want: map[pageWindow]pageCounts{}, got: map[pageWindow]pageCounts{}}
	p.stopFeeding = func() { cancel(); feeding.Wait() }
	feeding.Go(func() { p.feed(ctx, in) })
	reading.Go(func() {
		p.read(out)
		if err := cmd.Wait(); o.t.Context().Err() == nil {
			o.t.Errorf("pv-uv has exited: %v", err)
		}
	})
	o.t.Cleanup(func() { p.stopFeeding(); reading.Wait() })
	o.await(func(context.Context) error {
		if len(p.results()) == 0 {
			return errors.New("pv-uv has no results")
		}
		return nil
	})
	return p
}

// feed writes about 100 lines a second, with 300 in each window.
func (p *pageViews) feed(ctx context.Context, to io.Writer) {
	type visit struct {
		pageWindow
		visitor int
	}
	rng, seen := rand.New(rand.NewPCG(11, 12)), map[visit]bool{}
	for at := time.Date(2015, 5, 17, 10, 5, 0, 0, time.UTC); ctx.Err() == nil; at = at.Add(200 * time.Millisecond) {
		visitor, page := rng.IntN(200), fmt.Sprint("/page", rng.IntN(20))
		if _, err := fmt.Fprintf(to, "10.0.0.%d - - [%s] \"GET %s HTTP/1.1\" 200 1\n", visitor, at.Format("02/Jan/2006:15:04:05 -0700"), page); err != nil {
			return // the exit of the application is reported
		}
		p.lines++
		for _, name := range []string{page, "*"} {
			key := pageWindow{at.Truncate(time.Minute).Format(time.RFC3339), name}
			counts := p.want[key]
			counts.PV++
			if !seen[visit{key, visitor}] {
				counts.UV++
			}
			p.want[key], seen[visit{key, visitor}] = counts, true
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// read keeps the latest counts that the application prints. Each must be above the one before, or a result was repeated.
func (p *pageViews) read(from io.Reader) {
	var line struct {
		pageWindow
		pageCounts
	}
	for lines := json.NewDecoder(from); lines.Decode(&line) == nil; {
		p.mu.Lock()
		if before := p.got[line.pageWindow]; line.PV <= before.PV {
			p.o.t.Errorf("pv-uv printed %+v after %+v", line, before)
		}
		p.got[line.pageWindow] = line.pageCounts
		p.mu.Unlock()
	}
}

func (p *pageViews) results() map[pageWindow]pageCounts {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.got)
}

// finish ends the input, and waits until the application has exactly the expected counts.
func (p *pageViews) finish() {
	p.o.t.Helper()
	p.stopFeeding()
	p.o.await(func(context.Context) error {
		got := p.results()
		for key, want := range p.want {
			if got[key] != want {
				return fmt.Errorf("pv-uv counts %+v for %v, want %+v", got[key], key, want)
			}
		}
		if len(got) != len(p.want) {
			return fmt.Errorf("pv-uv has %d results, want %d", len(got), len(p.want))
		}
		return nil
	})
	p.o.t.Logf("pv-uv has counted %d lines exactly, in %d results", p.lines, len(p.want))
}
