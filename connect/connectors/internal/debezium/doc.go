// Package debezium has what Debezium's sources share, whatever their database: the common keys, filters, masks, key columns
// and signals.
package debezium
