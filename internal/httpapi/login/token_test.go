package login

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testcluster"
)

func TestTheBrokerVerifiesTokens(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(err)
	point, err := key.PublicKey.Bytes()
	check(err)
	encode, file := base64.RawURLEncoding.EncodeToString, filepath.Join(t.TempDir(), "jwks.json")
	const jwks = `{"keys": [{"kty": "EC", "crv": "P-256", "kid": "k", "x": %q, "y": %q}]}`
	check(os.WriteFile(file, fmt.Appendf(nil, jwks, encode(point[1:33]), encode(point[33:])), 0o600))
	token := func(user, audience string) string {
		now := time.Now().Unix()
		claims := fmt.Appendf(nil, `{"iss": "test", "sub": %q, "aud": %q, "iat": %d, "exp": %d}`, user, audience, now, now+3600)
		text := encode([]byte(`{"alg": "ES256", "kid": "k"}`)) + "." + encode(claims)
		sum := sha256.Sum256([]byte(text))
		r, s, err := ecdsa.Sign(rand.Reader, key, sum[:])
		check(err)
		return "Bearer " + text + "." + encode(append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...))
	}
	properties := testcluster.StartSecure(t, map[string]string{
		"authorizer.class.name":   "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"sasl.enabled.mechanisms": "SCRAM-SHA-512,OAUTHBEARER", "sasl.oauthbearer.expected.audience": "kafka",
		"sasl.oauthbearer.jwks.endpoint.url": "file://" + filepath.ToSlash(file), "sasl.oauthbearer.expected.issuer": "test",
	}).Properties(testcluster.Admin)
	properties[Key] = "true"
	g, err := New(Options{Properties: properties, Clock: env.RealClock(), Log: slog.New(slog.DiscardHandler)})
	check(err)
	for header, want := range map[string]int{
		token(testcluster.Admin, "kafka"): http.StatusOK, token("ann", "kafka"): http.StatusForbidden,
		token(testcluster.Admin, "other"): http.StatusUnauthorized,
	} {
		if w := send(t.Context(), api(g), "POST /change", header, "192.0.2.1"); w.Code != want {
			t.Errorf("got %d %s, want %d", w.Code, w.Body, want)
		}
	}
}
