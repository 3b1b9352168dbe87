package rig

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// StartShardedMongoDB starts a config server, the shards "s0" and "s1" of one member each, and a mongos, and kills them when the test
// ends. The only member of the result is the mongos, which cannot be started again. args are for the shards.
func StartShardedMongoDB(t testing.TB, args ...string) *MongoDB {
	t.Helper()
	m := NewMongoDB(0).withMongos(t, startNamedSet(t, "config0", "--configsvr"))
	for _, name := range []string{"s0", "s1"} {
		shard := startNamedSet(t, name, append([]string{"--shardsvr", "--setParameter=orphanCleanupDelaySecs=1"}, args...)...)
		retryAdmin(t, m.Client, bson.D{{Key: "addShard", Value: shard}})
	}
	return m
}

// startNamedSet starts a replica set of one member, and returns it as "name/host:port".
func startNamedSet(t testing.TB, name string, args ...string) string {
	t.Helper()
	if os.Getenv("MONGOBIN") == "" {
		testkit.SkipMissing(t, "MONGOBIN is not set to the directory of mongod")
	}
	// A mongos holds back an event until each shard has passed its time, which takes an idle one 10 s by default.
	d := NewMongoDB(0, append(args, "--replSet="+name, "--setParameter=periodicNoopIntervalSecs=1")...).Members[0]
	d.Addr, d.Dir, d.Log = FreeAddr(t), testkit.Dir(t), filepath.Join(testkit.Dir(t), "log")
	t.Cleanup(d.Kill)
	d.Start(t)
	client, err := d.connect()
	if err != nil {
		t.Fatal(err)
	}
	defer disconnect(client)
	retryAdmin(t, client, bson.D{{Key: "replSetInitiate", Value: bson.M{"_id": name, "members": bson.A{bson.M{"_id": 0, "host": d.Addr}}}}})
	return name + "/" + d.Addr
}

// withMongos runs a mongos as the only member, and connects to it.
func (m *MongoDB) withMongos(t testing.TB, configServer string) *MongoDB {
	t.Helper()
	d := m.Members[0]
	d.Addr, d.Log = FreeAddr(t), filepath.Join(testkit.Dir(t), "log")
	_, port, err := net.SplitHostPort(d.Addr)
	if err != nil {
		t.Fatal(err)
	}
	d.cmd = exec.Command(filepath.Join(os.Getenv("MONGOBIN"), "mongos"), "--configdb="+configServer, "--bind_ip=127.0.0.1", "--port="+port,
		"--logpath="+d.Log, "--nounixsocket", "--quiet", "--setParameter=diagnosticDataCollectionEnabled=false")
	d.cmd.SysProcAttr = killedWithParent()
	if err := d.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	d.exited = make(chan struct{})
	go func() {
		_ = d.cmd.Wait() // await reports an early exit with the log
		close(d.exited)
	}()
	m.once.Do(func() {
		if m.err = d.await(); m.err == nil {
			m.Client, m.err = mongo.Connect(options.Client().ApplyURI(m.URI() + "&w=majority"))
		}
	})
	return m.useOnce(t)
}

// retryAdmin runs a command until the server has got far enough to accept it.
func retryAdmin(t testing.TB, client *mongo.Client, command bson.D) {
	t.Helper()
	if err := RetryFor(t.Context(), time.Minute, func(ctx context.Context) error {
		const alreadyInitialized = 23 // an attempt that timed out has succeeded
		err := client.Database("admin").RunCommand(ctx, command).Err()
		if e, ok := errors.AsType[mongo.CommandError](err); ok && e.Code == alreadyInitialized {
			return nil
		}
		return err
	}); err != nil {
		t.Fatalf("%s: %v", command[0].Key, err)
	}
}
