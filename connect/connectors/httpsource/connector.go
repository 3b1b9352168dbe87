// Package httpsource is the source that takes JSON events over HTTP: from services, webhooks and browsers.
//
// A handler checks a request and queues it. The worker reads all queued requests as one batch, and the handlers respond when that is
// committed. The idempotency keys of a batch go to a journal in the same transaction, so they are committed with its records or not at all.
package httpsource

import (
	"context"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/internal/httpclient"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/ops"
)

// The codes of the conditions.
const (
	keysFull     = "idempotency_keys_full"
	fieldMissing = "field_missing"
)

// Source returns the connector.
func Source(e env.Env) plugin.Connector {
	return plugin.Connector{
		Class:   "weir.HttpSource",
		Aliases: []string{"http-source"},
		Doc:     "Takes JSON events over HTTP, responds when they are committed, and stores a retry once.",
		Keys: slices.Concat(
			httpclient.Grouped("Records", recordKeys()...), httpclient.Grouped("Listener", listenerKeys()...),
			httpclient.Grouped("Login", loginKeys()...), httpclient.Grouped("Retries", retryKeys()...), httpclient.Grouped("TLS", tlsKeys()...),
		),
		Conditions: []plugin.ConditionType{{
			Code: keysFull, Severity: plugin.Advice, Repair: plugin.Configure,
			Doc:    "Requests with a new idempotency key get 429, because no more keys can be remembered.",
			Remedy: "Raise idempotency.max.keys, or lower idempotency.window.ms.",
		}, {
			Code: fieldMissing, Severity: plugin.Advice, Repair: plugin.Configure,
			Doc:    "No event has had the field that key.field or time.field names.",
			Remedy: "Correct the field's name, or remove the key.",
		}},
		Converters: defaultConverters,
		Address: func(c plugin.Config) string {
			addr, _ := ops.SplitScheme(strings.TrimSpace(c.String("http.listen")))
			return addr
		},
		Check: func(_ context.Context, c plugin.Config) []plugin.Problem {
			_, problems := newSettings(c)
			return problems
		},
		Source: func(_ context.Context, t plugin.Task) (plugin.Source, error) { return open(e, t) },
	}
}

func recordKeys() []plugin.Key {
	return []plugin.Key{
		{Name: "topic", Required: true, Importance: plugin.High, Doc: "Topic for the events."},
		{Name: "key.field", Doc: "Field of an event that becomes the record's key, such as user.id."},
		{Name: "time.field", Doc: "Field of an event that becomes the record's timestamp: RFC 3339, or a Unix time in s, ms, µs or ns."},
		{Name: "http.headers", Type: plugin.Items, Doc: "Request headers to copy to each record, as http.header.NAME in lowercase."},
	}
}

func listenerKeys() []plugin.Key {
	return []plugin.Key{
		{Name: "http.listen", Default: "127.0.0.1:8088", Importance: plugin.High, Doc: "Address to listen on: host:port, or https://host:port for TLS."},
		{Name: "http.path", Default: "/", Doc: "Path to which events are posted."},
		{Name: "http.cors.origins", Type: plugin.Items, Doc: "Origins of the web pages that may send events, such as https://example.com, or * for all."},
		{Name: "http.trusted.proxies", Type: plugin.Items, Doc: "Addresses or CIDR ranges of the proxies whose X-Forwarded-For is believed."},
		{
			Name: "http.max.body.bytes", Type: plugin.Whole, Min: new(int64(1)),
			Doc: "Maximum size of a body, once it is inflated: by default 1 MiB, or 25 MiB for github.",
		},
		{
			Name: "http.max.pending.bytes", Type: plugin.Long, Default: "67108864", Min: new(int64(1 << 20)),
			Doc: "Memory for the requests that are being received or wait for a commit; further ones get 429.",
		},
	}
}

func loginKeys() []plugin.Key {
	return []plugin.Key{
		{
			Name: "http.auth", Required: true, Importance: plugin.High, OneOf: []string{bearer, standardWebhooks, github, stripe, noLogin},
			Doc: "How senders log in: with a bearer token, or the signature of standard-webhooks, github or stripe. none opens the endpoint to all.",
		},
		{Name: "http.auth.secret", Type: plugin.Secret, Importance: plugin.High, Doc: "The token, or the signing secret."},
		{Name: "http.auth.previous.secret", Type: plugin.Secret, Doc: "A second secret that is accepted while senders change to the first."},
	}
}

func retryKeys() []plugin.Key {
	return []plugin.Key{
		{Name: "idempotency.key.header", Default: "Idempotency-Key", Doc: "Header with the idempotency key; signed webhooks use their delivery id instead."},
		{
			Name: "idempotency.window.ms", Type: plugin.Long, Min: new(int64(0)), Max: new(maxWindow.Milliseconds()),
			Doc: "How long a key is remembered: by default an hour, four days for signed webhooks, and 31 for stripe. 0 stores every retry again.",
		},
		{
			Name: "idempotency.max.keys", Type: plugin.Whole, Default: "10000000", Min: new(int64(1000)),
			Doc: "Maximum number of remembered keys, of up to 25 bytes each; a request with a further one gets 429.",
		},
	}
}

func tlsKeys() []plugin.Key {
	return []plugin.Key{
		{Name: "ssl.keystore.location", Doc: "PEM, PKCS12 or JKS file with the certificate and key for an https address."},
		{Name: "ssl.keystore.password", Type: plugin.Secret, Doc: "Password of the key store."},
		{Name: "ssl.keystore.certificate.chain", Doc: "The certificates, as PEM text."},
		{Name: "ssl.keystore.key", Type: plugin.Secret, Doc: "The private key, as PEM text."},
		{Name: "ssl.key.password", Type: plugin.Secret, Doc: "Password of the private key."},
	}
}
