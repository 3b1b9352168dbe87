package continuity

import (
	"slices"

	"github.com/jackc/pglogrepl"
)

// Past is how much of the present catalog applies to a streamed change.
type Past struct {
	Columns []PastColumn // as in the Relation message
	Key     []int        // indexes of Columns
}

// PastColumn is a column of a streamed change.
type PastColumn struct {
	Number            int  // 0 if it is not known
	Default, Required bool // the column's present default, or NOT NULL, already applied
}

// recall compares a Relation message with the catalog, which may be ahead of it.
type recall struct {
	*Layout
	message *pglogrepl.RelationMessage
	later   func(XID) bool // reports whether a catalog row was written after the change
}

// Recall returns a table's state at a change, given the XID and the commit LSN of the change's transaction. It suspects
// a gap if the change shows a migration that the catalog does not, because it was undone or the table is new.
func (l *Layouts) Recall(t *Layout, m *pglogrepl.RelationMessage, xid XID, lsn uint64) *Past {
	// Transactions need not commit in the order of their XIDs, so these decide only where the LSN does not.
	behind := lsn < t.Seen && !l.after(t.Created, xid)
	r := recall{t, m, func(version XID) bool { return behind && l.after(version, xid) }}
	p := &Past{Columns: make([]PastColumn, len(m.Columns))}
	numbers := r.byPosition()
	if numbers == nil {
		numbers = r.byName()
	}
	for i, number := range numbers {
		if number > 0 {
			p.Columns[i] = r.column(m.Columns[i], number)
		}
	}
	p.Key = r.key(numbers)
	if lsn < t.Seen && len(numbers) > 0 && numbers[len(numbers)-1] > 0 {
		t.findAdded(numbers[len(numbers)-1])
	}
	return p
}

// byPosition returns the numbers of the message's columns, or nil if they do not fit. Columns are only ever appended, so
// those of a change are the first that had not been dropped by then.
func (r recall) byPosition() (numbers []int) {
	for i, f := range r.Columns {
		if len(numbers) == len(r.message.Columns) || f.Unsent && !f.Dropped || f.Dropped && !r.later(f.Version) {
			continue
		}
		name := r.message.Columns[len(numbers)].Name
		if f.Dropped && r.droppedEarlier(i, name) {
			continue
		}
		if name != f.Name && !r.mayHaveBeen(i, name) {
			return nil
		}
		numbers = append(numbers, i+1)
	}
	if len(numbers) < len(r.message.Columns) {
		return nil
	}
	return numbers
}

// droppedEarlier reports whether a column was dropped before the change, although its catalog row has a later XID. That can be a
// subtransaction of the change's own, a transaction that began later but ended earlier, or a rewrite of the table. So the name that the
// message has in its place decides.
func (r recall) droppedEarlier(i int, name string) bool {
	f := &r.Columns[i]
	sameStep := slices.ContainsFunc(r.Columns[:i], func(x Column) bool { return x.Version == f.Version })
	owner := slices.IndexFunc(r.Columns, func(x Column) bool { return x.Name == name && !x.Dropped })
	return f.Name != "" && f.Name != name || sameStep && owner > i && owner < r.Copied
}

// mayHaveBeen reports whether a column may have had a name at the time of the change.
func (r recall) mayHaveBeen(i int, name string) bool {
	return r.later(r.Columns[i].Version) &&
		!slices.ContainsFunc(r.Columns, func(f Column) bool { return f.Name == name && !f.Dropped && !r.later(f.Version) })
}

func (r recall) byName() (numbers []int) {
	for _, c := range r.message.Columns {
		numbers = append(numbers, r.Number(c.Name))
	}
	return numbers
}

// differs reports whether a column has another type than in a message. A dropped column has none.
func (f *Column) differs(c *pglogrepl.RelationMessageColumn) bool {
	return c.DataType != f.Type || c.TypeModifier != f.Modifier
}

func (r recall) column(c *pglogrepl.RelationMessageColumn, number int) PastColumn {
	f := &r.Columns[number-1]
	r.Suspect(r.migration(c, f))
	p := PastColumn{Number: number, Required: f.Required && !r.later(f.RequiredSince)}
	p.Default = r.Left == 0 && (!r.later(f.DefaultVersion) || f.FirstDefault) // that of a former table may have changed unseen
	return p
}

func (r recall) migration(c *pglogrepl.RelationMessageColumn, f *Column) string {
	switch {
	case f.Dropped:
		if f.Name = c.Name; slices.ContainsFunc(r.Columns, func(x Column) bool { return x.Name == c.Name && !x.Dropped && !x.Excluded }) {
			return readded(c.Name)
		}
		if !f.Excluded {
			r.Note(dropped(c.Name))
		}
	case f.Excluded || !r.later(f.Version):
	case c.Name != f.Name:
		return renamed(c.Name, f.Name)
	case f.isRetyped(c.DataType):
		return converted(f.Name)
	}
	return ""
}

// key returns the key of the change. Only under the default replica identity does the message itself have it.
func (r recall) key(numbers []int) []int {
	if slices.ContainsFunc(r.Key, func(n int) bool { return r.Columns[n-1].Unsent }) && !r.later(r.KeySince) {
		return nil
	}
	identity, present := r.identity(), positions(r.Key, numbers)
	// ALTER TYPE creates the key's index again.
	rebuilt := slices.ContainsFunc(present, func(i int) bool { return r.Columns[numbers[i]-1].differs(r.message.Columns[i]) })
	key := present
	if r.later(r.KeySince) && (r.FormerKey != nil || !rebuilt) {
		key = positions(r.FormerKey, numbers)
	}
	isPrimary := r.message.ReplicaIdentity == 'd' && identity != nil
	if isPrimary && !sameSet(key, identity) || r.message.ReplicaIdentity == 'i' && key == nil {
		if key = identity; sameSet(present, identity) {
			key = present
		}
	}
	if !slices.Equal(key, present) {
		r.Suspect(keyChanged)
	}
	return key
}

// identity returns the indexes of the columns of the message's replica identity.
func (r recall) identity() (all []int) {
	for i, c := range r.message.Columns {
		if c.Flags&1 != 0 {
			all = append(all, i)
		}
	}
	return all
}

func sameSet(key, sorted []int) bool { return slices.Equal(slices.Sorted(slices.Values(key)), sorted) }

// positions returns the indexes of a key's columns, or nil if one is lacking: a partial key does not identify a row.
func positions(key, numbers []int) (all []int) {
	for _, number := range key {
		all = append(all, slices.Index(numbers, number))
	}
	if slices.Contains(all, -1) {
		return nil
	}
	return all
}

// Emitted records that copies get the columns of a change. It reports whether that is news.
func (t *Layout) Emitted(p *Past) bool {
	was := t.Copied
	for _, c := range p.Columns {
		t.Copied = max(t.Copied, c.Number)
	}
	return t.Copied != was
}
