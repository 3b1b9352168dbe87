package display

import (
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"html/template"
	"io/fs"
	"net"
	"net/http"
	"time"
)

var (
	//go:embed assets
	assets embed.FS
	//go:embed hello.html
	helloPage string
)

// updateInterval is how often an open page gets the counts while they change.
const updateInterval = 100 * time.Millisecond

// AwaitWindows waits until the tally has n windows, but no longer than a few seconds.
func (t *Tally) AwaitWindows(ctx context.Context, n int) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for tick := time.Tick(updateInterval); len(t.snapshot().Windows) < n && next(ctx, tick); {
	}
}

// Serve serves the charts until ctx is done. Unless beaconURL is empty, it also serves /hello, a page that sends its views there.
func (t *Tally) Serve(ctx context.Context, listener net.Listener, beaconURL string) error {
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
	mux.HandleFunc("GET /events", t.events)
	if beaconURL != "" {
		hello := template.Must(template.New("hello").Parse(helloPage))
		mux.HandleFunc("GET /hello", func(w http.ResponseWriter, _ *http.Request) { _ = hello.Execute(w, beaconURL) })
	}
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(listener); ctx.Err() == nil {
		return err
	}
	return nil
}

// events sends a snapshot when the counts have changed, and otherwise every second (Server-Sent Events).
func (t *Tally) events(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	for tick := time.Tick(updateInterval); ; {
		sent, at := t.version(), time.Now()
		text, err := json.Marshal(t.snapshot())
		if err == nil {
			_, err = fmt.Fprintf(w, "data: %s\n\n", text)
		}
		if err != nil || http.NewResponseController(w).Flush() != nil {
			return
		}
		for due := false; !due; due = t.version() != sent || time.Since(at) >= time.Second {
			if !next(r.Context(), tick) {
				return
			}
		}
	}
}

// next waits for a tick, and returns false if ctx is done first.
func next(ctx context.Context, tick <-chan time.Time) bool {
	select {
	case <-tick:
		return true
	case <-ctx.Done():
		return false
	}
}
