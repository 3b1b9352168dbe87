// Package login authenticates the callers of an HTTP API by logging in to Kafka with their credentials, and takes their
// permissions from Kafka's ACLs. A service therefore has no users or rules of its own, and works with any Kafka cluster.
package login

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/ops"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
)

// The properties that configure the login. They are the same in all services.
const (
	Key           = "rest.login"            // true or false
	MechanismsKey = "rest.login.mechanisms" // the SASL mechanisms that passwords are tried with
)

// Options configures a Gate.
type Options struct {
	// Properties hold Key, MechanismsKey and the service's own client properties.
	Properties map[string]string
	ReadFile   func(name string) ([]byte, error)
	Clock      env.Clock
	Log        *slog.Logger
}

// Gate checks the login of each request. A nil Gate means that the login is off.
type Gate struct {
	log        *slog.Logger
	clock      env.Clock
	cluster    kafka.Cluster // without SASL
	mechanisms []string      // for passwords; if there are none, a password is taken as a token
	hashKey    []byte
	sessions   sessions
	failures   failures
	slots      chan struct{} // semaphore for connections to Kafka
	ask        func(context.Context, credential, question) (answer, error)
}

// maxConnections bounds the connections to Kafka that are open for callers at one time.
const maxConnections = 8

// New returns the gate that the properties ask for, or nil if they leave the login off.
func New(o Options) (*Gate, error) {
	get := func(name string) string { return strings.ToUpper(strings.TrimSpace(o.Properties[name])) }
	switch get(Key) {
	case "", "FALSE":
		return nil, nil //nolint:nilnil // a nil Gate is valid
	case "TRUE":
	default:
		return nil, fmt.Errorf("%s=%s: want true or false", Key, o.Properties[Key])
	}
	transport, ok := map[string]string{"SASL_SSL": "SSL", "SASL_PLAINTEXT": "PLAINTEXT"}[get("security.protocol")]
	if !ok {
		return nil, errors.New(Key + "=true needs security.protocol=SASL_SSL or SASL_PLAINTEXT: " +
			"passwords are checked by logging in to Kafka, and a listener without SASL would accept any")
	}
	// Without SASL in the protocol, the cluster's options cannot contain the service's own credential.
	properties := maps.Clone(o.Properties)
	properties["security.protocol"] = transport
	cluster, err := kafka.FromProperties(properties, o.ReadFile)
	if err != nil {
		return nil, err
	}
	cluster.ClientID = "weir-login"
	mechanisms := config.SplitList(get(MechanismsKey))
	if own := get("sasl.mechanism"); len(mechanisms) == 0 && own != bearer {
		mechanisms = []string{own}
	}
	if i := slices.IndexFunc(mechanisms, func(m string) bool { return m != plainText && m != scram256 && m != scram512 }); i >= 0 {
		return nil, fmt.Errorf("%s: %q cannot check passwords; want PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512", MechanismsKey, mechanisms[i])
	}
	return &Gate{
		log: o.Log, clock: o.Clock, mechanisms: mechanisms, hashKey: []byte(rand.Text()), slots: make(chan struct{}, maxConnections),
		cluster: cluster, ask: (&brokers{cluster: cluster}).ask,
	}, nil
}

// WarnIfExposed logs a warning if other machines can reach a listener that lacks the login or TLS. risk says what the API
// lets its callers do.
func (g *Gate) WarnIfExposed(log *slog.Logger, l *ops.Listener, risk string) {
	switch {
	case l.IsLoopback():
	case g == nil:
		log.Warn("the HTTP API is not on loopback and has no login; set "+Key+"=true",
			slog.String("url", l.URL()), slog.String("risk", "anyone who can reach it can "+risk))
	case !l.IsTLS():
		log.Warn("the HTTP API has a login but no TLS, so passwords cross the network unencrypted; listen on an https:// address",
			slog.String("url", l.URL()))
	}
}

// Protect requires a login for all requests except those for health and metrics, and writes the audit log. Handlers find
// the caller with [From].
func (g *Gate) Protect(api http.Handler) http.Handler {
	if g == nil {
		return api
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if ops.IsProbe(r) {
			api.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, &Caller{})))
			return
		}
		if isCrossSiteForm(r) {
			rest.Style{}.Fail(w, rest.Errorf(http.StatusForbidden, "a cross-origin POST with a password needs Content-Type: application/json"))
			return
		}
		caller, err := g.authenticate(r)
		if err != nil {
			rest.Style{}.Fail(w, err)
			return
		}
		response := &statusWriter{ResponseWriter: w, status: http.StatusOK}
		defer g.audit(r, caller, response)
		api.ServeHTTP(response, r.WithContext(context.WithValue(r.Context(), callerKey{}, caller)))
	})
}

// isCrossSiteForm reports whether another site may have made a browser send a request with the password that it remembers.
// The guard lets it pass if that origin is allowed, as all are with access.control.allow.origin=*. JSON needs a preflight,
// and ours never allows remembered credentials.
func isCrossSiteForm(r *http.Request) bool {
	_, _, hasPassword := r.BasicAuth()
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return hasPassword && r.Method == http.MethodPost && kind != "application/json" && new(http.CrossOriginProtection).Check(r) != nil
}

// audit logs each change and each refusal.
func (g *Gate) audit(r *http.Request, c *Caller, response *statusWriter) {
	attrs := []slog.Attr{
		slog.String("user", c.User()), slog.String("address", r.RemoteAddr), slog.String("method", r.Method),
		slog.String("path", r.URL.Path), slog.Int("status", response.status),
	}
	switch {
	case response.status == http.StatusForbidden:
		g.log.LogAttrs(r.Context(), slog.LevelWarn, "audit: HTTP request denied", append(attrs, slog.String("missing", c.missing))...)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		if len(c.changed) > 0 {
			attrs = append(attrs, slog.Any("topics", c.changed))
		}
		g.log.LogAttrs(r.Context(), slog.LevelInfo, "audit: HTTP request", attrs...)
	}
}

// statusWriter records the status of a response.
type statusWriter struct {
	http.ResponseWriter
	status int
}

// WriteHeader implements http.ResponseWriter.
func (w *statusWriter) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap lets an http.ResponseController reach the connection.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
