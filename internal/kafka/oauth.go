package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/oauthtoken"
	"github.com/weirstream/weir/internal/security/secure"
)

// tokenSource returns a source of the tokens that sasl.oauthbearer.token.endpoint.url issues for a client ID and secret.
// login holds the options of sasl.jaas.config; equivalent properties take precedence over them.
func (p props) tokenSource(login map[string]string) (*tokenSource, error) {
	const prefix = "sasl.oauthbearer."
	first := func(property, option string) string {
		return cmp.Or(p.get(prefix+property), p.get(option), login[option], login[prefix+property])
	}
	t := &tokenSource{extensions: map[string]string{}, Source: &oauthtoken.Source{
		Endpoint: p.get(prefix + "token.endpoint.url"), Scope: first("scope", "scope"),
		ID: first("client.credentials.client.id", "clientId"), Secret: first("client.credentials.client.secret", "clientSecret"),
	}}
	if t.Endpoint == "" || t.ID == "" {
		return nil, errors.New("sasl.mechanism=OAUTHBEARER needs sasl.oauthbearer.token.endpoint.url and " +
			`sasl.jaas.config=... required clientId="..." clientSecret="...";`)
	}
	if strings.EqualFold(p.get(prefix+"header.urlencode"), "true") {
		t.ID, t.Secret = url.QueryEscape(t.ID), url.QueryEscape(t.Secret)
	}
	for name, value := range login {
		if extension, ok := strings.CutPrefix(name, "extension_"); ok {
			t.extensions[extension] = value
		}
	}
	config, err := secure.Settings{Values: login, ReadFile: p.read}.ClientTLS() // as in Java, the endpoint does not use the brokers' stores
	if err != nil {
		return nil, fmt.Errorf("sasl.jaas.config: %w", err)
	}
	t.client = &http.Client{
		Timeout:   p.loginTimeout("sasl.login.connect.timeout.ms") + p.loginTimeout("sasl.login.read.timeout.ms"),
		Transport: secure.Transport(env.RealNetwork(), config),
	}
	return t, nil
}

func (p props) loginTimeout(name string) time.Duration {
	if ms, err := strconv.ParseInt(p.get(name), 10, 32); err == nil && ms > 0 {
		return time.Duration(ms) * time.Millisecond
	}
	return 10 * time.Second
}

// tokenSource provides the logins of OAUTHBEARER.
type tokenSource struct {
	*oauthtoken.Source

	extensions map[string]string
	client     *http.Client
}

func (t *tokenSource) get(ctx context.Context) (oauth.Auth, error) {
	token, err := t.Token(ctx, t.client)
	if errors.Is(err, oauthtoken.ErrRefused) {
		err = fmt.Errorf("%w, and sasl.oauthbearer.header.urlencode", err)
	}
	if err != nil {
		return oauth.Auth{}, fmt.Errorf("token endpoint: %w", err)
	}
	return oauth.Auth{Token: token, Extensions: t.extensions}, nil
}
