package kafka

import (
	"crypto/tls"
	"encoding/pem"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/security/secure"
)

func TestJAASHasTheSyntaxOfJava(t *testing.T) {
	t.Parallel()
	want := map[string]string{"username": "me", "password": "a\tb//c\\dA"}
	for _, text := range []string{
		"Module\trequired\tusername=me\tpassword=\"a\\tb//c\\\\d\\101\";",
		"/* ours */ Module  required\n  username = 'me' // not you\r\n  password=\"a\tb//c\\\\\\dA\"\n;\n",
	} {
		_, got, err := secure.ParseJAAS(text)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%q: %v %s", text, err, diff)
		}
	}
}

func TestListenerNamesAreDroppedFromBrokers(t *testing.T) {
	t.Parallel()
	c, err := FromProperties(map[string]string{"bootstrap.servers": "PLAINTEXT://127.0.0.1:1, SASL_SSL://[::1]:2"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	c.Brokers = append(c.Brokers, "SSL://127.0.0.1:3")
	cl, err := c.Client(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if got := cl.OptValue(kgo.SeedBrokers).([]string); !slices.Equal(got, []string{"127.0.0.1:1", "[::1]:2", "127.0.0.1:3"}) {
		t.Error(got)
	}
}

func TestTrustStoresThatJavaReads(t *testing.T) {
	t.Parallel()
	a := &authority{t: t}
	a.cert, a.key = a.sign("ca")
	own, key := a.sign("client")
	files := stores(t, a.cert, own, key)
	files["bom.pem"] = append([]byte("\uFEFF"), files["trust.pem"]...)
	oneLine := strings.ReplaceAll(string(files["trust.pem"]), "\n", " ")
	for name, values := range map[string]map[string]string{
		"JKS without a password": {"ssl.truststore.location": "trust.jks"},
		"a key store in JKS":     {"ssl.truststore.location": "own.jks"},
		"a key store in PKCS12":  {"ssl.truststore.location": "own.p12", "ssl.truststore.password": "changeit"},
		"PEM with a BOM":         {"ssl.truststore.location": "bom.pem"},
		"PEM on one line":        {"ssl.truststore.certificates": oneLine + oneLine},
	} {
		config, err := secure.Settings{Values: values, ReadFile: func(name string) ([]byte, error) { return files[name], nil }}.ClientTLS()
		if err != nil || config.RootCAs == nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// inlineCertificate returns a server's certificate as PEM on one line.
func inlineCertificate(s *httptest.Server) string {
	return strings.ReplaceAll(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})), "\n", " ")
}

func TestTLSVersionsAndSuitesAreEnforced(t *testing.T) {
	t.Parallel()
	const suite = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
	for _, c := range []struct {
		server     uint16
		key, value string
		connects   bool
	}{
		{tls.VersionTLS12, "ssl.enabled.protocols", "TLSv1.2,TLSv1.3", true},
		{tls.VersionTLS12, "ssl.enabled.protocols", "TLSv1.3", false},
		{tls.VersionTLS13, "ssl.cipher.suites", "UNKNOWN, " + suite, true},
		{tls.VersionTLS12, "ssl.cipher.suites", "TLS_AES_128_GCM_SHA256", false},
		{tls.VersionTLS13, "ssl.cipher.suites", "TLS_AES_256_GCM_SHA384", false}, // which Go's server never prefers
		{tls.VersionTLS13, "ssl.cipher.suites", "UNKNOWN", false},
	} {
		s := httptest.NewUnstartedServer(http.NotFoundHandler())
		s.TLS = &tls.Config{MaxVersion: c.server}
		s.StartTLS()
		config, err := secure.Settings{Values: map[string]string{"ssl.truststore.certificates": inlineCertificate(s), c.key: c.value}}.ClientTLS()
		if err == nil {
			conn, failed := (&tls.Dialer{Config: config}).DialContext(t.Context(), "tcp", s.Listener.Addr().String())
			if err = failed; err == nil {
				conn.Close()
			}
		}
		if s.Close(); (err == nil) != c.connects {
			t.Errorf("%s=%s: %v", c.key, c.value, err)
		}
	}
}

func TestTokenRequests(t *testing.T) {
	t.Parallel()
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("scope") == "slow" {
			<-r.Context().Done()
			return
		}
		_, secret, _ := r.BasicAuth()
		w.Write([]byte(`{"access_token":"` + secret + `","expires_in":"3600"}`))
	}))
	defer s.Close()
	login := map[string]string{
		"clientId": "me", "clientSecret": "a+b/c=", "extension_logicalCluster": "one", "ssl.truststore.certificates": inlineCertificate(s),
	}
	for want, more := range map[string]map[string]string{
		"a+b/c=":       nil,
		"a%2Bb%2Fc%3D": {"sasl.oauthbearer.header.urlencode": "true"},
		"":             {"sasl.oauthbearer.scope": "slow", "sasl.login.connect.timeout.ms": "20", "sasl.login.read.timeout.ms": "20"},
	} {
		values := map[string]string{"sasl.oauthbearer.token.endpoint.url": s.URL}
		maps.Copy(values, more)
		source, err := props{values: values}.tokenSource(login)
		if err != nil {
			t.Fatal(err)
		}
		got, err := source.get(t.Context())
		if got.Token != want || (err != nil) != (want == "") || err == nil && got.Extensions["logicalCluster"] != "one" {
			t.Errorf("%v: %+v, %v", more, got, err)
		}
	}
}
