package conformance

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
	kgooauth "github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	kgoscram "github.com/twmb/franz-go/pkg/sasl/scram"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/xdg-go/scram"

	"github.com/weirstream/weir/conformance/rig"
)

// runJob runs a job with one client, and returns the output of a tool and the error that the client reported.
type runJob func(t *testing.T, j job) (string, error)

const jobTimeout = time.Minute

// secureClient is a client of [TestSecureClients].
type secureClient struct {
	name  string
	start func(t *testing.T) runJob
	// Patterns of its errors for a wrong secret and for missing ACLs.
	loginError, topicError, groupError string
	// tokenError is its error for a refused token, if that is not loginError: RFC 7628 refuses with a challenge, which
	// these clients do not answer.
	tokenError                            string
	noTokens, reauthenticates, javaStores bool
	// ignoresMetadataErrors is set for a client that can retry until its timeout when Metadata denies its topic.
	ignoresMetadataErrors bool
}

func secureClients() []secureClient {
	const debian = "/usr/bin/python3"
	const rdLogin = "SASL authentication error: Authentication failed"
	const rdTopic, rdGroup = "Topic authorization failed", "Group authorization failed"
	return []secureClient{
		{
			name: "Java", start: startJava, reauthenticates: true, javaStores: true,
			loginError: "SaslAuthenticationException", topicError: "TopicAuthorizationException", groupError: "GroupAuthorizationException",
		},
		{
			name: "franz-go", start: func(*testing.T) runJob { return runFranz }, reauthenticates: true,
			loginError: "SASL_AUTHENTICATION_FAILED", topicError: "TOPIC_AUTHORIZATION_FAILED", groupError: "GROUP_AUTHORIZATION_FAILED",
		},
		{
			name: "sarama", start: func(*testing.T) runJob { return runSarama }, reauthenticates: true,
			loginError: "SASL Authentication failed", topicError: "not authorized to access this topic",
			groupError: "not authorized to access this group",
		},
		{name: "kcat", start: startKcat, noTokens: true, loginError: rdLogin, topicError: rdTopic, groupError: rdGroup},
		{
			name: "Debian's confluent-kafka", start: func(t *testing.T) runJob { return startPython(t, debian, "confluent_kafka") },
			loginError: rdLogin, topicError: rdTopic, groupError: rdGroup,
		},
		{ // librdkafka re-authenticates since 2.2, which is newer than Debian's
			name: "confluent-kafka", start: func(t *testing.T) runJob { return startFromPyPI(t, "confluent-kafka==2.16.2", "confluent_kafka") },
			loginError: rdLogin, topicError: rdTopic, groupError: rdGroup, reauthenticates: true,
		},
		{ // it uses SaslHandshake v0, where a broker can refuse a login only by closing the connection
			name: "Debian's kafka-python", start: func(t *testing.T) runJob { return startPython(t, debian, "kafka") },
			loginError: "NoBrokersAvailable", topicError: "TopicAuthorizationFailedError", groupError: "GroupAuthorizationFailedError",
			tokenError: "AuthenticationFailedError", ignoresMetadataErrors: true,
		},
		{ // it logs a refused login, and retries until its bootstrap timeout
			name: "kafka-python", start: func(t *testing.T) runJob { return startFromPyPI(t, "kafka-python==3.0.13", "kafka") },
			loginError: "SaslAuthenticationFailedError", topicError: "TopicAuthorizationFailedError", groupError: "GroupAuthorizationFailedError",
			reauthenticates: true, ignoresMetadataErrors: true,
		},
		{ // it drops the error code of FindCoordinator
			name: "kafkajs", start: startKafkaJS, reauthenticates: true,
			loginError: "KafkaJSSASLAuthenticationError", topicError: "Not authorized to access topics",
			groupError: "KafkaJSGroupCoordinatorNotFound", tokenError: "Closed connection",
		},
	}
}

// startDriver starts a program that reads jobs from its input, and writes a line of JSON with the result of each.
func startDriver(t *testing.T, env []string, program ...string) runJob {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program[0], program[1:]...)
	var log bytes.Buffer
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), &log
	jobs, results := json.NewEncoder(orFatal(cmd.StdinPipe())(t)), bufio.NewReader(orFatal(cmd.StdoutPipe())(t))
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Wait() // the end of the test has killed it
		if t.Failed() {
			t.Logf("log of %s:\n%s", program[0], log.Bytes()[max(0, log.Len()-4000):])
		}
	})
	return func(t *testing.T, j job) (string, error) {
		t.Helper()
		defer time.AfterFunc(2*jobTimeout, func() { _ = cmd.Process.Kill() }).Stop()
		if err := jobs.Encode(j); err != nil {
			t.Fatal(err)
		}
		var result struct{ Output, Error string }
		line, err := results.ReadBytes('\n')
		if err = errors.Join(err, json.Unmarshal(line, &result)); err != nil {
			t.Fatalf("%s wrote %q: %v", program[0], line, err)
		}
		if result.Error != "" {
			return "", errors.New(strings.TrimSpace(result.Error + "\n" + result.Output))
		}
		return result.Output, nil
	}
}

func startJava(t *testing.T) runJob {
	t.Helper()
	return startDriver(t, nil, "java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-cp", kafkaLibs(t)+"/*", "testdata/Secure.java")
}

func startPython(t *testing.T, python, module string) runJob {
	t.Helper()
	if err := exec.CommandContext(t.Context(), python, "-c", "import "+module).Run(); err != nil {
		testkit.SkipMissing(t, "the Python module %s is not installed", module)
	}
	return startDriver(t, nil, python, "testdata/secure.py", module)
}

func startFromPyPI(t *testing.T, requirement, module string) runJob {
	t.Helper()
	testkit.Soak(t, "the gate runs Debian's version only")
	return startDriver(t, []string{"PYTHONPATH=" + installFromPyPI(t, requirement)}, "python3", "testdata/secure.py", module)
}

// installFromPyPI installs a Python package in a temporary directory, which it returns.
func installFromPyPI(t *testing.T, requirement string) string {
	t.Helper()
	dir := t.TempDir()
	install := exec.CommandContext(t.Context(), "python3", "-m", "pip", "install", "--target", dir, requirement)
	if out, err := install.CombinedOutput(); err != nil {
		testkit.SkipMissing(t, "pip cannot install %s: %v\n%.300s", requirement, err, out)
	}
	return dir
}

func startKafkaJS(t *testing.T) runJob {
	t.Helper()
	testkit.Soak(t, "the gate runs kafkajs without security only")
	modules := filepath.Join(installKafkaJS(t), "node_modules")
	return startDriver(t, []string{"NODE_PATH=" + modules, "KAFKAJS_NO_PARTITIONER_WARNING=1"}, "node", "testdata/secure.js")
}

// values returns the values that a job produces or expects.
func (j job) values() []string {
	all := make([]string, j.Records)
	for i := range all {
		all[i] = strconv.Itoa(i)
	}
	return all
}

func (j job) check(got []string) error {
	if got, want := strings.Join(got, " "), strings.Join(j.values(), " "); got != want {
		return fmt.Errorf("read %q, want %q", got, want)
	}
	return nil
}

func (j job) pause() { time.Sleep(time.Duration(j.PauseMs) * time.Millisecond) }

func (j job) tls(t *testing.T) *tls.Config {
	t.Helper()
	c := &tls.Config{RootCAs: x509.NewCertPool()}
	c.RootCAs.AppendCertsFromPEM(orFatal(os.ReadFile(j.CA))(t))
	if j.Login == mutualTLS {
		c.Certificates = []tls.Certificate{orFatal(tls.LoadX509KeyPair(j.KeyStore, j.KeyStore))(t)}
	}
	return c
}

func startKcat(t *testing.T) runJob {
	t.Helper()
	if _, err := exec.LookPath("kcat"); err != nil {
		testkit.SkipMissing(t, "kcat is not installed")
	}
	return func(t *testing.T, j job) (string, error) {
		settings := []string{"security.protocol=SASL_SSL", "sasl.mechanism=" + j.Login, "sasl.username=" + j.User, "sasl.password=" + j.Secret}
		if j.Login == mutualTLS {
			settings = []string{"security.protocol=SSL", "ssl.certificate.location=" + j.KeyStore, "ssl.key.location=" + j.KeyStore}
		}
		settings = append(settings, "ssl.ca.location="+j.CA)
		args := []string{"-b", j.Addr, "-F", rig.WriteFile(t, "kcat.conf", []byte(strings.Join(settings, "\n")+"\n"))}
		if j.Action == "produce" {
			args = append(args, "-P", "-t", j.Topic)
		} else {
			args = append(args, "-G", j.Group, "-X", "auto.offset.reset=earliest", "-X", "fetch.wait.max.ms=10", "-e", j.Topic)
		}
		ctx, cancel := context.WithTimeout(t.Context(), jobTimeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, "kcat", args...)
		var log bytes.Buffer
		cmd.Stdin, cmd.Stderr = strings.NewReader(strings.Join(j.values(), "\n")+"\n"), &log
		out, err := cmd.Output()
		switch {
		case ctx.Err() != nil:
			t.Fatalf("kcat did not exit:\n%s", &log)
		case err != nil:
			return "", fmt.Errorf("%w: %s", err, &log)
		case j.Action == "consume":
			return "", j.check(strings.Fields(string(out)))
		}
		return "", nil
	}
}

func runFranz(t *testing.T, j job) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), jobTimeout)
	defer cancel()
	opts := []kgo.Opt{kgo.SeedBrokers(j.Addr), kgo.DialTLSConfig(j.tls(t))}
	switch j.Login {
	case scram256:
		opts = append(opts, kgo.SASL(kgoscram.Auth{User: j.User, Pass: j.Secret}.AsSha256Mechanism()))
	case scram512:
		opts = append(opts, kgo.SASL(kgoscram.Auth{User: j.User, Pass: j.Secret}.AsSha512Mechanism()))
	case plainLogin:
		opts = append(opts, kgo.SASL(plain.Auth{User: j.User, Pass: j.Secret}.AsMechanism()))
	case oauth:
		opts = append(opts, kgo.SASL(kgooauth.Auth{Token: j.Secret}.AsMechanism()))
	}
	if j.Action == "consume" {
		opts = append(opts, kgo.ConsumerGroup(j.Group), kgo.ConsumeTopics(j.Topic))
	}
	client := orFatal(kgo.NewClient(opts...))(t)
	defer client.Close()
	if err := client.Ping(ctx); err != nil {
		return "", err
	}
	if j.Action == "produce" {
		for _, value := range j.values() {
			if err := client.ProduceSync(ctx, &kgo.Record{Topic: j.Topic, Value: []byte(value)}).FirstErr(); err != nil {
				return "", err
			}
			j.pause()
		}
		return "", nil
	}
	var got []string
	for len(got) < j.Records {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return "", err
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	return "", errors.Join(j.check(got), client.CommitUncommittedOffsets(ctx))
}

// saramaSCRAM is the adapter that users of sarama write, as in its examples.
type saramaSCRAM struct {
	*scram.ClientConversation
	hash scram.HashGeneratorFcn
}

func (s *saramaSCRAM) Begin(user, password, authzID string) error {
	client, err := s.hash.NewClient(user, password, authzID)
	if err == nil {
		s.ClientConversation = client.NewConversation()
	}
	return err
}

type saramaToken string

func (s saramaToken) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(s)}, nil
}

func runSarama(t *testing.T, j job) (string, error) {
	c := sarama.NewConfig()
	c.Version, c.Producer.Return.Successes, c.Consumer.Offsets.Initial = sarama.MaxVersion, true, sarama.OffsetOldest
	c.Consumer.MaxWaitTime, c.Consumer.Return.Errors = 100*time.Millisecond, true
	c.Metadata.Retry.Backoff, c.Consumer.Group.Rebalance.Retry.Backoff = 10*time.Millisecond, 100*time.Millisecond // it retries denials too
	c.Net.TLS.Enable, c.Net.TLS.Config = true, j.tls(t)
	login := &c.Net.SASL
	login.Enable, login.Mechanism, login.User, login.Password = j.Login != mutualTLS, sarama.SASLMechanism(j.Login), j.User, j.Secret
	login.TokenProvider = saramaToken(j.Secret)
	login.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
		return &saramaSCRAM{hash: map[string]scram.HashGeneratorFcn{scram256: scram.SHA256, scram512: scram.SHA512}[j.Login]}
	}
	if j.Action == "produce" {
		producer, err := sarama.NewSyncProducer([]string{j.Addr}, c)
		if err != nil {
			return "", err
		}
		defer producer.Close()
		for _, value := range j.values() {
			message := &sarama.ProducerMessage{
				Topic: j.Topic, Value: sarama.StringEncoder(value), Headers: []sarama.RecordHeader{{Key: []byte("h")}},
			}
			if _, _, err := producer.SendMessage(message); err != nil {
				return "", err
			}
			j.pause()
		}
		return "", nil
	}
	member, err := sarama.NewConsumerGroup([]string{j.Addr}, j.Group, c)
	if err != nil {
		return "", err
	}
	defer member.Close()
	ctx, cancel := context.WithTimeout(t.Context(), jobTimeout)
	defer cancel()
	failed := make(chan error, 1)
	go func() {
		failed <- <-member.Errors()
		cancel()
	}()
	var got []string
	err = member.Consume(ctx, []string{j.Topic}, saramaHandler{func(_ int32, _ int64, _, value, _ string) {
		if got = append(got, value); len(got) == j.Records {
			cancel()
		}
	}})
	if err == nil && len(failed) > 0 {
		err = <-failed
	}
	return "", errors.Join(err, j.check(got))
}
