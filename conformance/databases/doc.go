// Package databases tests the SQL connectors against real PostgreSQL and MariaDB servers, which package rig starts, and
// against SQLite. For a long run:
//
//	go test ./databases -kills 20 -rows 200000
package databases
