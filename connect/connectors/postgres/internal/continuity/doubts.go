package continuity

import (
	"hash/crc32"
	"slices"
)

// Doubt is a gap unless the stream brings some rows. The catalog cannot tell whether a row was written before or after a step of the
// same transaction, nor before or after any step once the table is rewritten. A check therefore samples the rows that copies would
// get wrong, and the stream strikes off those that it brings. Any that remain at the LSN of the sample were never sent.
type Doubt struct {
	Cause  string   `json:"c"`
	Column int      `json:"n,omitempty"` // the number of a column that the changes must have, or 0
	Rows   []uint32 `json:"r"`           // checksums of their keys
}

// Sample is the result of reading the first rows of a table. It is nil if the table cannot be read.
type Sample struct {
	Fill *string
	Keys []string // the text of each key column, preceded by a space
	LSN  uint64   // the end of the WAL after it was read
}

// doubt adds a doubt about the rows of a sample. It reports whether there is a sample.
func (c *Check) doubt(t *Layout, d Doubt, s *Sample) bool {
	if s == nil {
		return false
	}
	for _, key := range s.Keys {
		d.Rows = append(d.Rows, crc32.ChecksumIEEE([]byte(key)))
	}
	if len(d.Rows) > 0 {
		t.Doubts, c.Now.LSN = append(slices.Clip(t.Doubts), d), max(c.Now.LSN, s.LSN)
	}
	return true
}

// Written accounts for an insert or an update, given the text of its cells. It reports whether a doubt had the row.
func (t *Layout) Written(p *Past, cell func(i int) string) (found bool) {
	index := func(number int) int {
		return slices.IndexFunc(p.Columns, func(c PastColumn) bool { return c.Number == number })
	}
	var row uint32
	for _, number := range t.Key {
		if i := index(number); i >= 0 {
			row = crc32.Update(row, crc32.IEEETable, []byte(" "+cell(i)))
		}
	}
	for i := range t.Doubts {
		d := &t.Doubts[i]
		if at := slices.Index(d.Rows, row); at >= 0 && (d.Column == 0 || index(d.Column) >= 0) {
			d.Rows, found = slices.Delete(d.Rows, at, at+1), true
		}
	}
	t.Doubts = slices.DeleteFunc(t.Doubts, func(d Doubt) bool { return len(d.Rows) == 0 })
	return found
}

// Settle turns the remaining doubts into a gap. The stream must have reached Seen, so no change can still show that a column was added.
func (t *Layout) Settle() {
	for _, d := range t.Doubts {
		if d.Column == 0 || t.Columns[d.Column-1].Added && !t.Columns[d.Column-1].Dropped {
			t.Suspect(d.Cause)
		}
	}
	t.Doubts = nil
	for i := range t.Columns {
		if f := &t.Columns[i]; !f.Added {
			f.Fill = nil
		}
	}
}
