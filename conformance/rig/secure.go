package rig

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"github.com/weirstream/weir/internal/security/secure"
)

// The users of secured brokers. Admin is a super user, and User has only the ACLs that a test creates.
const (
	Admin = "admin"
	User  = "ann"
)

// Password returns the password of a user of a secured broker.
func Password(user string) string { return user + "-secret" }

// ScramLogin returns the JAAS entry with which a user logs in by SCRAM.
func ScramLogin(user string) string {
	return fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;", user, Password(user))
}

// WriteFile writes a file in a new temporary directory and returns its path.
func WriteFile(t *testing.T, name string, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// CA is a certificate authority for one test.
type CA struct {
	File string // its certificate in PEM
	ca   *secure.CA
}

// NewCA creates a certificate authority.
func NewCA(t *testing.T) *CA {
	t.Helper()
	ca, err := secure.NewCA("test CA", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return &CA{File: WriteFile(t, "ca.pem", ca.CertPEM()), ca: ca}
}

// Issue returns the path of a PEM file with a new key and its certificate chain, valid for the loopback address.
func (c *CA) Issue(t *testing.T, commonName string) string {
	t.Helper()
	keyAndChain, err := c.ca.Issue(secure.Request{CommonName: commonName, Hosts: []string{"127.0.0.1", "localhost"}})
	if err != nil {
		t.Fatal(err)
	}
	return WriteFile(t, commonName+".pem", keyAndChain)
}

// TLS returns the configuration of a client that trusts only this CA.
func (c *CA) TLS() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(c.ca.CertPEM())
	return &tls.Config{RootCAs: roots}
}

// Login returns the options of a client that uses TLS and logs in by SCRAM-SHA-512.
func (c *CA) Login(user string) []kgo.Opt {
	return []kgo.Opt{kgo.DialTLSConfig(c.TLS()), kgo.SASL(scram.Auth{User: user, Pass: Password(user)}.AsSha512Mechanism())}
}

// ClientProperties is like [CA.Login] for command line tools. It returns the path of a properties file.
func (c *CA) ClientProperties(t *testing.T, user string) string {
	t.Helper()
	return WriteFile(t, user+".properties", []byte(strings.Join([]string{
		"security.protocol=SASL_SSL", "ssl.truststore.type=PEM", "ssl.truststore.location=" + c.File,
		"sasl.mechanism=SCRAM-SHA-512", "sasl.jaas.config=" + ScramLogin(user),
	}, "\n")))
}

// BrokerProperties returns the properties that all secured brokers have: stores, the authorizer, and the users [Admin] and [User].
func (c *CA) BrokerProperties(t *testing.T) []string {
	t.Helper()
	var users []string
	for _, user := range []string{Admin, User} {
		for _, mechanism := range []string{"SCRAM-SHA-256", "SCRAM-SHA-512"} {
			users = append(users, fmt.Sprintf("%s=[name=%s,password=%s]", mechanism, user, Password(user)))
		}
	}
	return []string{
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + c.Issue(t, "broker"), "ssl.truststore.type=PEM", "ssl.truststore.location=" + c.File,
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:" + Admin,
		"weir.sasl.initial.users=" + strings.Join(users, ";"),
	}
}

// Allow creates ACLs that allow [User] the operations on the resources of each builder, and waits until every broker has them.
func Allow(t *testing.T, admin *kgo.Client, acls ...*kadm.ACLBuilder) {
	t.Helper()
	for _, acl := range acls {
		created, err := kadm.NewClient(admin).CreateACLs(t.Context(), acl.Allow("User:"+User))
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range created {
			if c.Err != nil {
				t.Fatalf("allow %v on %v %s: %v", c.Operation, c.Type, c.Name, c.Err)
			}
			awaitACL(t, admin, c)
		}
	}
}

func awaitACL(t *testing.T, admin *kgo.Client, acl kadm.CreateACLsResult) {
	t.Helper()
	brokers, err := kadm.NewClient(admin).ListBrokers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range brokers {
		req := &kmsg.DescribeACLsRequest{
			ResourceType: acl.Type, ResourceName: &acl.Name, ResourcePatternType: acl.Pattern,
			Principal: &acl.Principal, Operation: acl.Operation, PermissionType: acl.Permission,
		}
		Wait(t, fmt.Sprint("an ACL on broker ", b.NodeID), func() bool {
			resp, err := req.RequestWith(t.Context(), admin.Broker(int(b.NodeID)))
			return err == nil && len(resp.Resources) > 0
		})
	}
}

// StartSecureWeirCluster is like [StartWeirCluster], with TLS and SCRAM on every listener, client certificates between
// brokers, and the authorizer. [MultiBroker.Client] logs in as [User], whose permissions are given by acls.
func StartSecureWeirCluster(t *testing.T, n int, prepare func(*MultiBroker), acls ...*kadm.ACLBuilder) *MultiBroker {
	t.Helper()
	ca := NewCA(t)
	m := StartWeirCluster(t, n, func(m *MultiBroker) {
		m.login, m.toolArgs = ca.Login(User), []string{"--command-config", ca.ClientProperties(t, Admin)}
		for _, n := range m.Nodes {
			n.Set(ca.BrokerProperties(t)...)
			n.Set("listeners=SASL_SSL://"+n.Addr+",CONTROLLER://"+n.controller,
				"listener.security.protocol.map=SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL",
				"sasl.enabled.mechanisms=SCRAM-SHA-512", "sasl.mechanism.controller.protocol=SCRAM-SHA-512",
				"listener.name.controller.ssl.client.auth=required", "listener.name.controller.scram-sha-512.sasl.jaas.config="+ScramLogin("broker"))
		}
		if prepare != nil {
			prepare(m)
		}
	})
	admin, err := kgo.NewClient(append(ca.Login(Admin), kgo.SeedBrokers(m.Addrs()...))...)
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	Allow(t, admin, acls...)
	return m
}
