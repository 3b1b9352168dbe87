package postgres

import (
	"errors"
	"fmt"
)

// entry is one item in the table of contents of pg_dump's archive.
type entry struct {
	kind       string // such as TABLE or FUNCTION
	statements string // plain SQL: psql's commands are only in the scripts that pg_dump makes from these
}

// archive has the entries of a dump by the addresses of their objects.
type archive map[string][]entry

// The versions of the archive format, which is 1.N. Each is named after the field that it has added.
const (
	withAccessMethod = 14 // pg_dump 12
	withAlgorithm    = 15 // pg_dump 16
	withRelationKind = 16 // pg_dump 17
)

var errArchive = errors.New("its output is not a whole archive")

// readArchive reads the table of contents of an archive in the custom format.
func readArchive(data []byte) (archive, error) {
	r := &archiveReader{data: data}
	header := r.bytes(11)
	if r.failed || string(header[:5]) != "PGDMP" {
		return nil, errArchive
	}
	major, minor, offsetSize := header[5], header[6], int(header[9])
	if r.intSize = int(header[8]); major != 1 || minor < withAccessMethod || minor > withRelationKind {
		return nil, fmt.Errorf("its archives have the version %d.%d, which this release of Weir cannot read", major, minor)
	}
	if minor >= withAlgorithm {
		r.bytes(1)
	} else {
		r.skipInts(1) // the level of compression
	}
	r.skipInts(7)  // the time
	r.skipTexts(3) // the database, and the versions of the server and of pg_dump
	entries := archive{}
	for n := r.int(); n > 0 && !r.failed; n-- {
		address, e := r.entry(minor)
		r.bytes(1 + offsetSize) // where its rows are
		entries[address] = append(entries[address], e)
	}
	if r.failed {
		return nil, errArchive
	}
	return entries, nil
}

// archiveReader returns zero values once it has failed.
type archiveReader struct {
	data    []byte
	intSize int
	failed  bool
}

func (r *archiveReader) entry(version byte) (address string, e entry) {
	r.skipInts(2) // its number, and whether it has rows
	catalog, _ := r.text()
	id, _ := r.text()
	r.skipTexts(1) // the name
	e.kind, _ = r.text()
	r.skipInts(1) // the section
	e.statements, _ = r.text()
	r.skipTexts(4) // DROP, COPY, the schema and the tablespace
	if method, _ := r.text(); method != "" && method != "heap" {
		e.statements = "SET LOCAL default_table_access_method = " + quote(method) + "; " + e.statements
	}
	if version >= withRelationKind {
		r.skipInts(1)
	}
	r.skipTexts(2) // the owner, and whether the rows have OIDs
	for isDependency := true; isDependency; {
		_, isDependency = r.text()
	}
	return catalog + "/" + id, e
}

func (r *archiveReader) bytes(n int) []byte {
	if r.failed = r.failed || n > len(r.data); r.failed {
		return nil
	}
	taken := r.data[:n]
	r.data = r.data[n:]
	return taken
}

// int reads a byte for the sign, and the magnitude with its lowest byte first.
func (r *archiveReader) int() (n int) {
	b := r.bytes(1 + r.intSize)
	for i := len(b) - 1; i > 0; i-- {
		n = n<<8 | int(b[i])
	}
	if len(b) > 0 && b[0] != 0 {
		return -n
	}
	return n
}

// text reports false for a null, which has a negative length.
func (r *archiveReader) text() (string, bool) {
	n := r.int()
	if n < 0 {
		return "", false
	}
	return string(r.bytes(n)), !r.failed
}

func (r *archiveReader) skipInts(n int) { r.bytes(n * (1 + r.intSize)) }

func (r *archiveReader) skipTexts(n int) {
	for range n {
		r.text()
	}
}
