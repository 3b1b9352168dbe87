package saslconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"time"

	"github.com/weirstream/weir/broker/internal/auth/jwks"
	"github.com/weirstream/weir/broker/internal/auth/sasl"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/secure"
)

// jwksFileRefresh is how often a key set in a file is read again, so that a key that is removed from it stops working.
const jwksFileRefresh = 5 * time.Second

// Load reads the listener's files and keys, and returns its options without the metadata. If they have Tokens, the
// caller must run Tokens.Keys.
func (l *Listener) Load(ctx context.Context, e env.Env, logger *slog.Logger) (sasl.Options, error) {
	o := sasl.Options{Mechanisms: l.Mechanisms(), Brokers: map[string]map[string]string{}}
	for _, mechanism := range o.Mechanisms {
		options, err := l.JAAS(e.FS, mechanism)
		if err != nil {
			return o, err
		}
		switch mechanism {
		case sasl.OAuthBearer:
			if o.Tokens, err = l.tokenValidator(ctx, e, logger, options); err != nil {
				return o, fmt.Errorf("listener %s: %w", l.Name, err)
			}
			continue
		case sasl.Plain:
			o.Passwords = jaasUsers(options)
		}
		if users := brokerUsers(options); l.Peers && len(users) > 0 {
			o.Brokers[mechanism] = users
		}
	}
	return o, nil
}

// tokenValidator loads the provider's keys. A provider that is down does not keep the node from starting, but a bad file does.
func (l *Listener) tokenValidator(
	ctx context.Context, e env.Env, logger *slog.Logger, jaas map[string]string,
) (*sasl.TokenValidator, error) {
	text := func(key string) string { return l.Value(sasl.OAuthBearer, oauthPrefix+key) }
	number := func(key string) int64 { return l.Int(sasl.OAuthBearer, oauthPrefix+key) }
	millis := func(key string) time.Duration { return time.Duration(min(number(key), 1<<40)) * time.Millisecond }
	u, err := url.Parse(text("jwks.endpoint.url"))
	if err != nil {
		return nil, errors.New(jwksKey + ": want a URL")
	}
	o := jwks.Options{
		Refresh: millis("jwks.endpoint.refresh.ms"), Backoff: millis("jwks.endpoint.retry.backoff.ms"),
		MaxBackoff: millis("jwks.endpoint.retry.backoff.max.ms"),
		Clock:      e.Clock, Logger: logger.With(slog.String("listener", l.Name)),
	}
	if u.Scheme == "file" {
		o.Fetch, o.Refresh = jwks.File(e.FS, cmp.Or(u.Path, u.Opaque)), min(o.Refresh, jwksFileRefresh)
	} else {
		// As in Kafka, the ssl.* options of the login module apply to the provider.
		trust, err := secure.Settings{Values: jaas, ReadFile: func(name string) ([]byte, error) { return env.ReadFile(e.FS, name) }}.ClientTLS()
		if err != nil {
			return nil, fmt.Errorf("the ssl.* options of the OAUTHBEARER login module: %w", err)
		}
		o.Fetch = jwks.HTTP(e.Net, u.String(), trust)
	}
	keys := jwks.New(o)
	if err := keys.Load(ctx); err != nil && u.Scheme == "file" {
		return nil, fmt.Errorf("%s: %w", jwksKey, err)
	} else if err != nil {
		o.Logger.Warn("cannot load the OAUTHBEARER keys; tokens are rejected until a retry succeeds; check "+jwksKey, slog.Any("error", err))
	}
	return &sasl.TokenValidator{
		Keys: keys, Issuer: text("expected.issuer"), Audiences: config.SplitList(text("expected.audience")),
		SubjectClaim: text("sub.claim.name"), ClockSkew: time.Duration(number("clock.skew.seconds")) * time.Second, Clock: e.Clock,
	}, nil
}
