// Package query tests weir sql and weir export against DuckDB, on Weir and on Apache Kafka.
package query
