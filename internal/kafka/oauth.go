package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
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
	t.Basic = oauthtoken.Basic{Encoded: strings.EqualFold(p.get(prefix+"header.urlencode"), "true"), Fixed: true}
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

// ErrToken means that a login has failed because the endpoint gave no token, or the broker refused it. It is not fatal,
// because the next login asks for a new token.
var ErrToken = errors.New("OAUTHBEARER")

// tokenRetries is how often a login asks a failing token endpoint again. The waits add up to about 3 seconds.
const tokenRetries = 5

// tokenSource is the mechanism OAUTHBEARER.
type tokenSource struct {
	*oauthtoken.Source

	extensions map[string]string
	client     *http.Client
}

func (t *tokenSource) get(ctx context.Context) (oauth.Auth, error) {
	token, err := t.Token(ctx, t.client)
	backoff := env.Backoff{Min: 100 * time.Millisecond, Max: 2 * time.Second}
	for n := 1; n <= tokenRetries && errors.Is(err, oauthtoken.ErrUnavailable) && backoff.Wait(ctx, env.RealClock(), n); n++ {
		token, err = t.Token(ctx, t.client)
	}
	if err != nil {
		return oauth.Auth{}, fmt.Errorf("%w: token endpoint: %w", ErrToken, err)
	}
	return oauth.Auth{Token: token, Extensions: t.extensions}, nil
}

// Name implements sasl.Mechanism.
func (*tokenSource) Name() string { return "OAUTHBEARER" }

// Authenticate implements sasl.Mechanism.
func (t *tokenSource) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	auth, err := t.get(ctx)
	if err != nil {
		return nil, nil, err
	}
	_, message, err := auth.AsMechanism().Authenticate(ctx, host)
	return tokenSession{t.Source, auth.Token}, message, err
}

type tokenSession struct {
	source *oauthtoken.Source
	token  string
}

// Challenge implements sasl.Session. A broker sends a challenge only to refuse the token (RFC 7628, 3.2.2).
func (s tokenSession) Challenge(challenge []byte) (done bool, response []byte, err error) {
	if len(challenge) == 0 {
		return true, nil, nil
	}
	s.source.Forget(s.token)
	return false, nil, fmt.Errorf("%w: the broker refuses the token with %#.200q; its log has the reason", ErrToken, challenge)
}
