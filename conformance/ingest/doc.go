// Package ingest tests the HTTP source in processes of the binary: through kills, from a browser, and against a bare handler.
package ingest
