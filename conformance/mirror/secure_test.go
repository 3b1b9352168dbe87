package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

func TestSecureWeirSource(t *testing.T) {
	t.Parallel()
	ca := rig.NewCA(t)
	source := startSecureWeirSite(t, ca)
	testSecureSource(t, ca, source, source.addrs)
}

func TestSecureKafkaSource(t *testing.T) {
	testkit.Soak(t, "it starts Apache Kafka")
	ca, addr := rig.NewCA(t), rig.FreeAddr(t)
	// The test administers the source through the plain listener, and the mirror knows only the other.
	source := startKafkaSiteWith(t, 1, func(n *rig.Node) {
		n.Set(ca.BrokerProperties(t)...)
		n.Set("listeners=PLAINTEXT://"+n.Addr+",SASL_SSL://"+addr+",CONTROLLER://"+n.PeerAddr(), "super.users=User:ANONYMOUS",
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-512",
			"listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;")
	})
	user := kadm.UpsertSCRAM{User: rig.User, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: rig.Password(rig.User)}
	if altered, err := source.adm.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user}); err != nil || altered.Error() != nil {
		t.Fatal(err, altered.Error())
	}
	testSecureSource(t, ca, source, addr)
}

// startSecureWeirSite starts a broker with TLS, SCRAM and the authorizer. The site's clients and commands log in as a super user.
func startSecureWeirSite(t *testing.T, ca *rig.CA) *site {
	s := &site{addrs: rig.FreeAddr(t), login: ca.Login(rig.Admin), toolArgs: []string{"--command-config", ca.ClientProperties(t, rig.Admin)}}
	lines := slices.Concat(ca.BrokerProperties(t), siteSettings(1), []string{
		"log.dirs=" + testkit.Dir(t), "listeners=SASL_SSL://" + s.addrs, "sasl.enabled.mechanisms=SCRAM-SHA-512", "weir.admin.listener=",
		"group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
	})
	s.connect(t)
	file := rig.WriteFile(t, "server.properties", []byte(strings.Join(lines, "\n")))
	rig.Spawn(t, func() bool { return s.client.Ping(t.Context()) == nil }, "server", "--config", file)
	return s
}

// testSecureSource mirrors records, configs, a group and ACLs up to the cutover, as a user who can only read the source.
func testSecureSource(t *testing.T, ca *rig.CA, source *site, addr string) {
	target, p := startSecureWeirSite(t, ca), partitionID{"orders", 0}
	literal := func() *kadm.ACLBuilder { return kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral) }
	rig.Allow(t, source.client,
		literal().Topics("*").Operations(kadm.OpRead, kadm.OpDescribe, kadm.OpDescribeConfigs),
		literal().Groups("*").Operations(kadm.OpDescribe), literal().Clusters().Operations(kadm.OpDescribe))
	source.createTopic(t, p.topic, 1, map[string]string{"retention.ms": "86400000"})
	if err := source.client.ProduceSync(t.Context(), &kgo.Record{Topic: p.topic}, &kgo.Record{Topic: p.topic}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	reader := (&site{addrs: addr, login: ca.Login(rig.User)}).newClient(t, kgo.DisableIdempotentWrite())
	if err := reader.ProduceSync(t.Context(), &kgo.Record{Topic: p.topic}).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Fatalf("a write by the mirror's user: %v, want it denied", err)
	}
	source.commit(t, "billing", p, groupOffset{1, "note"})
	revoked := literal().Topics(p.topic).Allow("User:bob").AllowHosts("*").Operations(kadm.OpDescribeConfigs)
	for _, acl := range []*kadm.ACLBuilder{
		revoked, literal().Topics(p.topic).Allow("User:bob").Operations(kadm.OpRead, kadm.OpWrite),
		literal().Groups("billing").Allow("User:bob").Operations(kadm.OpRead),
		kadm.NewACLs().ResourcePatternType(kadm.ACLPatternPrefixed).Topics("ord").Deny("User:bob").Operations(kadm.OpDelete),
		literal().Topics("other").Allow("User:bob").Operations(kadm.OpRead),
	} {
		if _, err := source.adm.CreateACLs(t.Context(), acl); err != nil {
			t.Fatal(err)
		}
	}

	if _, err := target.mirror(t.Context(), "create", "m", "--source", addr, "--source-config", rig.NewCA(t).ClientProperties(t, rig.User)); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("a mirror that does not trust the source: %v, want an error about the certificate", err)
	}
	target.mustMirror(t, "create", "m", "--source", addr, "--source-config", ca.ClientProperties(t, rig.User), "--topics", p.topic, "--acls")
	runner := target.startRunner(t)
	target.awaitLog(t, p, source.mustRead(t, p, true))
	want := []string{"ALLOW READ GROUP billing", "ALLOW READ TOPIC orders", "ALLOW WRITE TOPIC orders", "DENY DELETE TOPIC ord"}
	target.awaitACLs(t, append([]string{"ALLOW DESCRIBE_CONFIGS TOPIC orders"}, want...))
	if _, err := source.adm.DeleteACLs(t.Context(), revoked); err != nil {
		t.Fatal(err)
	}
	target.mustMirror(t, "promote", "m", "--quiet", "100ms")
	target.awaitACLs(t, want)

	offsets, err := target.groupOffsets(t.Context(), "billing")
	if err != nil || !maps.Equal(offsets, map[partitionID]groupOffset{p: {1, "note"}}) {
		t.Errorf("the group has the offsets %v (%v)", offsets, err)
	}
	if configs, err := target.configs(t.Context(), p.topic); configs["retention.ms"] != "86400000" {
		t.Errorf("the copy has retention.ms=%s (%v)", configs["retention.ms"], err)
	}
	if password := rig.Password(rig.User); runner.Printed(password) > 0 || strings.Contains(string(target.mustMirror(t, "describe", "m", "-o", "json")), password) {
		t.Error("the password is in the runner's log or the description")
	}
}

// awaitACLs waits until the ACLs of User:bob are the given ones, in sorted order.
func (s *site) awaitACLs(t *testing.T, want []string) {
	t.Helper()
	filter := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations(kadm.OpAny).
		Allow("User:bob").AllowHosts().Deny("User:bob").DenyHosts()
	rig.Eventually(t, "the ACLs", func(ctx context.Context) error {
		results, err := s.adm.DescribeACLs(ctx, filter)
		var got []string
		for _, result := range results {
			for _, acl := range result.Described {
				got = append(got, fmt.Sprint(acl.Permission, " ", acl.Operation, " ", acl.Type, " ", acl.Name))
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return errors.Join(err, fmt.Errorf("got %q, want %q", got, want))
		}
		return nil
	})
}
