//go:build integration

package deploytest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/internal/runtime/commit"
)

func TestNewAppKeepsItsTransactions(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.put("in", "a=1")
	first, second, done := c.newApp(copying), c.newApp(copying), make(chan error)
	go func() { done <- first.Run(t.Context()) }()
	must(t, errors.Join(second.Run(t.Context()), <-done))
	c.wantRules(saved.NewRules)
	c.put("in", "b=2")
	wantWarnings(t, c.run(copying, atLeastOnce), "")
	if c.wantOutput("a=1 b=2") {
		t.Error("an app that has opted out used a transaction")
	}
	c.put("in", "c=3")
	if c.run(copying); !c.wantOutput("a=1 b=2 c=3") {
		t.Error("a new app used no transaction")
	}
}

// The state is that of an app which has no saved rules, and has never used transactions.
func TestAppThatRanAtLeastOnceContinuesExactlyOnce(t *testing.T) {
	t.Parallel()
	for name, declare := range topologies {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			c.put("in", "a=1")
			c.run(declare, atLeastOnce)
			c.forget(saved.RulesKey)
			c.put("in", "a=2")
			if wantWarnings(t, c.run(declare), ""); !c.wantOutput("a=1 a=2") {
				t.Error("the app used no transaction")
			}
			c.wantRules(saved.NewRules &^ saved.MarksReplays &^ saved.EqualKeys)
		})
	}
}

func TestAppWithoutTransactionsSkipsAbortedInput(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.commit(0, "") // it has run, and has no rules
	writer, err := c.app.Cluster.Client(t.Context(), kgo.TransactionalID("writer"))
	must(t, err)
	defer writer.Close()
	must(t, writer.BeginTransaction())
	must(t, kafka.Produce(t.Context(), writer, &kgo.Record{Topic: "in", Key: []byte("aborted")}))
	must(t, writer.EndTransaction(t.Context(), kgo.TryAbort))
	c.put("in", "a=1")
	c.run(copying, atLeastOnce)
	c.wantOutput("a=1")
}

func TestChangelogsShowWhetherAnAppWithoutRulesMayReplay(t *testing.T) {
	t.Parallel()
	for want, guarantee := range map[saved.Rules]func(*streams.Config){saved.NewRules &^ saved.MarksReplays: atLeastOnce, saved.NewRules: exactlyOnce} {
		c := newCluster(t)
		c.put("in", "a=1")
		c.run(counting, guarantee)
		c.forget(saved.RulesKey)
		c.run(counting)
		c.wantRules(want &^ saved.EqualKeys)
	}
}

func TestAppIsRefusedIfItsConfigExcludesTransactions(t *testing.T) {
	t.Parallel()
	old := kversion.Stable()
	old.SetMaxKeyVersion(int16(kmsg.TxnOffsetCommit), 2)
	for want, change := range map[string]func(*streams.Config){
		"ClientOptions":              func(c *streams.Config) { c.ClientOptions = []kgo.Opt{kgo.DisableIdempotentWrite()} },
		"MaxVersions":                func(c *streams.Config) { c.ClientOptions = []kgo.Opt{kgo.MaxVersions(old)} },
		"transaction.max.timeout.ms": func(c *streams.Config) { c.TransactionTimeout = time.Hour },
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			c.put("in", "a=1")
			c.wantError(c.newApp(counting, change), want, "DisableTransactions")
			c.run(counting, change, atLeastOnce)
			c.put("in", "a=1")
			if wantWarnings(t, c.run(counting), ""); !c.wantOutput("a=1 a=2") {
				t.Error("the app used no transaction")
			}
		})
	}
}

// wantError runs an app that has to fail before it writes a result, with an error that has all of parts.
func (c *cluster) wantError(app *streams.App, parts ...string) error {
	c.t.Helper()
	err := app.Run(c.t.Context())
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) || c.end("out") > 0 {
			c.t.Fatalf("got %v and %d results, want an error with %q", err, c.end("out"), part)
		}
	}
	return err
}

func TestTopologyMayNotUseItsTopologyTopic(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.wantError(c.newApp(func(b *streams.Builder) { countFrom(b, c.app.Topic()) }), c.app.Topic(), "another name")
	c.wantError(c.newApp(func(b *streams.Builder) { streams.From(b, "in", text, text).To(c.app.Topic(), text, text) }), "another name")
}

func TestAppWithFewACLs(t *testing.T) {
	t.Parallel()
	s := testcluster.StartSecure(t, map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"})
	admin, err := kafka.FromProperties(s.Properties(testcluster.Admin), nil)
	must(t, err)
	c := clusterAt(t, kafka.Cluster{Brokers: s.Brokers, Options: admin.Options})
	c.config.ClientProperties = s.AddUser(t, "ann")
	allow := func(acls *kadm.ACLBuilder, operations ...kadm.ACLOperation) {
		_, err := c.adm.CreateACLs(t.Context(), acls.Operations(operations...).Allow("User:ann"))
		must(t, err)
	}
	topics := func(names ...string) *kadm.ACLBuilder {
		return kadm.NewACLs().Topics(names...).ResourcePatternType(kadm.ACLPatternLiteral)
	}
	allow(topics("in", "out").Groups("app"), kadm.OpRead, kadm.OpWrite)
	c.put("in", "a=1")
	for _, operation := range []kadm.ACLOperation{kadm.OpRead, kadm.OpCreate, kadm.OpWrite} {
		c.wantError(c.newApp(copying, atLeastOnce), "Create, Read and Write", c.app.Topic())
		allow(topics(c.app.Topic()), operation)
	}
	err = c.wantError(c.newApp(copying), "Write on the transactional ids", "DisableTransactions")
	if !errors.Is(err, kerr.TransactionalIDAuthorizationFailed) {
		t.Errorf("the error has lost its cause: %v", err)
	}

	allow(kadm.NewACLs().TransactionalIDs("app-").ResourcePatternType(kadm.ACLPatternPrefixed), kadm.OpWrite)
	c.putAt(time.Now().AddDate(0, 0, -8), "in", "b=2")
	if wantWarnings(t, c.run(copying), ""); !c.wantOutput("a=1 b=2") {
		t.Error("no transaction")
	}
	_, err = kafka.Check(c.adm.DeleteRecords(t.Context(), kadm.Offsets{"out": {0: {Topic: "out", At: c.stableEnd()}}}))
	must(t, err)
	c.putAt(time.Now().AddDate(0, 0, -8), "in", "c=3")
	c.refused(copying, "lacks DescribeConfigs")
}

// A run without transactions has sent the row b, and crashed before it logged it. The deletion of b looks redundant to the next run.
func TestSwitchToTransactionsAfterACrash(t *testing.T) {
	t.Parallel()
	asEarlierRelease := func(c *cluster) {
		c.forget(saved.RulesKey)
		c.commit(c.end("in"), commit.Metadata{}.Encode())
	}
	for name, before := range map[string]func(c *cluster){
		"this release": func(c *cluster) {
			c.put("in", "a=hidden")
			c.run(filtering)
			c.put("in", "=no key") // the changelog still ends with a transaction
			c.run(filtering, atLeastOnce)
		},
		"earlier release": func(c *cluster) {
			c.put("in", "a=hidden")
			c.run(filtering, atLeastOnce)
			asEarlierRelease(c)
		},
		"first run of an earlier release": asEarlierRelease,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			before(c)
			c.put("in", "b=1", "b=", "d=hidden")
			c.put("out", "b=1")
			c.run(filtering, exactlyOnce)
			c.put("in", "c=1", "c=") // the replay is over
			c.run(filtering, exactlyOnce)
			c.wantOutput("b=1 b= d=")
		})
	}
}

func TestSwitchFromTransactionsAfterACrash(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.put("in", "a=1")
	c.run(regrouping)
	crashed, err := c.app.Cluster.Client(context.WithoutCancel(t.Context()), kgo.TransactionalID("app-crashed-0"))
	must(t, err)
	defer crashed.Close()
	must(t, crashed.BeginTransaction())
	must(t, kafka.Produce(t.Context(), crashed,
		&kgo.Record{Topic: changelog, Key: []byte("a")}, &kgo.Record{Topic: "app-rows-repartition", Key: []byte("a"), Value: []byte("1")}))
	c.put("in", "a=1")
	c.run(regrouping, atLeastOnce, func(config *streams.Config) {
		config.OnRestore = func(streams.RestoreEvent) { _ = crashed.EndTransaction(t.Context(), kgo.TryAbort) } // as its timeout would
	})
	c.wantOutput("a=1 a=2")
}
