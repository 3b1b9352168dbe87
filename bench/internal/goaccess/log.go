package main

import (
	"bufio"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"time"
)

const (
	linesPerSecond = 50
	pages          = 5000
	visitors       = 200_000
	maxDisorder    = 2 * time.Second // a server logs a request when it ends, with the time at which it began
)

// accessLog is a log in the combined format. Its pages and visitors follow Zipf's law. A seed always gives the same lines.
type accessLog struct {
	lines int
	seed  uint64
	plain bool // it has no referrers, and one short user agent
}

type request struct {
	at      time.Time
	page    string
	visitor uint64
}

func (l accessLog) random(stream uint64) *rand.Rand {
	return rand.New(rand.NewPCG(l.seed, stream)) //nolint:gosec // the same lines each time
}

func (l accessLog) requests() iter.Seq[request] {
	return func(yield func(request) bool) {
		rng, start := l.random(1), time.Date(2025, 3, 1, 0, 0, 0, 0, time.UTC)
		page, visitor := rand.NewZipf(rng, 1.01, 1, pages-1), rand.NewZipf(rng, 1.01, 50, visitors-1)
		for i := range l.lines {
			at := start.Add(time.Duration(i)*(time.Second/linesPerSecond) - time.Duration(rng.Int64N(int64(maxDisorder))))
			if !yield(request{at, fmt.Sprint("/articles/", page.Uint64()), visitor.Uint64()}) {
				return
			}
		}
	}
}

// write writes the log, and syncs it so that this does not slow down a run.
func (l accessLog) write(path string) error {
	f, err := os.Create(path) //nolint:gosec // in a directory of this program
	if err != nil {
		return err
	}
	agents := []string{
		"Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/133.0.0.0 Safari/537.36",
		"Mozilla/5.0 (iPhone; CPU iPhone OS 18_3 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) Version/18.3 Mobile/15E148 Safari/604.1",
		"Mozilla/5.0 (X11; Linux x86_64; rv:135.0) Gecko/20100101 Firefox/135.0",
	}
	referrers := []string{"-", "https://www.example.org/", "https://search.example.com/"}
	if l.plain {
		agents, referrers = []string{"Mozilla/5.0"}, []string{"-"}
	}
	w, rng := bufio.NewWriter(f), l.random(2)
	for r := range l.requests() {
		_, _ = fmt.Fprintf(w, "10.%d.%d.%d - - [%s] \"GET %s HTTP/1.1\" 200 %d %q %q\n", // Flush returns the error
			r.visitor>>16, r.visitor>>8&255, r.visitor&255, r.at.Format("02/Jan/2006:15:04:05 -0700"), r.page,
			rng.IntN(40_000), referrers[rng.IntN(len(referrers))], agents[r.visitor%uint64(len(agents))])
	}
	return errors.Join(w.Flush(), f.Sync(), f.Close())
}
