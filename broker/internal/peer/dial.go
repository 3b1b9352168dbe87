package peer

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/internal/env"
)

// ErrRefused means that a broker is running, but the two sides do not accept each other's protocol, certificate or login.
// The error's text names the cause and the remedy. [IsGone] reports false for it.
var ErrRefused = errors.New("connection between brokers refused")

func refusedf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...)) // the cause is not wrapped: it may look like IsGone
}

// Security describes how to connect to a listener. The zero value is plaintext without a login.
type Security struct {
	// TLS returns the configuration for a new connection to host. If it is nil, connections are not encrypted.
	TLS func(host string) *tls.Config
	// Login is the SASL login, if the listener needs one.
	Login *Login
	// Previous is tried if a broker refuses the above. It is set while a cluster is being secured.
	Previous *Security
}

// Options configures a Client. With the zero value it connects in plaintext.
type Options struct {
	// Security has the settings for each listener that an address can name; see [Via]. The entry "" applies to a plain
	// host:port.
	Security map[string]Security
	// Logger receives refusals; nil discards them.
	Logger *slog.Logger
}

// Via returns an address that a Client dials with the settings of the named listener.
func Via(listener, addr string) string { return listener + "://" + addr }

const (
	// setupTimeout limits a new connection, with its TLS handshake and login. The other side has the same limit.
	setupTimeout = 15 * time.Second
	// reachTimeout is how long Dial waits for the TCP handshake. After lost packets, a new attempt is faster than TCP's retries.
	reachTimeout = 2 * time.Second
	// refusalBackoff is how long an address is not dialed again after a refusal. Callers retry within milliseconds, and
	// a handshake and a login are expensive for both sides.
	refusalBackoff = 250 * time.Millisecond
	// refusalLogInterval is the minimum time between two log lines about one address.
	refusalLogInterval = 30 * time.Second
)

// dialer opens connections, and remembers which addresses have refused them.
type dialer struct {
	env env.Env
	o   Options

	mu       sync.Mutex
	refusals map[string]refusal // by address
}

type refusal struct {
	err        error
	at, logged time.Time
	warned     time.Time // when a fallback was last logged
}

// Dial opens a connection for the caller's exclusive use. It is encrypted and logged in as the options say. It has
// its own time limits.
func (c *Client) Dial(ctx context.Context, addr string) (*Conn, error) {
	conn, err := c.dialer.dial(ctx, addr, reachTimeout)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	return conn, nil
}

// dial opens a connection within setupTimeout. Its TCP handshake may take as long as reach.
func (d *dialer) dial(ctx context.Context, addr string, reach time.Duration) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	if err := d.recentRefusal(addr); err != nil {
		return nil, err
	}
	listener, hostPort, named := strings.Cut(addr, "://")
	if !named {
		listener, hostPort = "", addr
	}
	s, known := d.o.Security[listener]
	if named && !known {
		return nil, fmt.Errorf("no settings for listener %s", listener)
	}
	conn, err := d.connect(ctx, hostPort, s, reach)
	if _, ok := errors.AsType[hangUpError](err); ok {
		conn, err = d.connect(ctx, hostPort, s, reach)
	}
	if errors.Is(err, ErrRefused) && s.Previous != nil {
		if fallback, failed := d.connect(ctx, hostPort, *s.Previous, reach); !errors.Is(failed, ErrRefused) {
			if failed == nil {
				d.noteFallback(addr, err)
			}
			conn, err = fallback, failed
		}
	}
	d.noteRefusal(addr, err)
	return conn, err
}

// connect opens a connection with the given settings.
func (d *dialer) connect(ctx context.Context, addr string, s Security, reach time.Duration) (*Conn, error) {
	reachCtx, cancel := context.WithTimeout(ctx, reach)
	conn, err := d.open(reachCtx, addr)
	cancel()
	if err != nil || s.TLS == nil && s.Login == nil {
		return conn, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	remedy, err := conn.secure(ctx, addr, s)
	if stop() && err == nil {
		return conn, nil
	}
	_ = conn.Close()
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, ErrRefused):
		return nil, err
	case IsGone(err): // a dying process and a listener with another protocol both hang up
		usesTLS, err := d.probe(ctx, addr)
		if err != nil {
			return nil, err
		}
		if usesTLS && remedy == notTLS {
			remedy = checkLimits
		}
		err = refusedf("the broker closed the connection; %s", remedy)
		if usesTLS == (s.TLS != nil) {
			err = hangUpError{err}
		}
		return nil, err
	}
	return nil, refusedf("%v; %s", err, remedy)
}

// hangUpError is a refusal without an evident cause, which is worth a second attempt. On a slow link, a broker can restart
// between closing a connection and responding to the probe.
type hangUpError struct{ error }

func (e hangUpError) Unwrap() error { return e.error }

func (d *dialer) open(ctx context.Context, addr string) (*Conn, error) {
	nc, err := d.env.Net.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn := &Conn{nc: nc, socket: nc, clock: d.env.Clock}
	conn.in = bufio.NewReaderSize(timeoutReader{conn}, 64<<10)
	return conn, nil
}

// probe returns no error if a broker is running at addr. Every listener for brokers responds to a plaintext request, if only
// with a refusal. The request has no content.
func (d *dialer) probe(ctx context.Context, addr string) (usesTLS bool, err error) {
	conn, err := d.open(ctx, addr)
	if err != nil {
		return false, err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err = conn.hello(); err != nil && !errors.Is(err, ErrRefused) {
		return false, cmp.Or(ctx.Err(), err)
	}
	return errors.Is(err, errUsesTLS), nil
}

const (
	sameProtocol = "give the listener for brokers the same protocol on all brokers in listener.security.protocol.map, " +
		"or change it with weir.previous.security.protocol.map"
	notTLS      = "its listener does not seem to use TLS: " + sameProtocol
	checkLimits = "it may have been restarting, or at a limit such as max.connections, max.connections.per.ip or connection_creation_rate; " +
		"a controller listener has no such limits"
	addClusterKey  = "if it runs with --secure, add --cluster-key with a copy of its security/cluster.key; otherwise "
	sameClusterKey = "with --secure, the brokers have different cluster keys: start the new one with an empty data directory, " +
		"--join and --cluster-key with a copy of the cluster's key; otherwise "
	checkOwnCertificate = "check that its ssl.truststore has the CA of this broker's certificate, " +
		"and that the certificate is valid and allows client authentication"
	checkTheirCertificate = "check that ssl.truststore has the CA of that broker's certificate, and that the certificate is valid " +
		"and names the host; an empty ssl.endpoint.identification.algorithm turns off the check of the name"
)

// secure performs the TLS handshake and the login. With an error it returns what to do about it.
func (c *Conn) secure(ctx context.Context, addr string, s Security) (remedy string, err error) {
	remedy = sameProtocol
	if s.TLS != nil {
		host, _, _ := net.SplitHostPort(addr) // it has been dialed
		encrypted := tls.Client(c.socket, s.TLS(host))
		if err := encrypted.HandshakeContext(ctx); err != nil {
			return handshakeRemedy(err), fmt.Errorf("TLS handshake: %w", err)
		}
		c.nc, remedy = encrypted, checkOwnCertificate // with TLS 1.3 the verdict on it arrives with the first response
	}
	if s.Login != nil {
		if err := c.login(ctx, s.Login); err != nil {
			return remedy, err
		}
	}
	return remedy, c.hello()
}

func handshakeRemedy(err error) string {
	if _, plaintext := errors.AsType[tls.RecordHeaderError](err); plaintext || IsGone(err) {
		return notTLS
	}
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" {
		return checkOwnCertificate + "; its log has the cause"
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return sameClusterKey + checkTheirCertificate
	}
	return checkTheirCertificate
}

// hello checks that the broker accepts private requests on this connection.
func (c *Conn) hello() error {
	if err := c.send(KeyIdentify, func(dst []byte) []byte { return append(dst, "{}"...) }); err != nil {
		return err
	}
	response, err := c.Receive()
	if err != nil {
		return err
	}
	return readResponse(response, new(struct{}))
}

// responseError returns the error of a private request that failed with the given code.
func responseError(code int16, detail []byte) error {
	switch code {
	case kerr.ClusterAuthorizationFailed.Code:
		return refusedf("this broker's principal lacks ClusterAction there; let all brokers log in as the same user or with the " +
			"same certificate subject, or list the principals of all brokers in super.users on every broker")
	case kerr.IllegalSaslState.Code:
		return refusedf("that broker's listener needs a SASL login, and this broker's does not; %s", sameProtocol)
	}
	return (&Refusal{Code: code, Detail: string(detail)}).Err()
}

func (d *dialer) recentRefusal(addr string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if r, ok := d.refusals[addr]; ok && d.env.Clock.Now().Sub(r.at).Abs() < refusalBackoff {
		return r.err
	}
	return nil
}

// noteRefusal records and logs err if it is a refusal. Most callers only retry, so this is the one place that reports it.
func (d *dialer) noteRefusal(addr string, err error) {
	if !errors.Is(err, ErrRefused) {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	r := d.refusals[addr]
	r.err, r.at = err, d.env.Clock.Now()
	if r.at.Sub(r.logged) >= refusalLogInterval && d.o.Logger != nil {
		r.logged = r.at
		d.o.Logger.Error("cannot connect to a running broker", slog.String("address", addr), slog.Any("error", err))
	}
	d.refusals[addr] = r
}

// noteFallback logs why the previous protocol was needed. A wrong password would otherwise show only once the fallback is gone.
func (d *dialer) noteFallback(addr string, cause error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r, now := d.refusals[addr], d.env.Clock.Now()
	if now.Sub(r.warned) >= refusalLogInterval && d.o.Logger != nil {
		r.warned = now
		d.refusals[addr] = r
		d.o.Logger.Warn("connected to a broker with the previous protocol; that is expected only until it has restarted",
			slog.String("address", addr), slog.Any("cause", cause))
	}
}
