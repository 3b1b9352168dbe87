// Package postgres streams the changes of a PostgreSQL database into topics, in Debezium's
// format and with its configuration keys. The main files are:
//
//	source.go       the lifecycle of a task
//	stream.go       streaming of committed changes
//	snapshot.go     the initial snapshot
//	incremental.go  incremental snapshots, which run while changes are streamed
//	migrations.go   the search for changes that send no records
//	repair.go       the repairs that follow them
//	signal.go       the signals that control snapshots
//	slot.go         the replication slot
//	internal/       the configuration, the catalog and the publication, and the doctor
package postgres
