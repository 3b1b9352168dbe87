package login

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
	"unicode"

	"github.com/weirstream/weir/internal/httpapi/rest"
)

// The SASL mechanisms.
const (
	plainText = "PLAIN"
	scram256  = "SCRAM-SHA-256"
	scram512  = "SCRAM-SHA-512"
	bearer    = "OAUTHBEARER"
)

// credential is a password or a token, with the mechanisms to try. It outlives its request only through [Caller.Cluster].
type credential struct {
	user       string // for a token, only a label
	secret     string
	mechanisms []string
}

// maxUserBytes bounds a user name, which is logged before it is verified.
const maxUserBytes = 256

// readCredential parses the Authorization header.
func (g *Gate) readCredential(r *http.Request) (credential, error) {
	user, secret, isPassword := r.BasicAuth()
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		secret = strings.TrimSpace(token)
	} else if !isPassword {
		return credential{}, unauthorized("this API needs a login; send the name and password, or the token, of a Kafka user")
	}
	c := credential{user: user, secret: secret, mechanisms: g.mechanisms}
	if !isPassword || len(g.mechanisms) == 0 { // browsers can only ask for a password
		c = credential{user: subject(secret), secret: secret, mechanisms: []string{bearer}}
	}
	// SASL messages separate their fields with these control characters.
	if c.user == "" || len(c.user) > maxUserBytes || strings.ContainsFunc(c.user, unicode.IsControl) ||
		secret == "" || strings.ContainsAny(secret, "\x00\x01") {
		return credential{}, errRejected()
	}
	return c, nil
}

// subject returns the subject of a JSON Web Token, for messages and the audit log. The broker verifies the token.
func subject(token string) string {
	var claims struct {
		Subject string `json:"sub"`
	}
	if parts := strings.Split(token, "."); len(parts) == 3 {
		if text, err := base64.RawURLEncoding.DecodeString(parts[1]); err == nil {
			_ = json.Unmarshal(text, &claims) // a token need not be a JWT
		}
	}
	return cmp.Or(claims.Subject, "(token)")
}

// digest identifies a credential in the cache without revealing it.
type digest [sha256.Size]byte

func (g *Gate) digest(c credential) digest {
	h := hmac.New(sha256.New, g.hashKey)
	_, _ = h.Write([]byte(c.mechanisms[0] + "\x00" + c.user + "\x00" + c.secret)) // never fails
	return digest(h.Sum(nil))
}

// errRejected is the same for an unknown user and a wrong password.
func errRejected() error { return unauthorized("Kafka rejected the user name, password or token") }

func unauthorized(text string) error {
	challenges := []string{`Basic realm="Kafka", charset="UTF-8"`, `Bearer realm="Kafka"`}
	return &rest.Error{Status: http.StatusUnauthorized, Text: text, Header: http.Header{"Www-Authenticate": challenges}}
}
