// Package tiered compares the tiered storage of the weir binary with that of Apache Kafka.
//
// Each scenario notes what a client observes on three brokers. testdata/kafka.txt has the observations of Kafka with its test plugin:
// TestKafka checks them, and records them with -rewrite. TestDirectory, TestMinIO and TestSeaweedFS expect the same from Weir, except for
// the lines of differences.txt. They also stop the store, damage its objects, and share it between two clusters.
//
// This provides the servers; a test that lacks one is skipped:
//
//	eval "$(.ci/install kafka kafka_tiered minio seaweedfs)"
//
// docs/reference/compatibility.md is rendered from differences.txt. Run make docs after changing it.
package tiered
