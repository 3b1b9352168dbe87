package dlq

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/deadletter"
)

// letters asks the API of the dead letters: that of a server, or one in this process.
type letters struct {
	cli *cli.CLI
	url string

	client http.Client
	stop   func()
}

// open begins to read letters, of topics if they are named. Close has to follow.
func (d *letters) open(ctx context.Context, topics []string) error {
	d.stop = func() {}
	if d.url != "" {
		d.url = strings.TrimSuffix(d.url, "/")
		return nil
	}
	if err := d.cli.Reach(ctx); err != nil {
		return err
	}
	properties, err := d.cli.Properties()
	if err != nil {
		return err
	}
	log, err := d.cli.Logger("error")
	if err != nil {
		return err
	}
	s, err := deadletter.New(ctx, deadletter.Config{Properties: properties, Topics: topics, Log: log})
	if err != nil {
		return err
	}
	life, stop := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Run(life) // without a listener it cannot fail
	}()
	d.url, d.client.Transport = "http://localhost", inside{s.Handler()}
	d.stop = func() {
		stop()
		<-done
	}
	return nil
}

func (d *letters) close() { d.stop() }

// request sends a request, and returns the body of a good answer.
func (d *letters) request(ctx context.Context, method, path string, query url.Values, body any) (io.ReadCloser, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, method, d.url+path, bytes.NewReader(text))
	if err != nil {
		return nil, cli.Usagef("--url %s: want http://host:port", d.url)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := d.client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("no server of dead letters answers at %s: %w; start one with: weir dlq serve, or leave --url out", d.url, errors.Unwrap(err))
	}
	if resp.StatusCode == http.StatusOK {
		return resp.Body, nil
	}
	defer func() { _ = resp.Body.Close() }()
	var refusal struct {
		Message string `json:"message"`
	}
	if json.NewDecoder(resp.Body).Decode(&refusal) != nil || refusal.Message == "" {
		return nil, fmt.Errorf("%s answers %s", d.url, resp.Status)
	}
	return nil, errors.New(refusal.Message)
}

// ask sends a request and reads its answer into to.
func (d *letters) ask(ctx context.Context, method, path string, query url.Values, body, to any) error {
	answer, err := d.request(ctx, method, path, query, body)
	if err != nil {
		return err
	}
	defer func() { _ = answer.Close() }()
	if err := json.NewDecoder(answer).Decode(to); err != nil {
		return fmt.Errorf("%s is no server of dead letters: %w", d.url, err)
	}
	return nil
}

// inside answers requests in this process.
type inside struct{ handler http.Handler }

// RoundTrip implements http.RoundTripper.
func (i inside) RoundTrip(r *http.Request) (*http.Response, error) {
	from, to := io.Pipe()
	w := &piped{header: http.Header{}, to: to, status: make(chan int, 1)}
	go func() {
		i.handler.ServeHTTP(w, r)
		w.WriteHeader(http.StatusOK)
		_ = to.Close() // never fails
	}()
	status := <-w.status
	return &http.Response{StatusCode: status, Status: http.StatusText(status), Header: w.header, Body: from, Request: r, ProtoMajor: 1, ProtoMinor: 1}, nil
}

// piped is the answer of a handler that somebody reads at the same time.
type piped struct {
	header http.Header
	to     *io.PipeWriter
	status chan int
	begun  bool
}

// Header implements http.ResponseWriter.
func (p *piped) Header() http.Header { return p.header }

// WriteHeader implements http.ResponseWriter.
func (p *piped) WriteHeader(status int) {
	if !p.begun {
		p.begun = true
		p.status <- status
	}
}

// Write implements http.ResponseWriter.
func (p *piped) Write(b []byte) (int, error) {
	p.WriteHeader(http.StatusOK)
	return p.to.Write(b)
}
