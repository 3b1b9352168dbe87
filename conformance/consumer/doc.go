// Package consumer checks the guarantees of Weir's consumer package while group members join, leave and are
// killed and while records fail. It runs on Weir and on Apache Kafka.
package consumer
