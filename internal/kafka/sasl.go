package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// sasl reads who logs in, and how. Names and passwords stand in sasl.jaas.config, as
// Java clients have them, or in sasl.username and sasl.password, as librdkafka does.
func (p props) sasl() (sasl.Mechanism, error) {
	login, err := parseJAAS(p.get("sasl.jaas.config"))
	if err != nil {
		return nil, err
	}
	for key, name := range map[string]string{"sasl.username": "username", "sasl.password": "password"} {
		if p.get(key) != "" {
			login[name] = p.values[key]
		}
	}
	mechanism := strings.ToUpper(p.get("sasl.mechanism"))
	switch mechanism {
	case "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512":
		if login["username"] == "" {
			return nil, fmt.Errorf(`sasl.mechanism=%s needs a name and a password; set sasl.jaas.config=... required username="..." password="...";`, mechanism)
		}
	}
	user, password := login["username"], login["password"]
	switch mechanism {
	case "PLAIN":
		return plain.Auth{User: user, Pass: password}.AsMechanism(), nil
	case "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: password}.AsSha256Mechanism(), nil
	case "SCRAM-SHA-512":
		return scram.Auth{User: user, Pass: password}.AsSha512Mechanism(), nil
	case "OAUTHBEARER":
		return p.oauth(login)
	}
	return nil, fmt.Errorf("sasl.mechanism=%s: want one of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER", p.get("sasl.mechanism"))
}

// parseJAAS reads the options of a login module, as in: Module required name="value"; and
// so on.
func parseJAAS(text string) (map[string]string, error) {
	options := map[string]string{}
	text = strings.TrimSpace(text)
	if text == "" {
		return options, nil
	}
	bad := errors.New(`sasl.jaas.config: want MODULE required username="..." password="...";`) // without the text: it has a password
	text, ended := strings.CutSuffix(text, ";")
	_, text, two := strings.Cut(strings.TrimSpace(text), " ")
	_, text, _ = strings.Cut(strings.TrimSpace(text), " ")
	if !ended || !two {
		return nil, bad
	}
	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		name, rest, ok := strings.Cut(text, "=")
		if !ok {
			return nil, bad
		}
		rest = strings.TrimSpace(rest)
		var value strings.Builder
		if quote := rest; quote != "" && (quote[0] == '"' || quote[0] == '\'') {
			i := 1
			for ; i < len(rest) && rest[i] != quote[0]; i++ {
				if rest[i] == '\\' && i+1 < len(rest) {
					i++
				}
				value.WriteByte(rest[i])
			}
			if i >= len(rest) {
				return nil, bad
			}
			text = rest[i+1:]
		} else {
			word, more, _ := strings.Cut(rest, " ")
			value.WriteString(word)
			text = more
		}
		options[strings.TrimSpace(name)] = value.String()
	}
	return options, nil
}

// oauth logs in with a token that sasl.oauthbearer.token.endpoint.url gives for a client's
// id and secret.
func (p props) oauth(login map[string]string) (sasl.Mechanism, error) {
	endpoint := p.get("sasl.oauthbearer.token.endpoint.url")
	first := func(names ...string) string {
		for _, name := range names {
			if v := p.get(name); v != "" {
				return v
			}
			if v := login[name]; v != "" {
				return v
			}
		}
		return ""
	}
	t := &tokens{
		endpoint: endpoint, id: first("clientId", "sasl.oauthbearer.client.credentials.client.id"),
		secret: first("clientSecret", "sasl.oauthbearer.client.credentials.client.secret"), scope: first("scope", "sasl.oauthbearer.scope"),
	}
	if endpoint == "" || t.id == "" {
		return nil, errors.New(`sasl.mechanism=OAUTHBEARER needs sasl.oauthbearer.token.endpoint.url and sasl.jaas.config=... required clientId="..." clientSecret="...";`)
	}
	return oauth.Oauth(t.get), nil
}

// tokens fetches a token and keeps it for most of its life.
type tokens struct {
	endpoint, id, secret, scope string

	mu    sync.Mutex
	token string
	until time.Time
}

// longestToken bounds the answer of a token's server.
const longestToken = 1 << 20

func (t *tokens) get(ctx context.Context) (oauth.Auth, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.token != "" && time.Now().Before(t.until) {
		return oauth.Auth{Token: t.token}, nil
	}
	form := url.Values{"grant_type": {"client_credentials"}}
	if t.scope != "" {
		form.Set("scope", t.scope)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, t.endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return oauth.Auth{}, fmt.Errorf("token endpoint: %w", err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.SetBasicAuth(url.QueryEscape(t.id), url.QueryEscape(t.secret))
	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	if err != nil {
		return oauth.Auth{}, fmt.Errorf("token endpoint: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()
	var answer struct {
		AccessToken string `json:"access_token"`
		ExpiresIn   int64  `json:"expires_in"`
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, longestToken)).Decode(&answer)
	if resp.StatusCode != http.StatusOK || err != nil || answer.AccessToken == "" {
		return oauth.Auth{}, fmt.Errorf("token endpoint: it answered %s without a token", resp.Status)
	}
	t.token, t.until = answer.AccessToken, time.Now().Add(time.Duration(answer.ExpiresIn)*time.Second*4/5)
	return oauth.Auth{Token: t.token}, nil
}
