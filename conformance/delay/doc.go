// Package delay kills the delay service while records are pending, on Weir and on Apache Kafka, and measures
// how late they are delivered.
//
//	go test ./delay -records 1000000 -kills 20    the long version
package delay
