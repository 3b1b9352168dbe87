package rig

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

const replicaSet = "rs"

// MongoDB is a standalone server or a replica set, run from the programs in $MONGOBIN. Failpoints and other test commands are enabled.
type MongoDB struct {
	Members []*Mongod
	// Client is connected to all members, with the write concern "majority". On a secured server it logs in as [Admin].
	Client *mongo.Client

	replicated bool
	ca         *CA // nil unless it is secured
	dir        string
	once       sync.Once
	err        error
	keep       atomic.Bool // a test that used the servers has failed
}

// Mongod is a member of a [MongoDB].
type Mongod struct {
	Addr string
	Dir  string   // the data directory, which a test may copy, replace or remove while the member is down
	Log  string   // the file that receives its output
	Args []string // additional program arguments, for the next start

	set    *MongoDB
	cmd    *exec.Cmd
	exited chan struct{}
}

// NewMongoDB returns a replica set of that many members, or a standalone server for 0, with additional arguments for mongod such as
// "--oplogSize=1". It is for sharing within a package: each test calls [MongoDB.Use], and TestMain calls [MongoDB.Close].
func NewMongoDB(members int, args ...string) *MongoDB {
	m := &MongoDB{replicated: members > 0}
	for range max(members, 1) {
		m.Members = append(m.Members, &Mongod{set: m, Args: slices.Clone(args)})
	}
	return m
}

// StartMongoDB is like [NewMongoDB], but starts the servers, and closes them when the test ends.
func StartMongoDB(t testing.TB, members int, args ...string) *MongoDB {
	t.Helper()
	return NewMongoDB(members, args...).useOnce(t)
}

// StartSecureMongoDB is like [StartMongoDB], but requires TLS with a certificate from ca, and a login. Client certificates are optional.
// The only user is [Admin], with the role root and its [Password].
func StartSecureMongoDB(t *testing.T, ca *CA, members int, args ...string) *MongoDB {
	t.Helper()
	m := NewMongoDB(members, append([]string{
		"--keyFile=" + WriteFile(t, "key", []byte("sharedByTheMembers")), "--tlsMode=requireTLS", "--tlsCAFile=" + ca.File,
		"--tlsCertificateKeyFile=" + ca.Issue(t, "mongod"), "--tlsAllowConnectionsWithoutCertificates",
	}, args...)...)
	m.ca = ca
	return m.useOnce(t)
}

func (m *MongoDB) useOnce(t testing.TB) *MongoDB {
	t.Helper()
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m.Use(t)
}

// Use starts the servers on the first call, and returns m once it takes writes. It skips the test if $MONGOBIN is not set.
func (m *MongoDB) Use(t testing.TB) *MongoDB {
	t.Helper()
	if os.Getenv("MONGOBIN") == "" {
		testkit.SkipMissing(t, "MONGOBIN is not set to the directory of mongod")
	}
	m.once.Do(func() { m.err = m.start() })
	keepOnFailure(t, &m.keep, "MongoDB", m.dir)
	if m.err != nil {
		t.Fatal(m.err)
	}
	return m
}

// Close kills the servers, if they were started, and removes their files unless a test that used them has failed.
func (m *MongoDB) Close() error {
	if m.Client != nil {
		disconnect(m.Client)
	}
	for _, member := range m.Members {
		member.Kill()
	}
	if m.keep.Load() {
		return nil
	}
	return os.RemoveAll(m.dir) // it may be ""
}

// URI returns the connection string, without credentials and TLS options. It ends in a query, so "&option=value" can be appended.
func (m *MongoDB) URI() string {
	var hosts []string
	for _, member := range m.Members {
		hosts = append(hosts, member.Addr)
	}
	query := "directConnection=true"
	if m.replicated {
		query = "replicaSet=" + replicaSet
	}
	return "mongodb://" + strings.Join(hosts, ",") + "/?" + query
}

// SecureURI returns the connection string with which a user of the database admin logs in to a secured server.
func (m *MongoDB) SecureURI(user string) string {
	login := "//" + url.UserPassword(user, Password(user)).String() + "@"
	return strings.Replace(m.URI(), "//", login, 1) + "&tls=true&tlsCAFile=" + url.QueryEscape(m.ca.File)
}

// Primary waits until a member takes writes, and returns it.
func (m *MongoDB) Primary(t testing.TB) *Mongod {
	t.Helper()
	primary, err := m.primary()
	if err != nil {
		t.Fatal(err)
	}
	return primary
}

// StepDown makes the primary step down, and waits for the election. The only member of a set is elected again.
func (m *MongoDB) StepDown(t testing.TB) {
	t.Helper()
	// The server refuses while no secondary has caught up.
	if err := RetryFor(t.Context(), time.Minute, func(ctx context.Context) error {
		return m.Client.Database("admin").RunCommand(ctx, bson.D{
			{Key: "replSetStepDown", Value: 2},
			{Key: "secondaryCatchUpPeriodSecs", Value: min(1, len(m.Members)-1)},
			{Key: "force", Value: len(m.Members) == 1},
		}).Err()
	}); err != nil {
		t.Fatal("step down: ", err)
	}
	m.Primary(t)
}

func (m *MongoDB) primary() (primary *Mongod, err error) {
	err = RetryFor(context.Background(), 2*time.Minute, func(ctx context.Context) error {
		var hello struct {
			Me       string
			Writable bool `bson:"isWritablePrimary"`
		}
		if err := m.Client.Database("admin").RunCommand(ctx, bson.D{{Key: "hello", Value: 1}}).Decode(&hello); err != nil {
			return err
		}
		i := slices.IndexFunc(m.Members, func(member *Mongod) bool { return !m.replicated || member.Addr == hello.Me })
		if i < 0 || !hello.Writable {
			return errors.New("MongoDB has no primary")
		}
		primary = m.Members[i]
		return nil
	})
	return primary, err
}

func (m *MongoDB) start() (err error) {
	if m.dir, err = os.MkdirTemp("", "weir-mongodb"); err != nil {
		return err
	}
	for i, member := range m.Members {
		member.Dir = filepath.Join(m.dir, fmt.Sprint(i))
		member.Log = member.Dir + ".log"
		if member.Addr, err = env.FreeAddr(); err != nil {
			return err
		}
		if err := member.launch(); err != nil {
			return err
		}
	}
	for _, member := range m.Members {
		if err := member.await(); err != nil {
			return err
		}
	}
	if err := m.initialize(); err != nil {
		return err
	}
	uri := m.URI()
	if m.ca != nil {
		uri = m.SecureURI(Admin)
	}
	if m.Client, err = mongo.Connect(options.Client().ApplyURI(uri + "&w=majority&heartbeatFrequencyMS=500")); err != nil {
		return err
	}
	_, err = m.primary()
	return err
}

// initialize forms the replica set and creates the first user. MongoDB allows both without a login from the same host.
func (m *MongoDB) initialize() error {
	client, err := m.Members[0].connect()
	if err != nil {
		return err
	}
	defer disconnect(client)
	run := func(command bson.D) error {
		return RetryFor(context.Background(), time.Minute, func(ctx context.Context) error {
			err := client.Database("admin").RunCommand(ctx, command).Err()
			if refusal, ok := errors.AsType[mongo.CommandError](err); ok && refusal.Name == "AlreadyInitialized" {
				return nil // an attempt that timed out has succeeded
			}
			return err
		})
	}
	if m.replicated {
		var members []bson.M
		for i, member := range m.Members {
			members = append(members, bson.M{"_id": i, "host": member.Addr})
		}
		settings := bson.M{"electionTimeoutMillis": 1500, "heartbeatIntervalMillis": 200, "catchUpTimeoutMillis": 1000}
		if err := run(bson.D{{Key: "replSetInitiate", Value: bson.M{"_id": replicaSet, "members": members, "settings": settings}}}); err != nil {
			return fmt.Errorf("form the replica set: %w", err)
		}
	}
	if m.ca == nil {
		return nil
	}
	if m.Client, err = mongo.Connect(options.Client().ApplyURI(m.URI()).SetTLSConfig(m.ca.TLS())); err != nil {
		return err
	}
	defer disconnect(m.Client)
	if _, err := m.primary(); err != nil {
		return err
	}
	return m.Client.Database("admin").RunCommand(context.Background(), bson.D{
		{Key: "createUser", Value: Admin}, {Key: "pwd", Value: Password(Admin)}, {Key: "roles", Value: bson.A{"root"}},
	}).Err()
}

// disconnect closes a client without waiting for a server that is down.
func disconnect(client *mongo.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	_ = client.Disconnect(ctx) // the connections are closed in any case
}

// Start starts a member that is down, and waits until it responds. [MongoDB.Primary] waits for an election.
func (d *Mongod) Start(t testing.TB) {
	t.Helper()
	err := d.launch()
	if err == nil {
		err = d.await()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Stop shuts the member down cleanly, if it runs, and waits for it.
func (d *Mongod) Stop() { d.signal(syscall.SIGTERM) }

// Kill sends SIGKILL to the member, if it runs, and waits for it.
func (d *Mongod) Kill() { d.signal(syscall.SIGKILL) }

func (d *Mongod) signal(signal syscall.Signal) {
	if d.exited != nil {
		_ = d.cmd.Process.Signal(signal) // it may have exited already
		<-d.exited
	}
}

func (d *Mongod) launch() error {
	_, port, err := net.SplitHostPort(d.Addr)
	if err = errors.Join(err, os.MkdirAll(d.Dir, 0o700)); err != nil {
		return err
	}
	log, err := os.OpenFile(d.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	args := []string{
		"--dbpath=" + d.Dir, "--bind_ip=127.0.0.1", "--port=" + port, "--nounixsocket", "--quiet", "--wiredTigerCacheSizeGB=0.25",
		"--wiredTigerEngineConfigString=log=(file_max=10MB,prealloc=false)", // by default, the journal takes 200 MB
		"--setParameter=enableTestCommands=1", "--setParameter=diagnosticDataCollectionEnabled=false",
		"--setParameter=shutdownTimeoutMillisForSignaledShutdown=100",
	}
	if d.set.replicated {
		args = append(args, "--replSet="+replicaSet)
	}
	cmd, exited := exec.Command(filepath.Join(os.Getenv("MONGOBIN"), "mongod"), append(args, d.Args...)...), make(chan struct{})
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = killedWithParent()
	if err := cmd.Start(); err != nil {
		return err
	}
	d.cmd, d.exited = cmd, exited
	go func() {
		_ = cmd.Wait() // await reports an early exit with the log
		close(exited)
	}()
	return nil
}

// await waits until the member listens.
func (d *Mongod) await() error {
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); {
		if conn, err := net.Dial("tcp", d.Addr); err == nil {
			return conn.Close()
		}
		select {
		case <-d.exited:
			deadline = time.Now()
		case <-time.After(20 * time.Millisecond):
		}
	}
	output, _ := os.ReadFile(d.Log)
	return fmt.Errorf("mongod did not start:\n%s", output[max(0, len(output)-4000):])
}

// connect returns a client of this member alone, without a login.
func (d *Mongod) connect() (*mongo.Client, error) {
	settings := options.Client().SetHosts([]string{d.Addr}).SetDirect(true)
	if d.set.ca != nil {
		settings.SetTLSConfig(d.set.ca.TLS())
	}
	return mongo.Connect(settings)
}
