// Package task runs one source or sink task: it reads, transforms, converts, sends and
// commits, and applies the error tolerance to records that fail.
//
// A task returns an error when its external system or Kafka fails. Package supervise restarts it from
// its last committed offsets, with exponential backoff.
package task
