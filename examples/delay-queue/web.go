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

// shownOrders is the number of orders on the page.
const shownOrders = 60

// serveWeb serves the page until ctx is done. It calls ready with the page's URL.
func (s *shop) serveWeb(ctx context.Context, addr string, ready func(url string)) error {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", addr)
	if err != nil {
		return fmt.Errorf("-http %s: %w; choose another address, or -http off", addr, err)
	}
	static, err := fs.Sub(assets, "assets")
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServerFS(static))
	mux.HandleFunc("GET /orders", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(map[string]any{"now": time.Now().UnixMilli(), "counts": s.ledger.count(""), "orders": s.ledger.newest(shownOrders)})
	})
	mux.HandleFunc("POST /orders/{id}/pay", func(w http.ResponseWriter, r *http.Request) {
		inTime, err := s.payNow(r.Context(), order{ID: r.PathValue("id")})
		switch {
		case err != nil:
			http.Error(w, err.Error(), http.StatusBadGateway)
		case !inTime:
			http.Error(w, "the order is already canceled or paid", http.StatusConflict)
		}
	})
	server := &http.Server{Handler: http.NewCrossOriginProtection().Handler(mux), ReadHeaderTimeout: 10 * time.Second}
	stopped := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stopped()
	ready("http://" + listener.Addr().String())
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
