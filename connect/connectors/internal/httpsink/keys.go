// Package httpsink is the sink that sends records to an HTTP API. It has the keys of Confluent's HTTP sink connector.
package httpsink

import (
	"context"
	"slices"

	"github.com/weirstream/weir/connect/internal/httpclient"
	"github.com/weirstream/weir/connect/plugin"
)

// Sink returns the connector.
func Sink() plugin.Connector {
	return plugin.Connector{
		Class:   "io.confluent.connect.http.HttpSinkConnector",
		Aliases: []string{"weir.HttpSink", "http"},
		Doc:     "Sends records to an HTTP API, at least once and with an idempotency key for each.",
		Keys: slices.Concat(
			httpclient.Grouped("Requests", requestKeys()...), httpclient.Grouped("Body", bodyKeys()...),
			httpclient.Grouped("Failures", failureKeys()...), httpclient.Grouped("Login", loginKeys()...),
			httpclient.TLSKeys("https."), httpclient.ProxyKeys("http.proxy.", "user"),
			httpclient.Grouped("Other products", unsupportedKeys()...),
		),
		Check: check, Sink: open,
		Tasks: func(_ context.Context, c plugin.Config, maxTasks int) ([]map[string]string, error) {
			return slices.Repeat([]map[string]string{c.All()}, maxTasks), nil
		},
	}
}

// check sends no request, because any request could have an effect.
func check(ctx context.Context, c plugin.Config) []plugin.Problem {
	if _, err := open(ctx, plugin.Task{Config: c}); err != nil {
		return []plugin.Problem{{Text: err.Error()}}
	}
	return nil
}

func requestKeys() []plugin.Key {
	return []plugin.Key{
		{
			Name: "http.api.url", Required: true, Importance: plugin.High,
			Doc: "URL of the API; its path and query may contain ${topic}, ${key} and fields of the value, such as ${customer.id}.",
		},
		httpclient.EnumKey("request.method", "Method of the requests: post, put or patch.", "post", "put", "patch"),
		{Name: "headers", Doc: "Headers of each request, each as name:value."},
		{Name: "sensitive.headers", Type: plugin.Secret, Doc: "Like headers, but masked wherever the configuration is shown."},
		{Name: "header.separator", Default: "|", Doc: "Separator of the items in headers and sensitive.headers."},
		{Name: "headers.forward", Type: plugin.Items, Doc: "Names of the record headers to send as HTTP headers."},
		{Name: "idempotency.key.header", Default: "Idempotency-Key", Doc: "Header for the idempotency key of a request; empty for none."},
		{Name: "idempotency.key.field", Doc: "Field to add to each JSON object, with the record's idempotency key."},
		{Name: "idempotency.key.scope", Doc: "Text from which idempotency keys are derived; by default the connector's name."},
		httpclient.EnumKey("behavior.on.null.values", "What to do with a tombstone: ignore, log, delete (send DELETE) or fail.", "ignore", "log", "delete", "fail"),
		{Name: "ssl.enabled", Type: plugin.Flag, Default: "false", Doc: "Whether to reject a URL without https; one with https uses TLS in any case."},
		{Name: "https.host.verifier.enabled", Type: plugin.Flag, Default: "true", Doc: "Whether to check the host name in the server's certificate."},
	}
}

func bodyKeys() []plugin.Key {
	return []plugin.Key{
		httpclient.EnumKey("request.body.format", "string sends text and bytes as they are, and other values as JSON; json sends all as JSON.", "string", "json"),
		{
			Name: "replace.null.with.default", Type: plugin.Flag, Default: "false", Importance: plugin.Low,
			Doc: "Whether converters and transforms replace a null with the field's default, unless their own key of this name is set.",
		},
		{Name: "batch.max.size", Type: plugin.Whole, Default: "1", Min: new(int64(1)), Importance: plugin.High, Doc: "Maximum number of records in a request."},
		{Name: "batch.max.bytes", Type: plugin.Whole, Default: "1048576", Min: new(int64(1)), Doc: "Maximum size of a body that has several records."},
		{Name: "batch.json.as.array", Type: plugin.Flag, Default: "true", Doc: "Whether the format json puts the records in an array, even a single one."},
		{Name: "batch.prefix", Doc: "Text at the start of each body."},
		{Name: "batch.suffix", Doc: "Text at the end of each body."},
		{Name: "batch.separator", Default: ",", Doc: "Text between records that are not in a JSON array."},
		{Name: "batch.key.pattern", Doc: "Text with the placeholders of http.api.url; only records for which it is equal share a request."},
	}
}

func failureKeys() []plugin.Key {
	return []plugin.Key{
		httpclient.EnumKey("behavior.on.error", "With log or ignore, a failed record is logged and skipped even if errors.tolerance is none.", "fail", "log", "ignore"),
		{Name: "max.retries", Type: plugin.Whole, Default: "10", Min: new(int64(0)), Doc: "Retries of a request before the task fails and restarts."},
		{Name: "retry.backoff.ms", Type: plugin.Whole, Default: "3000", Min: new(int64(0)), Doc: "Wait before the first retry, unless Retry-After asks for more."},
		httpclient.EnumKey("retry.backoff.policy", "exponential_with_jitter doubles the wait up to 30 seconds; constant_value keeps it.", "exponential_with_jitter", "constant_value"),
		{Name: "http.connect.timeout.ms", Type: plugin.Whole, Default: "30000", Min: new(int64(1)), Doc: "Time limit for connecting."},
		{Name: "http.request.timeout.ms", Type: plugin.Whole, Default: "30000", Min: new(int64(1)), Doc: "Time limit for one attempt of a request."},
	}
}

func loginKeys() []plugin.Key {
	return []plugin.Key{
		httpclient.EnumKey("auth.type", "Kind of login: none, basic, bearer or oauth2 (client credentials).", "none", "basic", "bearer", "oauth2"),
		{Name: "connection.user", Doc: "User name for basic."},
		{Name: "connection.password", Type: plugin.Secret, Doc: "Password for basic."},
		{Name: "bearer.token", Type: plugin.Secret, Doc: "Token for bearer."},
		{Name: "oauth2.token.url", Refuse: httpclient.ValidateURL, Doc: "URL of the token endpoint."},
		{Name: "oauth2.client.id", Doc: "Client id for the token endpoint."},
		{Name: "oauth2.client.secret", Type: plugin.Secret, Doc: "Client secret for the token endpoint."},
		{Name: "oauth2.client.scope", Default: "any", Doc: "Scope to request; empty for none."},
		httpclient.EnumKey("oauth2.client.auth.mode", "Where the client id and secret go: header, or url for the form in the body.", "header", "url"),
		{Name: "oauth2.token.property", Default: "access_token", Doc: "Field of the endpoint's response that has the token."},
		{Name: "oauth2.client.headers", Type: plugin.Secret, Doc: "Headers for the token endpoint, each as name:value."},
		{Name: "oauth2.client.header.separator", Default: "|", Doc: "Separator of the items in oauth2.client.headers."},
	}
}

func unsupportedKeys() []plugin.Key {
	const reporter = "responses are not written to topics; errors.deadletterqueue.topic.name keeps failed records with the response"
	return []plugin.Key{
		{Name: "regex.patterns", Refused: "change records with transforms such as MaskField, ReplaceField and HoistField"},
		{Name: "regex.replacements", Ignored: "it applies only with regex.patterns"},
		{Name: "regex.separator", Ignored: "it applies only with regex.patterns"},
		{Name: "oauth2.jwt.enabled", Default: "false", Refused: "log in with oauth2.client.secret or a client certificate"},
		{Name: "oauth2.jwt.*", Ignored: "it applies only with oauth2.jwt.enabled"},
		{
			Name: "retry.on.status.codes", Default: "400-",
			Ignored: "408, 425, 429 and 5xx are retried; 400, 409, 413 and 422 fail the record; other statuses fail the task",
		},
		{Name: "report.errors.as", Default: "error_string", Ignored: reporter},
		{Name: "reporter.*", Ignored: reporter},
		{Name: "confluent.license", Type: plugin.Secret, Ignored: "no license is needed"},
		{Name: "confluent.topic*", Ignored: "no license is needed"},
	}
}
