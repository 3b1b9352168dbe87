// Package traffic generates the access log that pv-uv counts without -input. It has frequent visitors and popular pages.
package traffic

import (
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"strconv"
	"time"
)

// Sample returns about a number of lines, which are the same on every run.
func Sample(lines int) *Generator {
	return &Generator{rng: random(2015), now: time.Date(2015, 5, 17, 10, 5, 0, 0, time.UTC), left: lines}
}

// Live returns lines without end, on the wall clock. rate is the lines per second; 0 is unlimited.
func Live(rate int) *Generator {
	return &Generator{rng: random(uint64(time.Now().UnixNano())), left: -1, rate: rate, due: time.Now()}
}

// The chart starts with PastWindows windows of generated traffic. Each has at most about maxPastLines lines, so that
// they are counted quickly.
const (
	PastWindows  = 30
	maxPastLines = 600
)

// Backfill makes the log begin with requests between since and now. The newest come first, so that the chart
// shows the current window immediately. The number per window fluctuates around the rate.
func (g *Generator) Backfill(window time.Duration, since, now time.Time) {
	lines := float64(maxPastLines)
	if g.rate > 0 {
		lines = min(lines, float64(g.rate)*window.Seconds())
	}
	rng := random(uint64(now.UnixNano()))
	for age := 0.0; age < PastWindows; { // in windows
		age += rng.ExpFloat64() / (lines * (0.75 + 0.25*math.Cos(age/3) + 0.08*math.Sin(age*1.3)))
		at := now.Add(-time.Duration(min(age*float64(window), float64(maxPast))))
		if !at.After(since) || now.Sub(at) >= maxPast {
			break
		}
		g.past = append(g.past, at)
	}
}

// maxPast keeps timestamps after 1970 even with very long windows.
const maxPast = 10 * 365 * 24 * time.Hour

func random(seed uint64) *rand.Rand {
	return rand.New(rand.NewPCG(seed, 5)) //nolint:gosec // not security sensitive
}

// Generator writes access log lines for as long as it is read.
type Generator struct {
	rng  *rand.Rand
	now  time.Time
	rate int         // lines per second on the wall clock; 0 is unlimited
	due  time.Time   // of the last line on the wall clock; if zero, each line advances a simulated clock
	past []time.Time // the times of the next lines; the clock is used after them
	left int         // lines remaining; negative means unlimited
	line []byte      // unread part of the current line
}

// Read implements io.Reader.
func (g *Generator) Read(p []byte) (int, error) {
	for len(g.line) == 0 {
		if g.left == 0 {
			return 0, io.EOF
		}
		g.left--
		g.line = g.next()
	}
	n := copy(p, g.line)
	g.line = g.line[n:]
	return n, nil
}

func (g *Generator) next() []byte {
	switch {
	case len(g.past) > 0:
		g.now, g.past = g.past[0], g.past[1:]
	case !g.due.IsZero():
		if g.rate > 0 {
			g.due = g.due.Add(time.Second / time.Duration(g.rate))
			time.Sleep(time.Until(g.due))
		}
		g.now = time.Now()
	default:
		g.now = g.now.Add(time.Duration(g.rng.ExpFloat64() * float64(120*time.Millisecond)))
	}
	if g.rng.IntN(500) == 0 { // a client leaves before it sends a request
		return nil
	}
	at := g.now.Add(-time.Duration(g.rng.ExpFloat64() * float64(time.Second)))
	return fmt.Appendf(nil, "%s - - [%s] \"GET %s HTTP/1.1\" %d %d \"-\" \"Mozilla/5.0\"\n",
		g.visitor(), at.Format("02/Jan/2006:15:04:05 -0700"), g.page(), g.status(), 200+g.rng.IntN(40_000))
}

// visitor returns a random address; a few visitors make most requests.
func (g *Generator) visitor() string {
	n := int(g.rng.ExpFloat64() * 300)
	return "10." + strconv.Itoa(n>>8&255) + "." + strconv.Itoa(n&255) + "." + strconv.Itoa(1+n%254)
}

// page returns a random request target; low-numbered pages are the most popular.
func (g *Generator) page() string {
	n := int(g.rng.ExpFloat64() * 6)
	switch {
	case n == 0:
		return "/"
	case n < 6:
		return "/articles/" + strconv.Itoa(n) + "?ref=" + strconv.Itoa(g.rng.IntN(9))
	case n < 12:
		return "/images/photo-" + strconv.Itoa(n) + ".png"
	}
	return "/search?q=" + strconv.Itoa(n)
}

func (g *Generator) status() int {
	switch g.rng.IntN(20) {
	case 0:
		return 404
	case 1:
		return 304
	}
	return 200
}
