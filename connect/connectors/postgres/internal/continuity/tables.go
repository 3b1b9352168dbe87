package continuity

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"slices"
)

// Table is a table of the database as it is now.
type Table struct {
	Name      string // with its schema
	OID       uint32
	Captured  bool // matches the table filters
	Published bool
	Entry     uint32 // OID of its row in pg_publication_rel, or one of the constants below
}

const (
	// Implied is the entry of a table that is published with its schema, or with all tables.
	Implied = 0
	// Filtered is the entry of a table with a row filter or a column list. Its row in
	// pg_publication_rel is replaced whenever those change, without a gap.
	Filtered = 1
)

// Members are the captured tables that a publication contained. The server reports nothing when a table leaves a
// publication, so the connector has to remember them. They are stored in every offset, hence the compact form.
type Members struct {
	publication uint32 // OID
	tables      []member
}

type member struct {
	Name  uint32 // checksum
	OID   uint32 // 0 once no table has this name
	Entry uint32
}

const (
	maxEncoded = 256 // max tables in an offset; with more, they are tracked only in memory
	maxAbsent  = 16  // max names of dropped tables that are tracked, in case a new table reuses one
)

// Changes lists what happened to a publication's members, by their current names.
type Changes struct {
	Removed []string // captured, but no longer published
	Readded []string // temporarily missing from the publication
	Renamed []string // not captured under their new names
	Dropped int
}

func checksum(name string) uint32 { return crc32.ChecksumIEEE([]byte(name)) }

// Has reports whether the table with an OID is a member.
func (m Members) Has(oid uint32) bool {
	return slices.ContainsFunc(m.tables, func(t member) bool { return t.OID == oid })
}

// Update returns the members of the publication with an OID, and what has changed since m.
func (m Members) Update(publication uint32, tables []Table) (Members, Changes) {
	byName, byOID := map[uint32]*Table{}, map[uint32]*Table{}
	now := Members{publication: publication}
	for i := range tables {
		t := &tables[i]
		byName[checksum(t.Name)], byOID[t.OID] = t, t
		if t.Captured && t.Published {
			now.tables = append(now.tables, member{checksum(t.Name), t.OID, t.Entry})
		}
	}
	var changes Changes
	var absent []member
	known := map[*Table]bool{}
	for _, old := range m.tables {
		t := byName[old.Name]
		if t == nil {
			absent = append(absent, member{Name: old.Name})
			t = byOID[old.OID]
			changes.absent(old, t)
		}
		if t != nil && t.Captured && !known[t] {
			known[t] = true
			changes.compare(old, t, publication == m.publication)
		}
	}
	now.tables = append(now.tables, absent[:min(len(absent), maxAbsent)]...)
	return now, changes
}

// absent records a member whose name no longer exists. t is the table under its new name, or nil.
func (c *Changes) absent(old member, t *Table) {
	switch {
	case t == nil && old.OID != 0:
		c.Dropped++
	case t != nil && !t.Captured:
		c.Renamed = append(c.Renamed, t.Name)
	}
}

func (c *Changes) compare(old member, t *Table, samePublication bool) {
	switch {
	case !t.Published:
		c.Removed = append(c.Removed, t.Name)
	case t.OID != old.OID: // another table has taken the name, which the layouts report
	case samePublication && old.Entry > Filtered && t.Entry > Filtered && old.Entry != t.Entry:
		// The stream itself reports a gap between two publications of one name.
		c.Readded = append(c.Readded, t.Name)
	}
}

// Encode encodes the members for an offset. It returns "" if there are too many.
func (m Members) Encode() string {
	if len(m.tables) > maxEncoded {
		return ""
	}
	raw := binary.BigEndian.AppendUint32(nil, m.publication)
	for _, t := range m.tables {
		for _, n := range []uint32{t.Name, t.OID, t.Entry} {
			raw = binary.BigEndian.AppendUint32(raw, n)
		}
	}
	return base64.RawStdEncoding.EncodeToString(raw)
}

// DecodeMembers reads what Encode wrote. It returns no members for anything else.
func DecodeMembers(text string) Members {
	raw, err := base64.RawStdEncoding.DecodeString(text)
	if err != nil || len(raw)%12 != 4 {
		return Members{}
	}
	number := binary.BigEndian.Uint32
	m := Members{publication: number(raw)}
	for t := range slices.Chunk(raw[4:], 12) {
		m.tables = append(m.tables, member{number(t), number(t[4:]), number(t[8:])})
	}
	return m
}
