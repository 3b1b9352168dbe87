// Package roworder has what the sink stores of the changes of a table that has several sources.
package roworder

import (
	"bytes"
	"cmp"
	"hash/crc32"
	"strings"
)

// Position is when a change left its source connector. That is the order that one partition would have had. The position in the
// database's log would not do: it restarts after a failover, and says nothing about the rows of a snapshot.
type Position struct {
	Sent         int64 // the record's timestamp, in milliseconds
	Created, Log int64 // the time of the event in nanoseconds, and its place in the log if that is less exact; 0 without an envelope
}

// Before reports whether p is older than q.
func (p Position) Before(q Position) bool {
	switch {
	case p.Created == 0 && q.Created != 0: // a tombstone, which has nothing to add to its delete event
		return p.Sent <= q.Sent
	case q.Created == 0:
		return p.Sent < q.Sent
	}
	return cmp.Or(cmp.Compare(p.Created, q.Created), cmp.Compare(p.Log, q.Log)) < 0
}

// IsNamedAfter reports whether a topic ends with a table and its schema or database, which are the last parts of a path.
func IsNamedAfter(topic string, path []byte) bool {
	for range 2 {
		dot, slash := strings.LastIndexByte(topic, '.'), bytes.LastIndexByte(path, '/')
		if dot < 0 || topic[dot+1:] != string(path[slash+1:]) {
			return false
		}
		topic, path = topic[:dot], path[:max(slash, 0)]
	}
	return true
}

// NameOneTable reports whether two topics end with the same schema or database, and the same table.
func NameOneTable(a, b string) bool {
	parts := strings.Split(a, ".")
	return len(parts) > 2 && strings.HasSuffix(b, "."+strings.Join(parts[len(parts)-2:], "."))
}

// ShapeOf returns a hash of the names of fields, in any order and case.
func ShapeOf(names []string) (hash int64) {
	for _, name := range names {
		hash += int64(crc32.ChecksumIEEE([]byte(strings.ToLower(name)))) + 1
	}
	return hash
}
