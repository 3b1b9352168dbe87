// Package copies tests that a copy equals its source. A seeded test plays a database's administrator and its applications, while a
// worker carries the rows through change capture or the JDBC source, and a converter, into the JDBC sink or the MongoDB sink. The
// database itself has the right answer. The connectors have the keys that the manual sets, and nobody helps them:
//
//   - Each table's copy ends equal, also if nothing is written after a migration. A missing column counts as null, and a missing table as
//     empty. With change capture, no value of a dropped column is left.
//   - In a compacted topic, the last records of the keys are the table's rows. The test decodes them with code of its own.
//   - A repair never sends a row that its topic already has, and an outbox's event is sent once.
//   - A task may stop only if a registry refuses a schema, a copy has another key or type, or the server has lost its history. The stop
//     must have a code, and its remedy must make the copy equal. A condition does not count as equal.
//
// The flags -seed and -seeds choose the seeds, and -steps limits them to some migrations and incidents. A seed fixes the route and the
// statements, but not their timing.
package copies
