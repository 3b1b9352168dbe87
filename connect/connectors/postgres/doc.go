// Package postgres streams the changes of a PostgreSQL database into topics, in Debezium's
// format and with its configuration. What stands where:
//
//	source.go     one task, from start to end
//	stream.go     changes as they are committed
//	snapshot.go   the rows that were there before
//	signal.go     snapshots that users ask for while changes go on
//	slot.go       the replication slot
//	internal/     the configuration, the catalog and the publication, and the doctor
package postgres
