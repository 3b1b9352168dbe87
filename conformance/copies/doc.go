// Package copies tests that a copy equals its source. A seeded test plays a database's administrator and its applications, while a
// worker carries the rows through change capture or the JDBC source, and a converter, into the JDBC sink or the MongoDB sink. The
// database itself has the right answer.
package copies
