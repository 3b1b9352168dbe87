// Package incidents tests that the copy of a whole database equals its source. A seeded test truncates tables, changes keys, writes
// values that a field cannot hold, adds partitions and loses the source's log. The copy is in PostgreSQL or MySQL, and the sink creates
// its tables or finds those of the source's schema. It gets help only where a condition asks for it, after records have expired unread,
// or after MySQL has run the copy's triggers.
package incidents
