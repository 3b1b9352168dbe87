package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstream/weir/broker"
)

// loadBitnami reads variables, separated by spaces. DIR stands for the mounted directory.
func loadBitnami(t *testing.T, variables string) (cfg broker.Config, warnings []string, dir string, err error) {
	t.Helper()
	dir = t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "certs"), 0o750); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"truststore.jks", "keystore.key", "keystore.pem"} {
		writeFile(t, dir, "certs/kafka."+name, name)
	}
	writeFile(t, dir, "secret", "from-file\n")
	environ := strings.Fields("WEIR_LOG_DIRS=" + dir + " KAFKA_MOUNTED_CONF_DIR=" + dir + " " + variables)
	for i := range environ {
		environ[i] = strings.Replace(environ[i], "=DIR", "="+dir, 1)
	}
	f := serverFlags{changed: func(string) bool { return false }}
	cfg, warnings, err = f.config(environ)
	return cfg, warnings, dir, err
}

func TestBitnamiVariablesSecureTheBroker(t *testing.T) {
	t.Parallel()
	const plain = "org.apache.kafka.common.security.plain.PlainLoginModule required "
	for variables, want := range map[string]map[string]string{
		`KAFKA_CFG_LISTENERS=SASL_SSL://:1,INTERNAL://:2,CONTROLLER://:3 KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN
		KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=SASL_SSL:SASL_SSL,INTERNAL:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT
		KAFKA_CFG_SASL_ENABLED_MECHANISMS=PLAIN,SCRAM-SHA-512 KAFKA_CLIENT_USERS=a,b KAFKA_CLIENT_PASSWORDS=1,2
		KAFKA_INTER_BROKER_PASSWORD=3,3 KAFKA_CONTROLLER_PASSWORD=4 KAFKA_CERTIFICATE_PASSWORD_FILE=DIR/secret
		KAFKA_TLS_SASL_SSL_CLIENT_AUTH=required`: {
			"listener.name.sasl_ssl.plain.sasl.jaas.config":    plain + `user_a="1" user_b="2";`,
			"listener.name.internal.plain.sasl.jaas.config":    plain + `username="user" password="3,3" user_a="1" user_b="2" user_user="3,3";`,
			"listener.name.controller.plain.sasl.jaas.config":  plain + `username="controller_user" password="4" user_controller_user="4";`,
			"listener.name.controller.sasl.enabled.mechanisms": "PLAIN",
			"listener.name.sasl_ssl.ssl.client.auth":           "required",
			"weir.sasl.initial.users":                          `SCRAM-SHA-512=[name="a",password="1"];SCRAM-SHA-512=[name="b",password="2"]`,
			"ssl.keystore.location":                            "DIR/certs/kafka.keystore.jks",
			"ssl.truststore.location":                          "DIR/certs/kafka.truststore.jks",
			"ssl.keystore.password":                            "from-file",
		},
		"KAFKA_CFG_LISTENERS=SSL://:1 KAFKA_TLS_TYPE=PEM KAFKA_TLS_TRUSTSTORE_FILE=/ca.pem": {
			"listeners": "SSL://:1", "ssl.client.auth": "required", "ssl.truststore.location": "/ca.pem",
			"ssl.keystore.key": "keystore.key", "ssl.keystore.certificate.chain": "keystore.pem",
		},
		"WEIR_LISTENERS=SSL://:1 KAFKA_CFG_SSL_CLIENT_AUTH=required": {"ssl.client.auth": "required"},
		"KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SASL_PLAINTEXT KAFKA_CLIENT_USERS=a": {
			"listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT", "weir.sasl.initial.users": "",
		},
		`KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:1 KAFKA_CLIENT_PASSWORDS=1 KAFKA_NODE_ID=2 KAFKA_CFG_NODE_ID=3
		KAFKA_CFG_LISTENER_NAME_SASL_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG=own`: {
			"node.id": "2", "listener.name.sasl.plaintext.plain.sasl.jaas.config": "own",
			"listener.name.sasl_plaintext.plain.sasl.jaas.config": "",
		},
	} {
		cfg, warnings, dir, err := loadBitnami(t, variables)
		if err != nil || len(warnings) > 0 {
			t.Fatalf("%s: error %v, warnings %q", variables, err, warnings)
		}
		for key, value := range want {
			if got := cfg.Properties[key]; got != strings.Replace(value, "DIR", dir, 1) {
				t.Errorf("%s: %s=%q, want %q", variables, key, got, value)
			}
		}
	}
}

func TestBitnamiVariablesOfAnOpenBrokerStayIgnored(t *testing.T) {
	t.Parallel()
	cfg, warnings, _, err := loadBitnami(t, "KAFKA_CFG_NODE_ID=0 KAFKA_CFG_LISTENERS=PLAINTEXT://:1 "+
		"KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,SSL:SSL")
	if err != nil || len(warnings) == 0 || cfg.Properties["node.id"] != "" {
		t.Errorf("got %v, warnings %q, error %v", cfg.Properties, warnings, err)
	}
}

func TestBadBitnamiVariablesAreRefusedWithoutTheirValues(t *testing.T) {
	t.Parallel()
	for variables, want := range map[string]string{
		"KAFKA_CLIENT_USERS=a,b KAFKA_CLIENT_PASSWORDS=canary":  "KAFKA_CLIENT_PASSWORDS: want one password for each user",
		`KAFKA_CONTROLLER_PASSWORD=canary"`:                     "KAFKA_CONTROLLER_PASSWORD: want",
		"KAFKA_CLIENT_PASSWORDS_FILE=canary":                    "KAFKA_CLIENT_PASSWORDS_FILE: cannot read",
		"KAFKA_TLS_TYPE=PEM KAFKA_MOUNTED_CONF_DIR=DIR/nowhere": "kafka.keystore.key",
		"KAFKA_CFG_AUTHORIZER_CLASS_NAME=com.example.Own":       "KAFKA_CFG_AUTHORIZER_CLASS_NAME",
	} {
		_, _, _, err := loadBitnami(t, "KAFKA_CFG_LISTENERS=SASL_SSL://:1 "+variables)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "canary") {
			t.Errorf("%s: error %v, want %q", variables, err, want)
		}
	}
}
