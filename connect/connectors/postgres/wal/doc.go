// Package wal streams a PostgreSQL server's write-ahead log (WAL) from a logical replication slot.
//
// It was exported by accident and is not meant for use outside the postgres connector. Its exported names remain for
// compatibility, and it gets no new API.
package wal
