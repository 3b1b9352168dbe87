package config

import (
	"crypto/tls"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/security/secure"
)

// listen serves connections on loopback until the test ends, and returns the key=value pair of its port.
func listen(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				serve(conn)
			}()
		}
	}()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return " database.port=" + port
}

func writePacket(conn net.Conn, sequence byte, body string) {
	conn.Write(append([]byte{byte(len(body)), 0, 0, sequence}, body...))
}

// skipPacket reads a packet and returns its length, or 0 if there is none.
func skipPacket(conn net.Conn) int64 {
	var header [4]byte
	io.ReadFull(conn, header[:])
	n, _ := io.CopyN(io.Discard, conn, int64(header[0])|int64(header[1])<<8)
	return n
}

// rejectLogin is a server whose error describes the connection. Without a key store it has no TLS.
func rejectLogin(keyStore []byte) func(net.Conn) {
	return func(conn net.Conn) {
		capabilities := "\x01\x82"
		if keyStore != nil {
			capabilities = "\x01\x8a"
		}
		writePacket(conn, 0, "\x0a8.4.0\x00\x01\x00\x00\x00saltsalt\x00"+capabilities+"\x2d\x02\x00\x08\x00\x15"+
			strings.Repeat("\x00", 10)+"saltsaltsalt\x00mysql_native_password\x00")
		const denied, tlsRequestLength = "\xff\x15\x04#28000", 32
		if skipPacket(conn) != tlsRequestLength {
			writePacket(conn, 2, denied+"login=plain")
			return
		}
		certs := []tls.Certificate{must(tls.X509KeyPair(keyStore, keyStore))}
		secured := tls.Server(conn, &tls.Config{Certificates: certs, ClientAuth: tls.RequestClientCert})
		if skipPacket(secured); len(secured.ConnectionState().PeerCertificates) > 0 {
			writePacket(secured, 3, denied+"login=client")
		} else {
			writePacket(secured, 3, denied+"login=tls")
		}
	}
}

// wantErrors checks the errors of both kinds of connection.
func wantErrors(t *testing.T, pairs, want string) {
	t.Helper()
	s := must(parse(pairs))
	_, queries := s.Open(t.Context())
	_, binlog := s.DialBinlog(t.Context())
	for kind, err := range map[string]error{"queries": queries, "binlog": binlog} {
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s, for %s: %v; want %q", pairs, kind, err, want)
		}
	}
}

func TestTLSIsNeverWeaker(t *testing.T) {
	t.Parallel()
	ca, otherCA := must(secure.NewCA("ca", time.Now())), must(secure.NewCA("other", time.Now()))
	issue := func(ca *secure.CA, host string) []byte {
		return must(ca.Issue(secure.Request{CommonName: host, Hosts: []string{host}}))
	}
	file := func(text []byte) string {
		name := filepath.Join(t.TempDir(), "store.pem")
		return must(name, os.WriteFile(name, text, 0o600))
	}
	trust := " database.ssl.truststore=" + file(ca.CertPEM())
	servers := [4]string{
		listen(t, rejectLogin(nil)), listen(t, rejectLogin(issue(otherCA, "127.0.0.1"))),
		listen(t, rejectLogin(issue(ca, "other.invalid"))), listen(t, rejectLogin(issue(ca, "127.0.0.1"))),
	}
	const plain, secured, noTLS, untrusted = "login=plain", "login=tls", "enable TLS on the server", "database.ssl.truststore names"
	for want, configurations := range map[[4]string][]string{
		{plain, plain, plain, plain}:       {"database.ssl.mode=disabled", "database.ssl.mode=disable"},
		{plain, secured, secured, secured}: {"", "database.ssl.mode="},
		{noTLS, secured, secured, secured}: {
			"database.ssl.mode=REQUIRED", "database.ssl.mode=trust driver.sslMode=DISABLED", "database.requireSSL=true driver.useSSL=false",
			"driver.allowPublicKeyRetrieval=false",
		},
		{noTLS, untrusted, secured, secured}: {"database.ssl.mode=verify_ca" + trust, "database.ssl.mode=required" + trust, trust},
		{noTLS, untrusted, untrusted, secured}: {
			"database.ssl.mode=verify_identity" + trust, "database.ssl.mode=disabled driver.sslMode=verify-full" + trust,
			"driver.useSSL=true connector.class=" + MariaDBClass + trust,
		},
	} {
		for _, pairs := range configurations {
			for i, server := range servers {
				wantErrors(t, pairs+server, want[i])
			}
		}
	}
	wantErrors(t, "database.ssl.keystore="+file(issue(ca, "client"))+servers[3], "login=client; check database.user")
}

func TestSilentServer(t *testing.T) {
	t.Parallel()
	wantErrors(t, "connect.timeout.ms=20"+listen(t, func(conn net.Conn) { skipPacket(conn) }), "connect to 127.0.0.1")
}

func TestTruncatedHandshake(t *testing.T) {
	t.Parallel()
	s := must(parse(listen(t, func(conn net.Conn) { writePacket(conn, 0, "\x0a8\x00") })))
	if _, err := s.DialBinlog(t.Context()); err == nil || !strings.Contains(err.Error(), "invalid handshake") {
		t.Error(err)
	}
}
