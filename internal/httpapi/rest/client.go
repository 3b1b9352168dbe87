package rest

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// ErrURL means that the URL of a [Client] is malformed.
var ErrURL = errors.New("want http://host:port or https://host:port")

// maxErrorBody limits how much of an error response is read.
const maxErrorBody = 1 << 20

// Client calls a JSON API.
type Client struct {
	// URL is the value of --url. It may have a path, and a user and password for a proxy in front of the server.
	URL string
	// Handler, if set, serves the requests in process instead.
	Handler http.Handler
	// Timeout bounds each Call; 0 is no limit.
	Timeout time.Duration
	// Name is the kind of server, and Advice is what to do if it is unreachable. Both are used in error messages.
	Name, Advice string
	// TLS, if set, returns the configuration for an https URL.
	TLS func() (*tls.Config, error)
	// Login, if set, returns the Authorization header for a server that asks for one, or "" if there is no credential.
	Login func(context.Context) (string, error)
	// NoRedirects makes a redirect an error, for a client that may call only URL.
	NoRedirects bool
	// Transport, if set, replaces TLS. It lets a client that sends many requests keep its connections.
	Transport http.RoundTripper
}

// Call sends a request with a JSON body, or none if body is nil, and decodes the response into result, unless that is nil.
// It returns the headers of the response. A status of 400 or more is an [Error].
func (c Client) Call(ctx context.Context, method, path string, body, result any) (http.Header, error) {
	if c.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	resp, err := c.send(ctx, method, path, body)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("read the response of %s: %w", c.redacted(), err)
	}
	if result != nil {
		if err := json.Unmarshal(text, result); err != nil {
			return nil, fmt.Errorf("%s is not a %s: %w", c.redacted(), c.Name, err)
		}
	}
	return resp.Header, nil
}

// Stream is Call for a response of any length and duration. The caller closes it.
func (c Client) Stream(ctx context.Context, method, path string, body any) (io.ReadCloser, error) {
	resp, err := c.send(ctx, method, path, body)
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

func (c Client) send(ctx context.Context, method, path string, body any) (*http.Response, error) {
	req, err := c.request(ctx, method, path, body)
	if err != nil {
		return nil, err
	}
	resp, err := c.Exchange(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode < http.StatusBadRequest {
		return resp, nil
	}
	defer func() { _ = resp.Body.Close() }()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorBody)) // without a body the status is reported
	var reason struct {
		Message string `json:"message"`
	}
	if json.Unmarshal(text, &reason) != nil || reason.Message == "" {
		reason.Message = fmt.Sprintf("%s returned %d %s", c.redacted(), resp.StatusCode, http.StatusText(resp.StatusCode))
	}
	switch {
	case resp.StatusCode == http.StatusUnauthorized && c.Login != nil:
		reason.Message += "; the credential is taken from the sasl.* properties in the file of --command-config"
	case bytes.HasPrefix(text, []byte("Client sent an HTTP request to an HTTPS server")): // from package http
		reason.Message = fmt.Sprintf("the %s at %s uses TLS; specify its https:// address with --url", c.Name, c.redacted())
	}
	return nil, &Error{Status: resp.StatusCode, Text: reason.Message, Body: text}
}

func (c Client) request(ctx context.Context, method, path string, body any) (*http.Request, error) {
	base := strings.TrimSuffix(c.URL, "/")
	if c.Handler != nil {
		base = "http://localhost"
	}
	if u, err := url.Parse(base); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, fmt.Errorf("--url %s: %w", c.redacted(), ErrURL)
	}
	var text []byte
	if body != nil {
		var err error
		if text, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, base+path, bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, errors.Unwrap(err))
	}
	req.Header.Set("Content-Type", "application/json")
	return req, nil
}

// redacted returns the URL without its password.
func (c Client) redacted() string {
	if u, err := url.Parse(c.URL); err == nil && u.User != nil {
		return u.Redacted()
	}
	return c.URL
}

// Segment escapes a name for use as one segment of a path.
func Segment(name string) string {
	if name == "." || name == ".." { // servers would resolve these
		return strings.ReplaceAll(name, ".", "%2E")
	}
	return url.PathEscape(name)
}

// inProcess is a transport that calls a handler.
type inProcess struct{ handler http.Handler }

// RoundTrip implements http.RoundTripper.
func (p inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	from, to := io.Pipe()
	w := &pipeWriter{header: http.Header{}, to: to, status: make(chan int, 1)}
	go func() {
		defer func() {
			if failure := recover(); failure != nil { // as a server does: the request fails, not the process
				w.WriteHeader(http.StatusInternalServerError)
				_ = to.CloseWithError(fmt.Errorf("the handler failed: %v", failure)) // never fails
			}
		}()
		p.handler.ServeHTTP(w, r.Clone(r.Context()))
		w.WriteHeader(http.StatusOK)
		_ = to.Close() // never fails
	}()
	status := <-w.status
	return &http.Response{StatusCode: status, Header: w.sent, Body: from, Request: r, ProtoMajor: 1, ProtoMinor: 1}, nil
}

// pipeWriter is a response that the client reads while the handler writes it.
type pipeWriter struct {
	header http.Header
	sent   http.Header // the header when the response started
	to     *io.PipeWriter
	status chan int
}

// Header implements http.ResponseWriter.
func (p *pipeWriter) Header() http.Header { return p.header }

// WriteHeader implements http.ResponseWriter.
func (p *pipeWriter) WriteHeader(status int) {
	if p.sent == nil {
		p.sent = p.header.Clone()
		p.status <- status
	}
}

// Write implements http.ResponseWriter.
func (p *pipeWriter) Write(b []byte) (int, error) {
	p.WriteHeader(http.StatusOK)
	return p.to.Write(b)
}
