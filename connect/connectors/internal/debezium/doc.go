// Package debezium provides the database-independent parts of Debezium-compatible sources: common keys, filters, masks,
// key columns and signals.
package debezium
