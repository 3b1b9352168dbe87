// Package schemaclient is the client of a Confluent-compatible schema registry, for the serdes, the converters and the
// commands. A [Writer] finds the id that a record starts with, and a [Reader] finds the schema of a record. Both ask the
// registry once for each schema.
package schemaclient

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/redelivery/unavailable"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/security/oauthtoken"
	"github.com/weirstream/weir/internal/security/secure"
)

const (
	// Timeout bounds all the requests for one record. A stream task blocks meanwhile, inside a transaction of 10 seconds.
	Timeout = 5 * time.Second
	// maxResponse leaves room for the largest schema with every character escaped.
	maxResponse = 8 * schemaformat.MaxSize
	contentType = "application/vnd.schemaregistry.v1+json"
)

// Config configures a [Client]. Package schema documents the fields.
type Config struct {
	URLs       []string
	Properties map[string]string
	Logger     *slog.Logger
	HTTPClient *http.Client
}

// Client calls a schema registry and caches its schemas. It is safe for concurrent use, and holds no connection between
// requests, so it need not be closed.
type Client struct {
	servers []server
	login   Login              // nil for none; it overrides the credentials of a URL
	tokens  *oauthtoken.Source // those of login, if it is OAUTHBEARER
	tls     secure.Settings
	http    *http.Client // nil unless the user gave one
	logger  *slog.Logger
	clock   env.Clock

	preferred atomic.Int64 // the index of the server to try first
	down      atomic.Bool

	schemas  Cache[scopedID, *Schema]
	versions Cache[subjectVersion, *stored]
}

// server is one address of the registry.
type server struct {
	url    string      // without credentials or a trailing slash
	header http.Header // includes the credentials of the URL
}

// New checks a configuration and returns a client. It does no I/O.
func New(cfg Config) (*Client, error) {
	servers, err := parseServers(cfg.URLs, cfg.Properties)
	if err != nil {
		return nil, err
	}
	c := &Client{servers: servers, tls: tlsSettings(cfg.Properties), http: cfg.HTTPClient, logger: cfg.Logger, clock: env.RealClock()}
	if c.http != nil && len(c.tls.Values) > 0 {
		return nil, errors.New("the properties " + sslPrefix + "* do not apply to HTTPClient; configure TLS in its transport")
	}
	if c.login, err = c.parseLogin(cfg.Properties); err != nil {
		return nil, err
	}
	if c.logger == nil {
		c.logger = slog.New(slog.DiscardHandler)
	}
	return c, nil
}

// Error is the registry's refusal of a request. Repeating the request does not help.
type Error struct {
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

// Error returns the registry's message and code.
func (e *Error) Error() string { return fmt.Sprintf("%s (error %d)", e.Message, e.Code) }

// IncompatibleError means that a subject's compatibility level does not allow a new schema.
type IncompatibleError struct {
	Subject string
	Err     error
}

// Error implements error.
func (e *IncompatibleError) Error() string {
	return fmt.Sprintf("register a schema under subject %s: %v; make the schema compatible, or change the subject's compatibility level",
		e.Subject, e.Err)
}

// Unwrap returns the registry's [Error].
func (e *IncompatibleError) Unwrap() error { return e.Err }

// The error codes that the client acts on.
const (
	codeNoSubject    = 40401
	codeNoVersion    = 40402
	codeNoSchema     = 40403
	codeIncompatible = 40901
	codeReadOnly     = 42205
)

// IsNoSubject reports whether an error means that a subject does not exist.
func IsNoSubject(err error) bool { return hasCode(err, codeNoSubject) }

// IsNoSchema reports whether an error means that a subject does not have a schema.
func IsNoSchema(err error) bool { return hasCode(err, codeNoSchema) }

func hasCode(err error, codes ...int) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && slices.Contains(codes, e.Code)
}

// call sends a request to each server in turn until one answers. Its error is an [*Error] or wraps unavailable.Err.
func (c *Client) call(ctx context.Context, method, path string, body, result any) error {
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body) // the bodies hold only strings and numbers
	}
	var failure error
	first := int(c.preferred.Load())
	for i := range c.servers {
		n := (first + i) % len(c.servers)
		attempt, cancel := context.WithTimeout(ctx, c.share(ctx, len(c.servers)-i))
		err := c.send(attempt, c.servers[n], method, path, text, result)
		if errors.Is(err, errTokenRefused) { // it may have been revoked, and send has dropped it
			err = c.send(attempt, c.servers[n], method, path, text, result)
		}
		cancel()
		if _, refused := errors.AsType[*Error](err); err == nil || refused {
			c.preferred.Store(int64(n))
			if c.down.Swap(false) {
				c.logger.LogAttrs(ctx, slog.LevelInfo, "the schema registry is available again", slog.String("url", c.servers[n].url))
			}
			return err
		}
		failure = fmt.Errorf("schema registry at %s: %w: %w", c.servers[n].url, unavailable.Err, err)
		if ctx.Err() != nil {
			break
		}
	}
	if !errors.Is(ctx.Err(), context.Canceled) && !c.down.Swap(true) {
		c.logger.LogAttrs(ctx, slog.LevelWarn, "the schema registry is unavailable", slog.Any("error", failure))
	}
	return failure
}

// share divides the remaining time among the servers that are left, so that one that hangs does not use it all.
func (c *Client) share(ctx context.Context, servers int) time.Duration {
	left := Timeout
	if deadline, ok := ctx.Deadline(); ok {
		left = min(left, deadline.Sub(c.clock.Now()))
	}
	return left / time.Duration(servers)
}

var errTokenRefused = errors.New("status 401: the token is refused; check " + keyIssuer + ", " + keyClientID + " and " + keyScope)

// do sends a request with the login.
func (c *Client) do(req *http.Request) (*http.Response, error) {
	if c.login != nil {
		authorization, err := c.login(req.Context())
		if err != nil {
			return nil, err
		}
		req.Header.Set("Authorization", authorization)
	}
	client, err := c.httpClient(req.URL.Scheme)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, explainTransport(err)
	}
	if resp.StatusCode == http.StatusUnauthorized && c.tokens != nil {
		_ = resp.Body.Close()
		c.tokens.Forget(strings.TrimPrefix(req.Header.Get("Authorization"), "Bearer "))
		return nil, errTokenRefused
	}
	return resp, nil
}

func (c *Client) send(ctx context.Context, s server, method, path string, body []byte, result any) error {
	req, err := http.NewRequestWithContext(ctx, method, s.url+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header = s.header.Clone()
	resp, err := c.do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse+1))
	_, optional := result.(*associations)
	switch {
	case err != nil:
		return fmt.Errorf("read the response: %w", err)
	case resp.StatusCode == http.StatusNotFound && optional: // older registries lack the route
		return nil
	case resp.StatusCode != http.StatusOK:
		return statusError(resp.StatusCode, text)
	case len(text) > maxResponse:
		return &Error{Code: http.StatusRequestEntityTooLarge, Message: errTooLarge.Error()}
	}
	if json.Unmarshal(text, result) != nil || !isComplete(result) {
		return errors.New("the response is not that of a schema registry; check the URL")
	}
	return nil
}

// httpClient reads the key stores for each request. Requests are rare, and renewed certificates then need no restart.
func (c *Client) httpClient(scheme string) (*http.Client, error) {
	if c.http != nil {
		return c.http, nil
	}
	var config *tls.Config
	if scheme == "https" {
		var err error
		if config, err = c.tls.ClientTLS(); err != nil {
			return nil, fmt.Errorf("%s*: %w", sslPrefix, err)
		}
	}
	return &http.Client{
		Transport:     secure.Transport(env.RealNetwork(), config),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

func explainTransport(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	if strings.Contains(err.Error(), "; ") { // the transport has added its own advice
		return err
	}
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
		return fmt.Errorf("%w; set %struststore.location to the certificate of its CA", err, sslPrefix)
	}
	return fmt.Errorf("%w; check the URL and that the registry is running", err)
}

// statusError returns an [*Error] only for a verdict on a schema or a subject. Anything else, such as the 404 of a proxy
// or of a wrong path, says nothing about the record.
func statusError(status int, body []byte) error {
	var e Error
	if json.Unmarshal(body, &e) != nil || e.Message == "" {
		e.Message = http.StatusText(status)
	}
	switch {
	case status == http.StatusUnauthorized:
		return fmt.Errorf("status 401: %s; set %s or %s", e.Message, keyUserInfo, keyToken)
	case status == http.StatusForbidden:
		return fmt.Errorf("status 403: %s; grant the user access to the subject", e.Message)
	case e.Code == codeReadOnly:
		return fmt.Errorf("%s; set the mode of the registry to READWRITE", e.Message)
	case status == http.StatusNotFound && e.Code/100 == status, status == http.StatusUnprocessableEntity && e.Code != 0:
		return &e
	case status == http.StatusConflict && e.Code != 0:
		return &Error{Code: codeIncompatible, Message: e.Message} // older servers have the code 409
	case status == http.StatusRequestEntityTooLarge:
		return &Error{Code: status, Message: e.Message}
	case status < http.StatusInternalServerError && status != http.StatusTooManyRequests:
		return fmt.Errorf("status %d: %s; check the URL", status, e.Message)
	}
	return fmt.Errorf("status %d: %s", status, e.Message)
}

// Background is the context of serdes and converters, whose interfaces have none. [Timeout] bounds their calls.
func Background() context.Context {
	return context.Background() //nolint:forbidigo // see above
}
