package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstream/weir/broker"
)

func writeFile(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestListenFlagKeepsSecuredListeners(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"": "PLAINTEXT://h:9",
		"listeners=PLAINTEXT://:1,CONTROLLER://:2":                                        "PLAINTEXT://h:9",
		"listeners=CONTROLLER://:2,SASL_SSL://:1":                                         "CONTROLLER://:2,SASL_SSL://h:9",
		"listeners=PLAINTEXT://127.0.0.1:2,ssl://:1":                                      "PLAINTEXT://127.0.0.1:2,SSL://h:9",
		"listeners=OUT://:1\nlistener.security.protocol.map=OUT:SASL_PLAINTEXT":           "OUT://h:9",
		"listeners=CONTROLLER://:2,A://:1\nlistener.security.protocol.map=CONTROLLER:SSL": "CONTROLLER://:2,A://h:9",
	} {
		dir := t.TempDir()
		f := serverFlags{listen: "h:9", file: writeFile(t, dir, "f", file), changed: func(flag string) bool { return flag == "listen" }}
		cfg, _, err := f.config([]string{"WEIR_LOG_DIRS=" + dir})
		if got := cfg.Properties["listeners"]; err != nil || got != want {
			t.Errorf("%q: listeners=%s, want %s; %v", file, got, want, err)
		}
	}
}

func TestConfigProvidersResolveTheBrokersFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	providers := `config.providers=file,env,k8s
config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.k8s.class=io.strimzi.kafka.KubernetesSecretConfigProvider
log.dirs=` + dir + "\n"
	load := func(text string) (map[string]string, error) {
		f := serverFlags{file: writeFile(t, dir, "f", providers+text), changed: func(string) bool { return false }}
		cfg, _, err := f.config([]string{"ID=7"})
		return cfg.Properties, err
	}
	got, err := load("node.id=${env:ID}\nlistener.name.tls-9093.ssl.key.password=${file:" + writeFile(t, dir, "secrets", "key=canary") + ":key}")
	if err != nil || got["node.id"] != "7" || got["listener.name.tls-9093.ssl.key.password"] != "canary" {
		t.Errorf("got %v, %v", got, err)
	}
	for text, want := range map[string]string{
		"ssl.key.password=${env:UNSET}":   "UNSET is not set",
		"ssl.key.password=${k8s:ns/s:pw}": "config.providers.k8s.class=io.strimzi.kafka.KubernetesSecretConfigProvider",
	} {
		if _, err := load(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", text, err, want)
		}
	}
}

func TestVariablesOfKafkasImageNameSecretFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeFile(t, dir, "creds", "canary\n")
	keys, err := broker.Keys()
	if err != nil {
		t.Fatal(err)
	}
	layers := keys.ParseEnv([]string{
		"KAFKA_LISTENERS=SASL_SSL://:1", "KAFKA_SSL_KEYSTORE_FILENAME=own.jks", "KAFKA_SSL_KEY_CREDENTIALS=creds",
		"KAFKA_LISTENER_NAME_SASL__SSL_SCRAM___SHA___512_SASL_JAAS_CONFIG=x", "WEIR_LISTENER_NAME_CONTROLLER_SSL_CLIENT_AUTH=required",
	})
	if err := readImageSecrets(layers, dir); err != nil {
		t.Fatal(err)
	}
	got, _, err := resolve(keys, layers...)
	for key, want := range map[string]string{
		"ssl.keystore.location": filepath.Join(dir, "own.jks"), "ssl.key.password": "canary",
		"listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config": "x", "listener.name.controller.ssl.client.auth": "required",
	} {
		if err != nil || got[key] != want {
			t.Errorf("%s=%q, want %q; %v", key, got[key], want, err)
		}
	}
	missing := []string{"KAFKA_SSL_KEY_CREDENTIALS=canary"}
	if err := readImageSecrets(keys.ParseEnv(missing), dir); err != nil {
		t.Errorf("without TLS: %v", err)
	}
	err = readImageSecrets(keys.ParseEnv(append(missing, "KAFKA_LISTENERS=SSL://:1")), dir)
	if err == nil || !strings.Contains(err.Error(), "KAFKA_SSL_KEY_CREDENTIALS") || strings.Contains(err.Error(), "canary") {
		t.Errorf("with TLS: %v", err)
	}
}

func TestAClientsKeyInTheBrokersFileIsExplained(t *testing.T) {
	t.Parallel()
	f := serverFlags{file: writeFile(t, t.TempDir(), "f", "security.protocol=SASL_SSL"), changed: func(string) bool { return false }}
	if _, _, err := f.config(nil); err == nil || !strings.Contains(err.Error(), "it is for clients") {
		t.Errorf("error %v", err)
	}
}
