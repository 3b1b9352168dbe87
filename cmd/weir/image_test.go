package main

import "testing"

func TestImageAdvertisedListenerAppliesOnlyWhereValid(t *testing.T) {
	t.Parallel()
	const local = "PLAINTEXT://localhost:9092"
	image := []string{
		"WEIR_IMAGE_LOG_DIRS=" + t.TempDir(), "WEIR_IMAGE_LISTENERS=PLAINTEXT://:9092", "WEIR_IMAGE_ADVERTISED_LISTENERS=" + local,
	}
	for variable, want := range map[string]string{
		"KAFKA_NUM_PARTITIONS=3": local,
		"KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9092,CONTROLLER://:9093": local,
		"KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093":             local,
		"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://broker:1":             "PLAINTEXT://broker:1",
		"KAFKA_LISTENERS=PLAINTEXT://:19092":                          "",
		"KAFKA_LISTENERS=PLAINTEXT://broker:9092":                     "",
		"WEIR_LISTENERS=INSIDE://:9092":                               "",
		"KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093,2@b:9093":            "",
		"WEIR_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=a:9092":             "",
	} {
		f := serverFlags{changed: func(string) bool { return false }}
		cfg, _, err := f.config(append([]string{variable}, image...))
		if got := cfg.Properties["advertised.listeners"]; err != nil || got != want {
			t.Errorf("%s: advertised is %q, want %q; %v", variable, got, want, err)
		}
	}
}
