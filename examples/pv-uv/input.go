package main

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/examples/pv-uv/internal/display"
	"github.com/weirstream/weir/examples/pv-uv/internal/traffic"
	"github.com/weirstream/weir/logfile"
	"github.com/weirstream/weir/logfile/accesslog"
)

// sampleLines is the length of the generated log with -once.
const sampleLines = 20_000

// input is the log of a run. A shipper writes each request to the views topic, with the page as key and the visitor as value.
type input struct {
	*logfile.Shipper  // nil with -beacon
	name, fingerprint string
	live, followed    bool // it is a stream without a position; it is files that may grow
}

// openInput chooses the input and checks it. Followed files are usable despite an error.
func (p *program) openInput(ctx context.Context, o options) (in input, err error) {
	c := logfile.Config{Parse: accesslog.Parse, Containers: true, Once: o.once, Rate: o.rate, Backfill: p.countedEarlier}
	prefix := "" // the shipper names files, but not readers
	switch {
	case o.beacon != "":
		return input{fingerprint: "browsers", live: true}, nil
	case len(o.inputs) == 0 && o.once:
		in.name, prefix, c.Reader = "generated traffic", "generated traffic: ", traffic.Sample(sampleLines)
	case len(o.inputs) == 0:
		p.traffic, c.Rate = traffic.Live(o.rate), 0 // the generator keeps the pace, once it has filled the chart
		in.name, prefix, c.Reader = "generated traffic", "generated traffic: ", p.traffic
	case o.inputs[0] == "-":
		in.name, prefix, c.Reader = "standard input", "standard input: ", p.stdin
	default:
		in.name, c.Paths = strings.Join(o.inputs, ", "), o.inputs
	}
	in.live, in.followed = !o.once && c.Paths == nil, !o.once && c.Paths != nil
	c.OnWarning = func(message string) { printf(p.stderr, "%s%s\n", prefix, message) }
	c.OnStatus = p.setStatus
	if in.Shipper, err = logfile.New(c); err != nil {
		return input{}, err
	}
	if in.fingerprint, err = in.Check(ctx); err != nil {
		return in, fmt.Errorf("-input %s%w", prefix, withFormats(err))
	}
	if p.traffic != nil {
		in.fingerprint = "generated"
	} else if in.live {
		in.fingerprint = "stdin"
	}
	return in, nil
}

func withFormats(err error) error {
	if errors.Is(err, logfile.ErrNoRecords) {
		return fmt.Errorf("%w; supported formats: %s; any of these in the log of a container", err, accesslog.Formats)
	}
	return err
}

// setStatus shows how complete the counts are, and prints that when the input is first read to its end.
func (p *program) setStatus(s logfile.Status) {
	p.tally.SetInput(display.Input{Valid: s.Valid, Bad: s.Invalid, Ended: !p.in.followed && !p.once, Gaps: s.Gaps, Problems: s.Problems})
	if s.CaughtUp && !p.caughtUp {
		end := ""
		if p.caughtUp = true; p.in.followed {
			end = "; waiting for more"
		}
		p.notef("%s: %d lines counted, %d lines are not valid%s\n", p.in.name, s.Valid, s.Invalid, end)
	}
}

// feed sends the input to the views topic.
func (p *program) feed(ctx context.Context) (err error) {
	if p.in.Shipper == nil {
		return nil
	}
	if p.traffic != nil {
		since, err := p.newestView(ctx) // an earlier run generated the traffic up to this time
		if err != nil {
			return err
		}
		p.traffic.Backfill(p.window, since, time.Now())
	}
	// One partition keeps the order of the log. With several, lines could be late for -grace, and more windows would be read from disk.
	inOrder := kgo.RecordPartitioner(kgo.ManualPartitioner())
	to := logfile.Target{Brokers: p.brokers, Topic: p.names.views, Name: p.names.input, ClientOptions: []kgo.Opt{inOrder}}
	if err = p.in.Run(ctx, to); errors.Is(err, logfile.ErrNoRecords) {
		return fmt.Errorf("%s: %w", p.in.name, withFormats(err))
	}
	return err
}

// countedEarlier reports whether a rotated file begins with the whole input of a run with -once, whose topics are named after the
// SHA-256 of that text. The first run that follows the log counts it again, and must not lose the part that has been rotated since.
func (p *program) countedEarlier(text io.Reader) bool {
	if !slices.ContainsFunc(p.earlier.Names(), func(name string) bool { return name != p.names.views && viewsTopic.MatchString(name) }) {
		return false
	}
	for sum, in := sha256.New(), bufio.NewReader(text); ; {
		line, _ := in.ReadSlice('\n')
		if len(line) == 0 {
			return false
		}
		_, _ = sum.Write(line) // it never fails
		if p.earlier.Has(namesFor(p.options, input{fingerprint: hex.EncodeToString(sum.Sum(nil))}).views) {
			return true
		}
	}
}
