// Package logintest sets up a broker with users and ACLs, and a certificate, for the tests of HTTP APIs with a login.
package logintest

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/security/secure"
	"github.com/weirstream/weir/internal/testing/testcluster"
)

// Cluster is a secured broker with an authorizer.
type Cluster struct {
	Broker *testcluster.Secure
	Client *kgo.Client // connected as the super user

	tb  testing.TB
	mu  sync.Mutex
	log bytes.Buffer
}

// Start runs a broker with the super user testcluster.Admin and more users, who have no ACLs yet.
func Start(tb testing.TB, users ...string) *Cluster {
	tb.Helper()
	authorizer := map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
	c := &Cluster{tb: tb, Broker: testcluster.StartSecure(tb, authorizer)}
	for _, user := range users {
		c.Broker.AddUser(tb, user)
	}
	cluster, err := kafka.FromProperties(c.Broker.Properties(testcluster.Admin), nil)
	c.check(err)
	c.Client, err = cluster.Client(tb.Context(), kgo.ProducerLinger(0), kgo.MetadataMinAge(10*time.Millisecond))
	c.check(err)
	tb.Cleanup(c.Client.Close)
	return c
}

func (c *Cluster) check(err error) {
	c.tb.Helper()
	if err != nil {
		c.tb.Fatal(err)
	}
}

// Properties returns the properties of a service with a login and a certificate for 127.0.0.1. It connects as the super
// user, so a caller who got its permissions would be noticed.
func (c *Cluster) Properties() map[string]string {
	c.tb.Helper()
	text, err := c.Broker.CA.Issue(secure.Request{CommonName: "service", Hosts: []string{"127.0.0.1"}})
	c.check(err)
	all := c.Broker.Properties(testcluster.Admin)
	all["rest.login"] = "true"
	all["listeners.https.ssl.keystore.key"], all["listeners.https.ssl.keystore.certificate.chain"] = string(text), string(text)
	return all
}

// CreateTopics creates topics with one partition.
func (c *Cluster) CreateTopics(topics ...string) {
	c.tb.Helper()
	_, err := kafka.Check(kadm.NewClient(c.Client).CreateTopics(c.tb.Context(), 1, -1, nil, topics...))
	c.check(err)
}

// Allow grants operations, such as "Read Write", on topics, or on the cluster if none is named.
func (c *Cluster) Allow(user, operations string, topics ...string) {
	c.tb.Helper()
	acls := kadm.NewACLs().Allow("User:" + user).ResourcePatternType(kadm.ACLPatternLiteral)
	if len(topics) == 0 {
		acls.Clusters()
	} else {
		acls.Topics(topics...)
	}
	var all []kadm.ACLOperation
	for name := range strings.FieldsSeq(operations) {
		op, err := kmsg.ParseACLOperation(name)
		c.check(err)
		all = append(all, op)
	}
	c.create(acls.Operations(all...))
}

// AllowGroupsAndTransactions grants everything on all groups and transactional ids.
func (c *Cluster) AllowGroupsAndTransactions(user string) {
	c.tb.Helper()
	c.create(kadm.NewACLs().Allow("User:" + user).ResourcePatternType(kadm.ACLPatternLiteral).Groups("*").TransactionalIDs("*").
		Operations(kadm.OpAll))
}

func (c *Cluster) create(acls *kadm.ACLBuilder) {
	c.tb.Helper()
	results, err := kadm.NewClient(c.Client).CreateACLs(c.tb.Context(), acls)
	c.check(err)
	for _, r := range results {
		c.check(r.Err)
	}
}

// Logger returns a logger whose output Logged returns.
func (c *Cluster) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(c, nil)) }

// Write implements io.Writer.
func (c *Cluster) Write(line []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(line)
}

// Logged returns what has been logged so far.
func (c *Cluster) Logged() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.String()
}

// Call is a request with the expected response.
type Call struct {
	User    string // "" for none
	Request string // method and path, and optionally the body, separated by spaces
	Status  int
	Has     string // text in the response
	Lacks   string // if set, text that the response must not contain
}

// Expect sends requests to the API at url, in order.
func (c *Cluster) Expect(url string, calls ...Call) {
	c.tb.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(c.Broker.CA.CertPEM())
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}}
	defer client.CloseIdleConnections()
	for _, call := range calls {
		parts := append(strings.SplitN(call.Request, " ", 3), "")
		req, err := http.NewRequestWithContext(c.tb.Context(), parts[0], url+parts[1], strings.NewReader(parts[2]))
		c.check(err)
		req.Header.Set("Content-Type", "application/json")
		if call.User != "" {
			req.SetBasicAuth(call.User, testcluster.Password(call.User))
		}
		resp, err := client.Do(req)
		c.check(err)
		body, err := io.ReadAll(resp.Body)
		c.check(err)
		c.check(resp.Body.Close())
		text := string(body)
		if resp.StatusCode != call.Status || !strings.Contains(text, call.Has) || call.Lacks != "" && strings.Contains(text, call.Lacks) {
			c.tb.Errorf("%+v: got %d %s", call, resp.StatusCode, text)
		}
	}
}
