package databases

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"

	"github.com/weirstream/weir/conformance/rig"
)

// TestSecureKafka runs connectors, commands and a streams application on an Apache Kafka that requires TLS and SASL.
func TestSecureKafka(t *testing.T) {
	c := rig.StartSecureKafka(t)
	kinds := allKinds()
	if !*large {
		kinds = kinds[:1]
	}
	forEachDatabase(t, kinds, func(t *testing.T, from *database) { killWorkers(t, c, from) })
	testRuntimeOn(t, c)
	t.Run("commands", func(t *testing.T) { secureCommands(t, c) })
	t.Run("streams", func(t *testing.T) { secureStreams(t, c) })
}

func secureCommands(t *testing.T, c *rig.Cluster) {
	file := filepath.Join(t.TempDir(), "client.properties")
	configure := func(lines []string) {
		if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	weir := func(input string, args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), rig.Binary(), args...)
		var output bytes.Buffer
		cmd.Stdin, cmd.Stderr = strings.NewReader(input), &output
		out, err := cmd.Output()
		if err != nil {
			err = errors.New(output.String())
		}
		return string(out), err
	}
	configure(c.Lines())
	for _, step := range []struct{ input, args, want string }{
		{"", "topic create greetings", ""},
		{"hello\nworld\n", "produce greetings", ""},
		{"", "consume greetings --exit", "hello\nworld\n"},
		{"", "topic list", "greetings"},
	} {
		got, err := weir(step.input, append(strings.Fields(step.args), "--command-config", file)...)
		if err != nil || !strings.Contains(got, step.want) {
			t.Errorf("%s: %q, %v, want %q", step.args, got, err, step.want)
		}
	}
	for name, wrong := range map[string]struct{ property, value, want string }{
		"password":  {"sasl.jaas.config", strings.Replace(c.Properties["sasl.jaas.config"], "secret", "guess", 1), "SASL_AUTHENTICATION_FAILED"},
		"protocol":  {"security.protocol", "PLAINTEXT", "plaintext connection speaking to a tls endpoint"},
		"authority": {"ssl.truststore.location", "", "certificate signed by unknown authority"},
	} {
		other := &rig.Cluster{Properties: maps.Clone(c.Properties)}
		other.Properties[wrong.property] = wrong.value
		configure(other.Lines())
		if got, err := weir("", "topic", "list", "--command-config", file); err == nil || !strings.Contains(err.Error(), wrong.want) {
			t.Errorf("with a wrong %s: %q, %v, want an error with %q", name, got, err, wrong.want)
		}
	}
}

func secureStreams(t *testing.T, c *rig.Cluster) {
	b := streams.NewBuilder()
	text := serde.String()
	streams.MapValues(streams.From(b, "lower", text, text), func(_, v string) string { return strings.ToUpper(v) }).To("upper", text, text)
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	cl := c.Client(t, kgo.AllowAutoTopicCreation(), kgo.ConsumeTopics("upper"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	for _, topic := range []string{"lower", "upper"} {
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("hello")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	app, err := streams.NewApp(topology, streams.Config{
		ApplicationID: "uppercase", Brokers: []string{c.Addr()}, StateDir: t.TempDir(),
		Guarantee: streams.ExactlyOnceV2, ClientProperties: c.Properties,
	})
	if err != nil {
		t.Fatal(err)
	}
	running, end := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- app.Run(running) }()
	for received := false; !received; {
		if ctx.Err() != nil {
			t.Error("no output record within a minute")
			break
		}
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { received = received || string(r.Value) == "HELLO" })
	}
	end()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
