// Package logevent decodes single binlog events of MySQL and MariaDB. It splits rows into cells, and leaves the values to
// its callers.
//
// It takes event types and headers from go-mysql, but not the decoders of bodies. Those allocate for each value, quote
// rows in errors, decompress a transaction as a whole, and misread compressed columns and vectors of JSON diffs.
package logevent

import (
	"bytes"
	"compress/zlib"
	"encoding/hex"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/go-mysql-org/go-mysql/replication"
	"golang.org/x/text/encoding/charmap"
)

// Event is an event with its position. The events of a compressed transaction all have the position of its payload.
type Event struct {
	replication.EventHeader
	File     string
	Pos, End int64
	Body     []byte // without header and checksum
}

// Time returns the time in the header.
func (e *Event) Time() time.Time { return time.Unix(int64(e.Timestamp), 0) }

// Start is the content of the GTID event that starts a group of events.
type Start struct {
	GTID      string // "" for an anonymous transaction
	Committed time.Time
	Begins    bool // it also stands for BEGIN
	Tentative bool // the start or the rollback of one of MariaDB's two-phase ALTERs, which changes nothing
}

// ParseStart decodes any of the four GTID events.
func ParseStart(e *Event) (Start, error) {
	c := Cursor{Rest: e.Body}
	s := Start{Committed: e.Time()}
	var micros uint64
	switch e.EventType {
	case replication.MARIADB_GTID_EVENT:
		s.readMariaDB(&c, e.ServerID)
	case replication.GTID_TAGGED_LOG_EVENT:
		s.GTID, micros = readTaggedGTID(&c)
	default:
		s.GTID, micros = readGTID(&c)
	}
	if micros != 0 {
		s.Committed = time.UnixMicro(int64(micros))
	}
	return s, c.Err()
}

func (s *Start) readMariaDB(c *Cursor, server uint32) {
	const xaFlags, startOrRollbackAlter = 64 | 128, 2 | 8
	number, domain, flags := c.Uint(8), c.Uint(4), c.Uint(1)
	text := strconv.AppendUint(make([]byte, 0, 48), domain, 10)
	text = strconv.AppendUint(append(text, '-'), uint64(server), 10)
	s.GTID = string(strconv.AppendUint(append(text, '-'), number, 10))
	s.Begins = flags&replication.BINLOG_MARIADB_FL_STANDALONE == 0
	if flags&replication.BINLOG_MARIADB_FL_GROUP_COMMIT_ID != 0 {
		c.Bytes(8)
	}
	s.Tentative = flags&xaFlags == 0 && len(c.Rest) > 0 && c.Uint(1)&startOrRollbackAlter != 0
}

func readGTID(c *Cursor) (gtid string, micros uint64) {
	const logicalClockSize, timeSize, originalFollows = 17, 7, 1 << 55
	c.Bytes(1)
	uuid, number := c.Bytes(16), c.Uint(8)
	if len(c.Rest) >= logicalClockSize+timeSize {
		c.Bytes(logicalClockSize)
		if micros = c.Uint(timeSize); micros&originalFollows != 0 {
			micros = c.Uint(timeSize)
		}
	}
	if number == 0 {
		return "", micros
	}
	return formatGTID(uuid, nil, number), micros
}

func readTaggedGTID(c *Cursor) (gtid string, micros uint64) {
	const uuidField, numberField, tagField, immediateTimeField, originalTimeField = 1, 2, 3, 6, 7
	for range 3 { // version, size, last required field
		c.varint()
	}
	var uuid [16]byte
	var tag []byte
	var number uint64
	for field := c.varint(); field <= originalTimeField && !c.failed; field = c.varint() {
		switch field {
		case uuidField:
			for i := range uuid {
				uuid[i] = byte(c.varint())
			}
		case numberField:
			number = c.varint() >> 1 // without the sign
		case tagField:
			tag = c.Bytes(int(c.varint()))
		case immediateTimeField, originalTimeField:
			micros = c.varint()
		default:
			c.varint()
		}
	}
	return formatGTID(uuid[:], tag, number), micros
}

func formatGTID(uuid, tag []byte, number uint64) string {
	text := make([]byte, 0, 96)
	for _, n := range [...]int{4, 2, 2, 2} {
		text, uuid = append(hex.AppendEncode(text, uuid[:n]), '-'), uuid[n:]
	}
	text = append(hex.AppendEncode(text, uuid), ':')
	if len(tag) > 0 {
		text = append(append(text, tag...), ':')
	}
	return string(strconv.AppendUint(text, number, 10))
}

// Query is a logged statement. Its slices may point into the event.
type Query struct {
	Thread                         uint32
	Database                       []byte
	Text                           []byte // in the client's character set, except that latin1 is converted to UTF-8
	ANSIQuotes, NoBackslashEscapes bool
	Strict                         bool // sql_mode has STRICT_TRANS_TABLES or STRICT_ALL_TABLES
	// Ambiguous is set for a character set such as sjis or gbk, in which a character can end in the byte of a backslash or a backtick.
	Ambiguous bool
}

// ParseQuery decodes a query event, a compressed one, or that of a LOAD DATA statement.
func ParseQuery(e *Event) (Query, error) {
	c := Cursor{Rest: e.Body}
	q := Query{Thread: uint32(c.Uint(4))}
	c.Bytes(4) // duration
	databaseSize := c.Int(1)
	c.Bytes(2) // error code
	statusSize := c.Int(2)
	if e.EventType == replication.EXECUTE_LOAD_QUERY_EVENT {
		c.Bytes(13)
	}
	latin1 := q.readStatus(Cursor{Rest: c.Bytes(statusSize)})
	q.Database = c.Bytes(databaseSize)
	c.Bytes(1)
	q.Text = c.Rest
	err := c.Err()
	if err == nil && e.EventType == replication.MARIADB_QUERY_COMPRESSED_EVENT {
		q.Text, err = inflate(q.Text)
	}
	if err == nil && latin1 && !bytes.HasSuffix(q.Text, []byte("/* generated by server */")) {
		q.Text, err = charmap.Windows1252.NewDecoder().Bytes(q.Text)
	}
	return q, err
}

// readStatus reads the session variables up to the character set, and reports whether that is latin1.
func (q *Query) readStatus(c Cursor) bool {
	const flags, sqlMode, autoIncrement, charset, catalog = 0, 1, 3, 4, 6
	for len(c.Rest) > 0 {
		switch c.Int(1) {
		case flags, autoIncrement:
			c.Bytes(4)
		case sqlMode:
			mode := c.Uint(8)
			q.ANSIQuotes, q.NoBackslashEscapes = mode&(1<<2) != 0, mode&(1<<20) != 0
			q.Strict = mode&(3<<21) != 0
		case catalog:
			c.Bytes(c.Int(1))
		case charset:
			const noPad = 1024 // added to the ID of a collation by MariaDB
			id := c.Int(2)
			q.Ambiguous = id < 2*noPad && slices.Contains([]int{1, 13, 28, 84, 87, 88, 95, 96, 248, 249, 250}, id%noPad)
			return slices.Contains([]int{5, 8, 15, 31, 47, 48, 49, 94}, id)
		default:
			return false
		}
	}
	return false
}

// inflate decompresses the statement or the rows of one of MariaDB's compressed events.
func inflate(data []byte) ([]byte, error) {
	c := Cursor{Rest: data}
	c.Bytes(c.Int(1) & 7) // the decompressed size
	r, err := zlib.NewReader(bytes.NewReader(c.Rest))
	if err == nil {
		data, err = io.ReadAll(r)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return data, nil
}

// ParsePayload returns the events in a transaction payload event, and whether they are compressed with zstd.
func ParsePayload(e *Event) (events []byte, compressed bool, err error) {
	c := Cursor{Rest: e.Body}
	algorithm := replication.NONE
	for field := c.Packed(); field != replication.OTW_PAYLOAD_HEADER_END_MARK; field = c.Packed() {
		value := Cursor{Rest: c.Bytes(c.Packed())}
		if field == replication.OTW_PAYLOAD_COMPRESSION_TYPE_FIELD {
			algorithm = value.Packed()
		}
	}
	if algorithm != replication.NONE && algorithm != replication.ZSTD {
		return nil, false, fmt.Errorf("%w: unknown compression type %d", ErrMalformed, algorithm)
	}
	return c.Rest, algorithm == replication.ZSTD, c.Err()
}
