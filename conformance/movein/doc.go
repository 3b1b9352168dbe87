// Package movein follows the guide "Move from Kafka" with real applications, and compares the speed of weir mirror with
// that of MirrorMaker 2. The tests need Apache Kafka, and are skipped unless KAFKA_LIBS is the directory that
// scripts/kafka-libs has filled.
//
// The comparison runs only with -pace, the number of records in its backlog.
package movein
