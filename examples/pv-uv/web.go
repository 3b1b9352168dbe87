package main

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"time"
)

//go:embed assets
var assets embed.FS

// snapshot is the data for the web page and the terminal: the totals of the newest windows and the most viewed pages in the newest one.
// It has the same for the other periods, for the whole log, and with a time zone for its days.
type snapshot struct {
	chart
	Periods  []chart      `json:"periods,omitempty"`
	Total    pageCounts   `json:"total"`
	TotalTop []outputLine `json:"total_top,omitempty"`
	Input    inputStatus  `json:"input"`
	Zone     string       `json:"zone,omitempty"`
	Days     []outputLine `json:"days,omitempty"`
	DayTop   []outputLine `json:"day_top,omitempty"`
}

// shownWindows, shownPages and shownDays bound a snapshot.
const (
	shownWindows = 60
	shownPages   = 15
	shownDays    = 7
)

func (t *tally) snapshot() (s snapshot) {
	if t.zone != nil {
		s.Zone = t.zone.String()
		s.Days, s.DayTop = t.newestDays()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	s.chart, s.Input = t.series[0].chart(), t.input
	for _, other := range t.series[1:] {
		if other.name == wholeLog {
			s.Total, s.TotalTop = other.totals[0], other.chart().Top
		} else {
			s.Periods = append(s.Periods, other.chart())
		}
	}
	return s
}

// newestDays returns the totals of the newest days, and the top pages of the last one.
func (t *tally) newestDays() (totals, top []outputLine) {
	lines := t.sortedDays()
	for _, l := range lines {
		if l.Page == total {
			totals = append(totals, l)
		} else if l.Rank > 0 && l.Day == lines[len(lines)-1].Day {
			top = append(top, l)
		}
	}
	return totals[max(0, len(totals)-shownDays):], top
}

// awaitWindows waits until the tally has n windows, but no longer than a few seconds.
func (t *tally) awaitWindows(ctx context.Context, n int) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for len(t.snapshot().Windows) < n {
		if !sleep(ctx, 50*time.Millisecond) {
			return
		}
	}
}

// serveWeb serves the charts page until ctx is done. It calls ready with the page's URL.
func (t *tally) serveWeb(ctx context.Context, addr string, ready func(url string)) error {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", addr)
	if err != nil {
		return ignoreCanceled(ctx, fmt.Errorf("-http %s: %w; choose another address, or -http off", addr, err))
	}
	static, err := fs.Sub(assets, "assets")
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServerFS(static))
	mux.HandleFunc("GET /snapshot", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(t.snapshot())
	})
	mux.HandleFunc("GET /events", func(w http.ResponseWriter, r *http.Request) { t.events(ctx, w, r) })
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	stopped := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stopped()
	ready("http://" + listener.Addr().String())
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// events sends a snapshot every second (Server-Sent Events), and more often at first, while the chart fills.
func (t *tally) events(ctx context.Context, w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	flusher, ok := w.(http.Flusher)
	if !ok {
		http.Error(w, "streaming is not supported", http.StatusNotImplemented)
		return
	}
	for interval := 100 * time.Millisecond; ; interval = min(interval*5/4, time.Second) {
		text, err := json.Marshal(t.snapshot())
		if err != nil {
			return
		}
		if _, err := fmt.Fprintf(w, "data: %s\n\n", text); err != nil {
			return
		}
		flusher.Flush()
		select {
		case <-time.After(interval):
		case <-r.Context().Done():
			return
		case <-ctx.Done():
			return
		}
	}
}
