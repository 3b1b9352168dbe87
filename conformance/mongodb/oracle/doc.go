// Package oracle tests that a copy of MongoDB equals its source. A seeded workload writes documents, and a worker carries them through
// the source connector, a topic and the sink connector into a second MongoDB, while the worker and both databases are stopped and
// killed. The source database and a change stream of the test's own have the right answers:
//
//   - The copy has the source's documents, byte for byte.
//   - In its topic, a document has one insert with its state at some time, and then each later change once, in order.
//   - There are no dead letters, and every task recovers without help.
//
// The formats cannot carry everything, so the oracle makes these exceptions:
//
//   - JSON has one NaN for doubles and one for decimals, and writes a decimal with an invalid coefficient as zero. It cannot tell a
//     document such as {"$date": 1} from the value that it looks like. Only the format bson gets such values.
//   - An update event without the full document does not say that a field has moved. On that route, the order of fields is ignored
//     in documents whose last change was an update.
//   - MongoDB treats the ids 1 and 1.0 as equal, and under a collation also "a" and "A", but as keys they may go to different
//     partitions. A deleted document returns under another form of its id only if the topics have one partition, or if the sink gets events
//     and has transactions.
//
// A second test runs through a mongos, loses history, drops collections and adds partitions. Each copy must then end equal
// by itself, unless its route rules out a repair.
//
// The flags -seed and -seeds choose the seeds. A seed fixes the route, the faults and the sequence of writes, but not their timing.
package oracle
