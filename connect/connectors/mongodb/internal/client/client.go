// Package client connects the MongoDB source and sink to their server.
package client

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

const (
	// selectionTimeout covers an ordinary election. The driver's 30 s would delay the status of a server that is down.
	selectionTimeout = 15 * time.Second
	// connectTimeout is Java's default. It also limits the heartbeats by which the driver notices a frozen server.
	connectTimeout = 10 * time.Second
	// discoveryTimeout is how long the members of a replica set may take to answer before its only seed is used directly.
	discoveryTimeout = 3 * time.Second
	closeTimeout     = time.Second
)

// Client is a connected client.
type Client struct {
	*mongo.Client
	Hello
	// Options are those of the connection string, such as its write concern.
	Options *options.ClientOptions
	// Close disconnects.
	Close func() error

	ignored string // a sentence on the options that have no effect, or ""
}

// Hello is the server's description of itself.
type Hello struct {
	SetName        string `bson:"setName"`
	Message        string `bson:"msg"`
	MaxWireVersion int    `bson:"maxWireVersion"` // 21 is MongoDB 7.0
	Me             string `bson:"me"`             // its address in the replica set's configuration
	Topology       struct {
		Process bson.ObjectID `bson:"processId"`
	} `bson:"topologyVersion"`
}

// IsSharded reports whether the server is a mongos.
func (h Hello) IsSharded() bool { return h.Message == "isdbgrid" }

// IsStandalone reports whether the server has no oplog, and so no change streams or transactions.
func (h Hello) IsStandalone() bool { return h.SetName == "" && !h.IsSharded() }

// Connect connects and logs in. log may be nil.
func Connect(ctx context.Context, c plugin.Config, log *slog.Logger) (*Client, error) {
	o, err := newOptions(c)
	if err != nil {
		return nil, err
	}
	ignored, err := applyOtherOptions(o.GetURI(), o.TLSConfig)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", URIKey, err)
	}
	cl, err := openPrimary(ctx, o, log)
	switch {
	case err == nil:
		cl.ignored = ignored
	case ignored != "":
		err = fmt.Errorf("%w. %s", err, ignored)
	}
	return cl, err
}

func openPrimary(ctx context.Context, o *options.ClientOptions, log *slog.Logger) (*Client, error) {
	if len(o.Hosts) > 1 || o.ReplicaSet != nil || o.Direct != nil || o.LoadBalanced != nil || strings.HasPrefix(o.GetURI(), "mongodb+srv") {
		return open(ctx, o)
	}
	// Java's driver connects directly to a single host, which then works behind a mapped port. Only discovery follows an
	// election, so it is preferred if it works.
	direct, err := open(ctx, new(*o).SetDirect(true))
	if err != nil || direct.SetName == "" {
		return direct, err
	}
	discovered, err := discover(ctx, o, direct.Hello)
	if err == nil {
		_ = direct.Close() // it has no work to lose
		return discovered, nil
	}
	if log != nil {
		log.Warn("the replica set's primary cannot be reached under its own name; using only the host of connection.uri", slog.Any("error", err))
	}
	return direct, nil
}

// discover connects to the replica set of a member. Behind a mapped port, the names in the set's configuration may lead to other servers,
// even to a set of the same name. So the member must be found under its own name first, and without the password.
func discover(ctx context.Context, o *options.ClientOptions, member Hello) (*Client, error) {
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	anonymous := new(*o).SetHosts([]string{member.Me}).SetDirect(true)
	anonymous.Auth = nil
	named, err := open(ctx, anonymous)
	if err != nil {
		return nil, err
	}
	_ = named.Close() // it has no work to lose
	if named.Topology != member.Topology {
		return nil, fmt.Errorf("%s is another server", member.Me)
	}
	return open(ctx, new(*o).SetReplicaSet(member.SetName))
}

func open(ctx context.Context, o *options.ClientOptions) (*Client, error) {
	driver, err := mongo.Connect(o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", URIKey, err)
	}
	c := &Client{Client: driver, Options: o, Close: Closer(ctx, driver.Disconnect)}
	if err := c.Run(ctx, "admin", bson.D{{Key: "hello", Value: 1}}, &c.Hello); err != nil {
		_ = c.Close() // the first error is the cause
		return nil, fmt.Errorf("connect to %s: %w", strings.Join(o.Hosts, ","), Explain(err))
	}
	return c, nil
}

// Run runs a command with the read preference of the connection string, and decodes its response.
func (c *Client) Run(ctx context.Context, database string, command bson.D, response any) error {
	return c.Database(database).RunCommand(ctx, command, c.CommandOptions()).Decode(response)
}

// CommandOptions gives a command the read preference of the connection string.
func (c *Client) CommandOptions() *options.RunCmdOptionsBuilder {
	if c.Options.ReadPreference == nil {
		return options.RunCmd().SetReadPreference(readpref.Primary())
	}
	return options.RunCmd().SetReadPreference(c.Options.ReadPreference)
}

// Closer returns a function that closes a client or a cursor, also after ctx has ended. It does not wait long for a server that is down.
func Closer(ctx context.Context, closeIt func(context.Context) error) func() error {
	return func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
		defer cancel()
		return closeIt(ctx)
	}
}

func newOptions(c plugin.Config) (*options.ClientOptions, error) {
	o := options.Client().SetAppName("weir").SetServerSelectionTimeout(selectionTimeout).SetConnectTimeout(connectTimeout).
		ApplyURI(strings.TrimSpace(c.String(URIKey)))
	if err := o.Validate(); err != nil {
		if strings.Contains(c.String(URIKey), "@") {
			err = fmt.Errorf("%w; in a user name or a password, write the characters : / ? # @ %% as %%3A %%2F %%3F %%23 %%40 %%25", err)
		}
		return nil, fmt.Errorf("%s: %w", URIKey, err)
	}
	if o.Auth != nil && !slices.Contains([]string{"", "SCRAM-SHA-1", "SCRAM-SHA-256", "MONGODB-X509", "PLAIN"}, strings.ToUpper(o.Auth.AuthMechanism)) {
		return nil, fmt.Errorf("%s: authMechanism=%s is not supported; log in with SCRAM or X.509", URIKey, o.Auth.AuthMechanism)
	}
	if c.Has("server.api.version") {
		o.SetServerAPIOptions(options.ServerAPI(options.ServerAPIVersion1))
	}
	return o, addStores(c, o.TLSConfig)
}

// addStores adds the trust store and the key store to a TLS configuration, which is nil if TLS is off.
func addStores(c plugin.Config, config *tls.Config) (err error) {
	const trust, keys = "connection.ssl.truststore", "connection.ssl.keystore"
	if config == nil && (c.Has(trust) || c.Has(keys)) {
		return fmt.Errorf("a trust store or a key store is set, but TLS is off; add tls=true to %s", URIKey)
	}
	if c.Has(trust) {
		if config.RootCAs, err = database.ReadRoots(c.String(trust), c.String(trust+"Password")); err != nil {
			return fmt.Errorf("%s: %w", trust, err)
		}
	}
	if c.Has(keys) {
		if config.Certificates, err = database.ReadKeyStore(c.String(keys), c.String(keys+"Password"), ""); err != nil {
			return fmt.Errorf("%s: %w", keys, err)
		}
	}
	return nil
}
