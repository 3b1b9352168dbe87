// Package cluster runs three-broker clusters as real processes, injects faults, and checks that everything acknowledged
// to clients still holds. Timing tests also run on Apache Kafka for comparison.
package cluster
