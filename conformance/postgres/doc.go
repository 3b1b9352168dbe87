// Package postgres tests the postgres-cdc connector against a real PostgreSQL server, with weir processes that the tests
// kill. For a long run, and for a speed comparison with Debezium:
//
//	go test ./postgres -changes 100000 -kills 20 -restarts 2
//	go test ./postgres -run Pace -pace 200000
//
// The Debezium tests need jars. Set KAFKA_LIBS and DEBEZIUM_LIBS to the directories that scripts/kafka-libs and
// scripts/debezium-libs download them to; otherwise those tests are skipped.
package postgres
