package kubernetes

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstream/weir/conformance/rig"
)

func TestImage(t *testing.T) {
	img := buildImage(t)
	c := container{image: img, hostname: "localhost"}
	for _, dir := range img.writable {
		c.mounts = append(c.mounts, "--bind", img.root+dir, dir)
	}
	t.Run("user", func(t *testing.T) {
		passwd, group := must(os.ReadFile(img.root+"/etc/passwd")), must(os.ReadFile(img.root+"/etc/group"))
		if img.uid != imageUser || !strings.Contains(string(passwd), ":x:65532:65532:Weir:/home/weir:") || !strings.Contains(string(group), ":x:65532:") {
			t.Errorf("user %d, with the files\n%s\n%s", img.uid, passwd, group)
		}
		for _, dir := range []string{"/data", "/home/weir", "/tmp"} {
			if !slices.Contains(img.writable, dir) {
				t.Errorf("the user cannot write to %s, only to %v", dir, img.writable)
			}
		}
	})
	t.Run("broker and home", func(t *testing.T) { testBrokerInImage(t, c) })
	t.Run("time zones", func(t *testing.T) {
		check(os.WriteFile(img.root+"/tmp/shop.db", nil, 0o600))
		for zone, want := range map[string]string{"Europe/Berlin": "accepted db.timezone", "Europe/Atlantis": "want the name of a time zone"} {
			check(os.WriteFile(img.root+"/tmp/shop.properties", []byte("name=shop\nconnector.class=JdbcSourceConnector\nmode=bulk\n"+
				"connection.url=jdbc:sqlite:/tmp/shop.db\ntopic.prefix=shop-\ndb.timezone="+zone), 0o600))
			out, _ := c.exec(t.Context(), "", "weir", "connect", "doctor", "/tmp/shop.properties", "-b", rig.FreeAddr(t)) // there is no broker
			if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
				t.Errorf("%s:\n%s", zone, out)
			}
		}
	})
	t.Run("root certificates", func(t *testing.T) { testRootsInImage(t, c) })
}

// testBrokerInImage runs the image's own command and health check, and the delay service, which keeps its index in the home directory.
func testBrokerInImage(t *testing.T, c container) {
	addr := rig.FreeAddr(t)
	c.env = []string{"WEIR_LISTENERS=PLAINTEXT://" + addr, "WEIR_ADMIN_LISTENER=" + rig.FreeAddr(t), "WEIR_BROKERS=" + addr}
	if _, err := c.exec(t.Context(), "", c.image.health...); err == nil {
		t.Error("the health check passes without a broker")
	}
	start := func(args ...string) {
		ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
		var running sync.WaitGroup
		running.Go(func() {
			if err := c.run(ctx, time.Minute, t.Output(), args...); err != nil {
				t.Errorf("%v: %v", args, err)
			}
		})
		t.Cleanup(func() { stop(); running.Wait() })
	}
	start(slices.Concat(c.image.entrypoint, c.image.cmd)...)
	eventuallyPrints(t, c, "", c.image.health...)
	start("weir", "delay", "run", "--listen", "")
	eventuallyPrints(t, c, "delay-", "weir", "topic", "list")
	for _, name := range []string{"/data/meta.properties", "/home/weir/.cache/weir/delay"} {
		rig.Eventually(t, name, func(context.Context) error {
			_, err := os.Stat(c.image.root + name)
			return err
		})
	}
}

// testRootsInImage shows that the bundle is what the binary trusts, by adding the certificate of a local server to it.
func testRootsInImage(t *testing.T, c container) {
	file := c.image.root + "/etc/ssl/certs/ca-certificates.crt"
	bundle := must(os.ReadFile(file))
	if n := strings.Count(string(bundle), "BEGIN CERTIFICATE"); n < 100 || !x509.NewCertPool().AppendCertsFromPEM(bundle) {
		t.Errorf("the bundle has %d certificates", n)
	}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "{}") }))
	defer server.Close()
	list := []string{"weir", "connect", "list", "--url", server.URL}
	if out, err := c.exec(t.Context(), "", list...); err == nil || !strings.Contains(out, "certificate") {
		t.Errorf("an unknown CA: %v\n%s", err, out)
	}
	check(os.WriteFile(file, append(bundle, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})...), 0o644))
	if _, err := c.exec(t.Context(), "", list...); err != nil {
		t.Error(err)
	}
}
