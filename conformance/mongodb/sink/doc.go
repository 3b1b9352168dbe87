// Package sink tests the MongoDB sink on a replica set and on a standalone server.
//
//	go test ./mongodb/sink -run Kill -kills 100
//	go test ./mongodb/sink -run '^$' -bench . -benchtime 1x -records 400000
package sink
