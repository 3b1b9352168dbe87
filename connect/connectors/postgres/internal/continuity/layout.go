package continuity

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"encoding/json"
	"io"
	"slices"
)

// XID is a transaction ID, or 0 for none. The version of a catalog row is the XID that wrote it.
type XID = uint32

// Layouts is what the catalog last showed of the captured tables. The server sends nothing for a migration, so the
// connector finds one by comparing the catalog with this. Row versions and file numbers also reveal one that was undone.
// The JSON names are a stored format.
type Layouts struct {
	Publication uint32    `json:"p"` // OID, 0 before the first check
	Version     XID       `json:"v"` // of the publication; 0 if the connector has just altered it
	Owner       uint32    `json:"ow"`
	Options     int32     `json:"op"` // checksum of the publication's options
	Filters     uint32    `json:"f"`  // checksum of the table filters
	Tables      []*Layout `json:"t"`
	Former      []*Layout `json:"ft,omitempty"` // tables that are gone, until the stream has passed their changes
	Gone        []string  `json:"g,omitempty"`  // names that had a table, and may still have copies

	ViaRoot bool   `json:"-"` // partitions are published under the name of their root
	Partial bool   `json:"-"` // the publication omits an operation
	Oldest  XID    `json:"-"` // every earlier transaction had ended before the check
	Next    XID    `json:"-"` // no later transaction had ended after it
	LSN     uint64 `json:"-"` // the end of the WAL after it
}

// Layout is the definition and the storage of a table.
type Layout struct {
	Name       string   `json:"n"`
	OID        uint32   `json:"o"`
	Created    XID      `json:"b"`
	Named      XID      `json:"a"` // version of its row type, which a rename writes
	Joined     XID      `json:"j"` // version of the row that puts it into the publication
	Key        []int    `json:"k,omitempty"`
	KeyVersion XID      `json:"kv,omitempty"` // 0 if the table was created with it
	Columns    []Column `json:"c"`            // by number, from 1, including dropped ones
	Chosen     *string  `json:"ck,omitempty"` // the columns that message.key.columns names; nil in older offsets
	Leaves     []Leaf   `json:"l,omitempty"`  // sorted by OID
	Digest     uint32   `json:"h"`            // checksum of the catalog's description

	Partition  bool `json:"pt,omitempty"` // it is one, with a topic of its own
	Deferrable bool `json:"df,omitempty"` // the primary key is deferrable
	KeyUnsent  bool `json:"ku,omitempty"` // the replica identity lacks a column of the primary key
	Rekeyed    bool `json:"rk,omitempty"` // earlier versions of the connector took the key from another index

	KeySince  XID    `json:"ks,omitempty"` // the first version of the key that had these columns
	FormerKey []int  `json:"fk,omitempty"` // the key before KeySince, if it is known
	Copied    int    `json:"cp,omitempty"` // number of the last column that copies have, 0 if they have no rows yet
	Seen      uint64 `json:"s"`            // LSN at which the catalog first showed all this
	Left      uint64 `json:"lf,omitempty"` // LSN at which the catalog first lacked it

	// A gap waits here until the stream has reached Seen.
	Cause     string `json:"gap,omitempty"`
	Minor     bool   `json:"mn,omitempty"` // see [Layout.Note]
	Purged    bool   `json:"pg,omitempty"` // see [Layout.Purge]
	Rewritten bool   `json:"rw,omitempty"` // its rows were replaced, which a streamed TRUNCATE may yet explain

	Doubts []struct{} `json:"q,omitempty"` // only read: earlier releases have stored possible gaps here
}

// Leaf is a table that holds rows: the captured table itself, or one of its partitions.
type Leaf struct {
	OID      uint32 `json:"o"`
	File     uint32 `json:"f"`           // equals the OID until the table is rewritten or truncated
	Toast    uint32 `json:"t,omitempty"` // OID of its TOAST table, if it has one
	Version  XID    `json:"v"`
	Attached XID    `json:"a,omitempty"` // 0 unless it became a partition after it was created
}

// Column is a column of a [Layout].
type Column struct {
	Name           string `json:"n,omitempty"` // "" if it was dropped before it was seen
	Type           uint32 `json:"t,omitempty"`
	Modifier       int32  `json:"m,omitempty"`
	Version        XID    `json:"v"`
	Default        int32  `json:"d,omitempty"` // checksum of the expression
	DefaultVersion XID    `json:"dv,omitempty"`
	Dropped        bool   `json:"x,omitempty"`
	Required       bool   `json:"r,omitempty"`
	Missing        bool   `json:"ms,omitempty"` // the catalog has its value for the rows that are older than the column
	Generated      bool   `json:"g,omitempty"`  // it is a generated or an identity column
	Unsent         bool   `json:"u,omitempty"`  // the stream omits it
	Excluded       bool   `json:"e,omitempty"`  // the records lack it

	Computed bool `json:"c,omitempty"` // its default, or that of its domain, calls a function

	// Parts are checksums of what determines the text of its values: each enum label and each composite type beneath its type.
	Parts []int32 `json:"p,omitempty"`
	// KeyDefault is the default that a column of the record key had when it was first seen. Key schemas keep it, because they are
	// part of the bytes that choose a row's partition.
	KeyDefault *string `json:"kd,omitempty"`

	// RequiredSince is set only if a check has seen the column without NOT NULL. In doubt a field is required until a change has a null,
	// because a registry refuses the step from optional to required.
	RequiredSince XID `json:"rs,omitempty"`

	Added        bool    `json:"ad,omitempty"` // copies may have rows that are older than it
	Fill         *string `json:"f,omitempty"`  // its value in those rows; nil if that is null or not known
	FillUnknown  bool    `json:"fu,omitempty"` // and no gap says so yet
	Unfilled     bool    `json:"uf,omitempty"` // it was added, and only a repair brings its values in those rows
	FirstDefault bool    `json:"fd,omitempty"` // it has the default that it was added with
}

// ByOID returns a table, or nil.
func (l *Layouts) ByOID(oid uint32) *Layout {
	return l.find(func(t *Layout) bool { return t.OID == oid })
}

// Keys returns the numbers of each table's key columns, by OID.
func (l *Layouts) Keys() map[uint32][]int {
	keys := make(map[uint32][]int, len(l.Tables))
	for _, t := range l.Tables {
		keys[t.OID] = t.Key
	}
	return keys
}

// ByName returns a table, or nil.
func (l *Layouts) ByName(name string) *Layout {
	return l.find(func(t *Layout) bool { return t.Name == name })
}

// FormerByOID returns a table that is no longer captured as it was last seen, or nil.
func (l *Layouts) FormerByOID(oid uint32) *Layout {
	return (&Layouts{Tables: l.Former}).ByOID(oid)
}

// Remember records the name of a table that has records, but that no check has seen. It reports whether that is news.
func (l *Layouts) Remember(name string) bool {
	if l.ByName(name) != nil || slices.Contains(l.Gone, name) {
		return false
	}
	l.Gone = append(l.Gone[max(len(l.Gone)-maxGone, 0):], name)
	return true
}

func (l *Layouts) find(test func(*Layout) bool) *Layout {
	if i := slices.IndexFunc(l.Tables, test); i >= 0 {
		return l.Tables[i]
	}
	return nil
}

// after reports whether transaction a began after b. XIDs wrap around, and a catalog row can be of any age, so a has to
// lie between b and the present.
func (l *Layouts) after(a, b XID) bool {
	return a != 0 && a != b && int32(l.Next-b) > 0 && a-b < l.Next-b
}

// ChangedAfter reports whether a table's definition or storage was changed after a transaction.
func (l *Layouts) ChangedAfter(t *Layout, xid XID) bool {
	return l.after(l.Version, xid) || l.after(t.Joined, xid) || l.after(t.KeyVersion, xid) || l.after(t.Named, xid) ||
		slices.ContainsFunc(t.Leaves, func(p Leaf) bool { return l.after(p.Version, xid) }) ||
		slices.ContainsFunc(t.Columns, func(c Column) bool { return l.after(c.Version, xid) })
}

// Number returns the number of the column that has a name now, or 0.
func (t *Layout) Number(name string) int {
	return 1 + slices.IndexFunc(t.Columns, func(f Column) bool { return f.Name == name && !f.Dropped })
}

// HasChosenKey reports whether message.key.columns applies to the table.
func (t *Layout) HasChosenKey() bool { return t.Chosen != nil && *t.Chosen != "" }

// HasOwnKey reports whether the stream has columns that identify a row.
func (t *Layout) HasOwnKey() bool {
	return len(t.Key) > 0 && !slices.ContainsFunc(t.Key, func(n int) bool { return t.Columns[n-1].Unsent })
}

// HasLeaf reports whether a table holds rows of this one.
func (t *Layout) HasLeaf(oid uint32) bool {
	return slices.ContainsFunc(t.Leaves, func(p Leaf) bool { return p.OID == oid })
}

// Suspect records the cause of a gap, unless it is "" or the table has one. It reports whether it did.
func (t *Layout) Suspect(cause string) bool {
	if cause == "" || t.Cause != "" && !t.Minor {
		return false
	}
	t.Cause, t.Minor = cause, false
	return true
}

// Purge is like [Layout.Suspect], for a cause that has removed rows in bulk.
func (t *Layout) Purge(cause string) {
	t.Suspect(cause)
	t.Purged = true
}

// Note records the cause of a minor gap: one that a sink follows by itself, or that is not known to change a row.
func (t *Layout) Note(cause string) {
	if t.Cause == "" {
		t.Cause, t.Minor = cause, true
	}
}

// Gap returns the cause of the gap that waits for the stream, or "".
func (t *Layout) Gap() (cause string, minor bool) {
	if t.Rewritten && (t.Cause == "" || t.Minor) {
		return rewritten, false
	}
	return t.Cause, t.Minor
}

// ClearGap forgets that gap.
func (t *Layout) ClearGap() { t.Cause, t.Minor, t.Purged, t.Rewritten = "", false, false, false }

// Explain accounts for a transaction that has emptied the table and its copies. That explains the table's new files, unless a later
// transaction has written their catalog rows.
func (t *Layout) Explain(xid XID) {
	t.Rewritten = t.Rewritten && slices.ContainsFunc(t.Leaves, func(p Leaf) bool { return p.File != p.OID && p.Version != xid })
}

// maxLayoutBytes limits the layouts in an offset, which has to fit in one Kafka record.
const maxLayoutBytes = 512 << 10

// Encode encodes the layouts for an offset. It returns "" if they are too large.
func (l *Layouts) Encode() string {
	var raw bytes.Buffer
	w, _ := flate.NewWriter(&raw, flate.DefaultCompression) // the level is valid
	if json.NewEncoder(w).Encode(l) != nil || w.Close() != nil || base64.RawStdEncoding.EncodedLen(raw.Len()) > maxLayoutBytes {
		return ""
	}
	return base64.RawStdEncoding.EncodeToString(raw.Bytes())
}

// DecodeLayouts reads what Encode wrote. It returns no layouts for anything else.
func DecodeLayouts(text string, oldest XID) Layouts {
	l := Layouts{Oldest: oldest}
	raw, err := base64.RawStdEncoding.DecodeString(text)
	if err != nil || json.NewDecoder(io.LimitReader(flate.NewReader(bytes.NewReader(raw)), 1000*maxLayoutBytes)).Decode(&l) != nil ||
		slices.Contains(l.Tables, nil) || slices.Contains(l.Former, nil) {
		return Layouts{}
	}
	for _, t := range l.Tables {
		if len(t.Doubts) > 0 {
			t.Suspect("it may have rows that were never sent")
		}
		t.Doubts = nil
	}
	return l
}
