package ops_test

import (
	"crypto/tls"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/ops"
	"github.com/weirstream/weir/internal/security/secure"
)

func TestServerTLSFollowsKafkaConnectsKeysAndItsFiles(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
		ca, err := secure.NewCA("test", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		issue := func(name string, hosts ...string) string {
			text, err := ca.Issue(secure.Request{CommonName: name, Hosts: hosts, NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour)})
			if err != nil || os.WriteFile(filepath.Join(dir, name), text, 0o600) != nil {
				t.Fatal("cannot write a certificate", err)
			}
			return filepath.Join(dir, name)
		}
		served := func(c *tls.Config) string {
			current, _ := c.GetConfigForClient(&tls.ClientHelloInfo{})
			return strings.Join(current.Certificates[0].Leaf.DNSNames, " ")
		}
		properties := map[string]string{"ssl.keystore.location": issue("client", "a")}
		if c, err := ops.ServerTLS("https://h:1", properties, env.Real(), log); err != nil || served(c) != "a" {
			t.Fatal("no fallback to ssl.*", err)
		}
		properties["listeners.https.ssl.client.auth"] = "none"
		if _, err := ops.ServerTLS("https://h:1", properties, env.Real(), log); err == nil || !strings.Contains(err.Error(), "needs a certificate") {
			t.Error("the fallback must be all or nothing:", err)
		}
		properties["listeners.https.ssl.keystore.location"] = issue("server", "b")
		c, err := ops.ServerTLS("https://h:1", properties, env.Real(), log)
		if err != nil || served(c) != "b" {
			t.Fatal("the prefix is ignored", err)
		}
		issue("server", "b", "c")
		if time.Sleep(time.Minute); served(c) != "b c" {
			t.Error("the certificate was not reloaded")
		}
		if ops.New(ops.Options{Addr: "https://h:1"}).Listen(t.Context()) == nil {
			t.Error("an https address is served without TLS")
		}
	})
}
