// Package judge compares the MongoDB connectors with MongoDB's own connector on Kafka Connect, and runs configurations from public
// tutorials. For the speed comparison:
//
//	go test ./mongodb/judge -v -run Pace -pace 100000 -timeout 1h
//
// All tests need MONGOBIN, the directory of mongod. The comparisons also need jars: set KAFKA_LIBS and MONGODB_LIBS to the
// directories that scripts/kafka-libs and scripts/mongodb-libs download them to; otherwise those tests are skipped.
package judge
