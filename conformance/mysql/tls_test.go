package mysql

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/security/secure"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// TestMutualTLS uses an account that the server accepts only with a client certificate, on every connection.
func TestMutualTLS(t *testing.T) {
	testkit.Soak(t, "restarts a server; the unit tests cover the modes")
	t.Parallel()
	ca, err := secure.NewCA("ca", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.Issue(secure.Request{CommonName: "both", Hosts: []string{"127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	s := startServer(t)
	trustStore, keyStore := filepath.Join(s.Dir, "ca.pem"), filepath.Join(s.Dir, "pair.pem")
	for name, text := range map[string][]byte{trustStore: ca.CertPEM(), keyStore: pair} {
		if err := os.WriteFile(name, text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	s.Settings = append(s.Settings, "--ssl-ca="+trustStore, "--ssl-cert="+keyStore, "--ssl-key="+keyStore)
	if err := s.Restart(); err != nil {
		t.Fatal(err)
	}
	db := openOn(t, s).withFirstRow()
	db.run("CREATE USER weir IDENTIFIED BY 'p' REQUIRE X509", "GRANT SELECT, RELOAD, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO weir")
	x := db.task(config{"database.user": "weir", "database.password": "p", "database.ssl.mode": "verify_identity"})
	x.WantFinding(false, "database.ssl.truststore")
	x.Values["database.ssl.truststore"] = trustStore
	x.WantFinding(false, "database.ssl.keystore")
	x.Values["database.ssl.keystore"] = keyStore
	db.wantHealthy(x)
}
