// Package conformance runs third-party clients and tools against the weir binary: sarama, franz-go, the test suites of
// both, kcat, two Python clients, kafkajs, the Java client and Kafka's command line tools. It also sends the same
// requests to Apache Kafka and to Weir and compares the responses. It is a separate module, so that the product does not
// inherit its dependencies. A test whose tool is not installed is skipped, and names the tool.
//
// The tests read these environment variables:
//
//   - CONFORMANCE_BIN is the path of the binary. If it is unset, the tests build one.
//   - KAFKA_LIBS is a directory with Kafka's jars. If it is unset, the tests that need Java are skipped.
//   - CONFORMANCE_RATCHET=write adds newly passing tests of the client suites to kgo.txt and sarama.txt.
//   - CONFORMANCE_DIFF restricts the comparison with Kafka to the named steps.
//
// docs/reference/compatibility.md is rendered from the .txt files in this directory. Run make docs after changing one.
package conformance
