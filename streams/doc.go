// Package streams is a typed, embeddable stream processing library, modeled on Kafka Streams. It works with any
// Kafka-compatible cluster.
//
// A [Builder] collects operators, and [Builder.Build] validates them and returns a [Topology]. An [App] runs the
// topology; package streamstest tests it without a broker. An operator is a method if the stream determines its result
// type (Filter, Merge, To), and a function that takes the stream as its first argument if it introduces a new type
// ([MapValues], [GroupBy], [Aggregate]). Names and semantics follow Kafka Streams, including the generated names of
// operators, stores and internal topics.
//
// Operators do not return errors. The builder records each error with the operator name and the caller's line, and Build
// returns them all. Operators applied to the result of a failed operator do nothing.
//
// In the operators' diagrams, (k,v)@t is a record with timestamp t, k:v is a table update, "k gone" is a deletion, and ~
// is null.
//
// # Nulls
//
// A null key or value is passed to user functions as the zero value, and stays null through Filter, Peek, Merge, Split
// and To. In a table, a null value is a tombstone: it deletes the row. Aggregations drop records with a null key;
// non-windowed aggregations also drop records with a null value.
//
// [Stream.To] and [Stream.ToTable] take two more things for a tombstone: a nil pointer, and the zero value that the function of a
// map or flat map returned for a tombstone. Aggregations, joins and processors receive both as live records. [MapNullable] tests
// for tombstones and makes them, [Stream.DropTombstones] drops them, and [DeleteWhen] deletes the rows of an aggregation.
// A nil map or slice is an empty value, and no tombstone.
package streams
