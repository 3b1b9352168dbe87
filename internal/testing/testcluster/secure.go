package testcluster

import (
	"log/slog"
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/weirstream/weir/internal/security/secure"
)

// Admin is the first user of a [Secure] broker, and its super user.
const Admin = "admin"

// Password returns the password of a user of a [Secure] broker.
func Password(user string) string { return user + "-secret" }

// Secure is a broker that needs TLS and a login.
type Secure struct {
	Brokers []string
	CA      *secure.CA // it has issued the broker's certificate
}

// StartSecure is like [StartWith] for a broker whose listener, CLIENT, uses SASL_SSL with PLAIN and both SCRAM mechanisms.
// It has the user [Admin]. It enforces ACLs if extra sets authorizer.class.name.
func StartSecure(tb testing.TB, extra map[string]string) *Secure {
	tb.Helper()
	return StartSecureWithLogger(tb, extra, nil)
}

// StartSecureWithLogger is like [StartSecure], for a test that reads the broker's log.
func StartSecureWithLogger(tb testing.TB, extra map[string]string, logger *slog.Logger) *Secure {
	tb.Helper()
	ca, err := secure.NewCA("test CA", time.Now())
	if err != nil {
		tb.Fatal(err)
	}
	keyAndChain, err := ca.Issue(secure.Request{CommonName: "broker", Hosts: []string{"127.0.0.1", "localhost"}})
	if err != nil {
		tb.Fatal(err)
	}
	login := "=[name=" + Admin + ",password=" + Password(Admin) + "]"
	properties := map[string]string{
		"listeners": "CLIENT://127.0.0.1:0", "listener.security.protocol.map": "CLIENT:SASL_SSL",
		"ssl.keystore.type": "PEM", "ssl.keystore.key": string(keyAndChain), "ssl.keystore.certificate.chain": string(keyAndChain),
		"ssl.truststore.type": "PEM", "ssl.truststore.certificates": string(ca.CertPEM()),
		"sasl.enabled.mechanisms": "SCRAM-SHA-512,SCRAM-SHA-256,PLAIN", "connection.failed.authentication.delay.ms": "0",
		"weir.sasl.initial.users": "SCRAM-SHA-512" + login + ";SCRAM-SHA-256" + login, "super.users": "User:" + Admin,

		"inter.broker.listener.name": "CLIENT", "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512",
		"listener.name.client.scram-sha-512.sasl.jaas.config": scramLogin("broker"),
	}
	maps.Copy(properties, extra)
	return &Secure{Brokers: start(tb, properties, logger), CA: ca}
}

func scramLogin(user string) string {
	return `org.apache.kafka.common.security.scram.ScramLoginModule required username="` + user + `" password="` + Password(user) + `";`
}

// Properties returns the client properties with which a user logs in by SCRAM-SHA-512.
func (s *Secure) Properties(user string) map[string]string {
	return map[string]string{
		"bootstrap.servers": s.Brokers[0], "security.protocol": "SASL_SSL",
		"ssl.truststore.type": "PEM", "ssl.truststore.certificates": string(s.CA.CertPEM()),
		"sasl.mechanism": "SCRAM-SHA-512", "sasl.jaas.config": scramLogin(user),
	}
}

// Client returns a client that logs in as user. It is closed when the test ends.
func (s *Secure) Client(tb testing.TB, user string) *kadm.Client {
	tb.Helper()
	trust, err := secure.Settings{Values: s.Properties(user)}.ClientTLS() // not package kafka, whose tests import this one
	if err != nil {
		tb.Fatal(err)
	}
	login := scram.Auth{User: user, Pass: Password(user)}.AsSha512Mechanism()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Brokers...), kgo.DialTLSConfig(trust), kgo.SASL(login))
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(client.Close)
	return kadm.NewClient(client)
}

// AddUser creates a user for SCRAM-SHA-512 and PLAIN, and returns its client properties.
func (s *Secure) AddUser(tb testing.TB, user string) map[string]string {
	tb.Helper()
	credential := kadm.UpsertSCRAM{User: user, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: Password(user)}
	altered, err := s.Client(tb, Admin).AlterUserSCRAMs(tb.Context(), nil, []kadm.UpsertSCRAM{credential})
	if err == nil {
		err = altered.Error()
	}
	if err != nil {
		tb.Fatalf("create user %s: %v", user, err)
	}
	return s.Properties(user)
}
