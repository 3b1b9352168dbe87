// Package change converts PostgreSQL row changes to Debezium's records, with the same topics, keys, values and schemas.
// Its input is rows in the server's text format.
//
// It was exported by accident and is not meant for use outside the postgres connector. Its exported names remain for
// compatibility, and it gets no new API.
package change
