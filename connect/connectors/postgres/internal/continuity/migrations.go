package continuity

import (
	"cmp"
	"slices"

	"github.com/jackc/pgx/v5/pgtype"
)

// Rewritten is the cause of a gap that a streamed TRUNCATE may yet explain.
const Rewritten = "its rows were replaced, as by SET UNLOGGED or the TRUNCATE of a partition"

// partlyRewritten takes the place of Rewritten if other partitions have kept their files, which rules out a TRUNCATE of the whole table.
// VACUUM FULL of an empty partition looks the same.
const partlyRewritten = "a partition may have lost its rows, as by the TRUNCATE of a partition, which the server does not send"

// Causes that both the catalog and the stream can reveal.
const (
	Retyped    = "an enum label or a composite type of one of its columns was altered, which may have changed its values"
	Replaced   = "another table had its name, or it was not captured for a while"
	keyChanged = "the columns of its record key changed, so copies may have rows under the old key"
	joined     = "it had rows before it was captured"
)

func renamed(from, to string) string { return "column " + from + " was renamed to " + to }
func readded(name string) string     { return "column " + name + " was dropped and added again" }
func converted(name string) string   { return "ALTER TYPE may have changed the values of column " + name }

// maxGone bounds the names of former tables that are remembered.
const maxGone = 256

// Rows is the age of a table's rows, relative to a transaction.
type Rows int

// The ages.
const (
	UnknownRows Rows = iota // the table cannot be read
	NoRows
	OlderRows // at least one is older
	NewerRows
)

// Check is a comparison of the catalog with the layouts of the previous check. Its functions take a query, and are
// called only for tables that have changed.
type Check struct {
	Rows func(leaf uint32, before XID) Rows
	// Unsent samples the rows of a leaf that may precede its capture, and those written up to a transaction, which may be 0.
	Unsent func(t *Layout, leaf uint32, through XID) *Sample
	// Guess samples a column for its most likely fill, and for the rows that have another value.
	Guess func(t *Layout, number int) *Sample
	// FillIsDefault reports whether a column's fill is its default.
	FillIsDefault func(t *Layout, number int) bool

	Old, Now  *Layouts
	Position  uint64 // the LSN that the stream has reached
	Resumed   bool   // the connector has emitted records before
	Truncates bool   // the publication sends them
}

// Run adds to Now what is known of the past, and the causes of gaps. It reports whether Now differs from Old.
func (c *Check) Run() (changed bool) {
	byOID, names := map[uint32]*Layout{}, map[string]bool{}
	for _, name := range c.Old.Gone {
		names[name] = true
	}
	for _, t := range c.Old.Tables {
		byOID[t.OID], names[t.Name] = t, true
	}
	for i, t := range c.Now.Tables {
		t.KeySince = t.KeyVersion
		switch old := byOID[t.OID]; {
		case old == nil:
			c.first(t, names[t.Name])
		case old.Digest == t.Digest && !c.publicationAltered():
			c.Now.Tables[i], changed = old, old.markFilled(t) || changed
			continue
		default:
			c.compare(old, t)
		}
		t.Seen, changed = c.Now.LSN, true
	}
	c.rememberGone()
	c.keepFormer()
	return changed || !slices.Equal(c.Old.Former, c.Now.Former) || c.Old.Filters != c.Now.Filters || c.Old.Version != c.Now.Version
}

// publicationAltered reports whether the publication's options may have changed, if only for a while.
func (c *Check) publicationAltered() bool {
	return c.Old.Version != c.Now.Version && (c.Old.Owner == c.Now.Owner || c.Old.Options != c.Now.Options)
}

func (c *Check) rememberGone() {
	present, gone := map[string]bool{}, slices.Clone(c.Old.Gone)
	for _, t := range c.Now.Tables {
		present[t.Name] = true
	}
	for _, t := range c.Old.Tables {
		gone = append(gone, t.Name)
	}
	gone = slices.DeleteFunc(gone, func(name string) bool { return present[name] })
	c.Now.Gone = gone[max(len(gone)-maxGone, 0):]
}

func (c *Check) keepFormer() {
	present := map[uint32]bool{}
	for _, t := range c.Now.Tables {
		present[t.OID] = true
	}
	for _, t := range slices.Concat(c.Old.Former, c.Old.Tables) {
		if !present[t.OID] && (t.Left == 0 || t.Left > c.Position) {
			t.Left = cmp.Or(t.Left, c.Now.LSN)
			c.Now.Former = append(c.Now.Former, t)
		}
	}
}

// first examines a table that the previous check did not see.
func (c *Check) first(t *Layout, nameWasUsed bool) {
	rewritten := slices.ContainsFunc(t.Leaves, func(p Leaf) bool { return p.File != p.OID })
	for i := range t.Columns {
		c.firstColumn(t, i, rewritten)
	}
	switch {
	case c.Old.Publication == 0:
		if t.Copied = len(t.Columns); c.Resumed && t.Rekeyed {
			t.Cause = "its record key is now its replica identity, because deletes lacked the former key, under which copies may have rows"
		}
	case nameWasUsed:
		t.Cause = Replaced
	default:
		for _, p := range t.Leaves {
			t.Suspect(c.unsentRows(t, p))
		}
	}
	if t.Cause != "" || len(t.Doubts) > 0 { // a snapshot may follow
		t.Copied = len(t.Columns)
	}
}

// unsentRows returns a cause if a leaf of a newly captured table has rows that the stream does not bring.
func (c *Check) unsentRows(t *Layout, p Leaf) string {
	switch isNew := t.Created == c.Old.Oldest || c.Now.after(t.Created, c.Old.Oldest); {
	case !isNew || c.Old.Filters != c.Now.Filters || c.publicationAltered():
		if c.Rows(p.OID, c.Now.Next) != NoRows {
			return joined
		}
		return ""
	case t.Joined != t.Created && !c.Now.after(t.Joined, t.Created):
		return c.newLeaf(t, p, 0)
	case t.Joined != t.Created && c.hadRows(p, t.Joined):
		return joined
	}
	return c.newLeaf(t, p, t.Joined)
}

// hadRows reports whether a leaf has rows from before a transaction, or cannot be read.
func (c *Check) hadRows(p Leaf, before XID) bool {
	rows := c.Rows(p.OID, before)
	return rows == OlderRows || rows == UnknownRows
}

// newLeaf examines a new table or partition. It may have been filled before it was attached, published or renamed, or while it
// was UNLOGGED. published is the transaction that added it to the publication, or 0.
func (c *Check) newLeaf(t *Layout, p Leaf, published XID) string {
	if p.Attached != 0 && c.hadRows(p, p.Attached) {
		return "a partition with rows was attached"
	}
	cause, through := joined, published
	if p.OID != t.OID {
		cause = "a partition had rows before it was captured"
	}
	if p.File != p.OID && !c.Now.after(through, p.Version) { // a rewrite makes all rows look new
		through = p.Version
	}
	if !c.doubt(t, Doubt{Cause: cause}, c.Unsent(t, p.OID, through)) {
		return cause
	}
	return ""
}

// compare examines a table that has changed.
func (c *Check) compare(old, t *Layout) {
	t.Cause, t.Copied, t.Doubts = old.Cause, old.Copied, old.Doubts
	t.markFilled(old)
	if old.Name != t.Name {
		t.Suspect("it was renamed from " + old.Name)
	}
	c.compareKey(old, t)
	switch {
	case c.Old.Publication != c.Now.Publication: // the stream itself reports a gap between two publications
	case c.publicationAltered():
		t.Suspect("the publication was altered, and may have omitted operations")
	case old.Joined != t.Joined:
		t.Suspect("it was out of the publication for a while, or its row filter or column list changed, so copies may have missed changes")
	}
	rewritten, replaced := c.compareLeaves(old, t)
	explained, touched := explainsRewrite(old, t), false
	for i := range t.Columns {
		if i >= len(old.Columns) {
			c.addedColumn(old, t, i, rewritten)
			continue
		}
		was, f := &old.Columns[i], &t.Columns[i]
		f.inherit(was)
		t.Suspect(compareColumn(was, f))
		if replaced && wasConverted(was, f, t, explained, touched) {
			t.Suspect(converted(f.Name))
		}
		touched = touched || was.Type != f.Type || was.Modifier != f.Modifier
	}
	t.Suspect(t.unfilled())
	if replaced && !explained {
		t.Suspect(rewriteCause(old, t))
	}
}

func rewriteCause(old, t *Layout) string {
	files := map[uint32]bool{}
	for _, p := range old.Leaves {
		files[p.File] = true
	}
	if slices.ContainsFunc(t.Leaves, func(p Leaf) bool { return files[p.File] }) {
		return partlyRewritten
	}
	return Rewritten
}

// TruncatedPartlyAfter reports whether some partitions may have been truncated after a transaction that truncated them all.
func (l *Layouts) TruncatedPartlyAfter(t *Layout, xid XID) bool {
	leaves := slices.DeleteFunc(slices.Clone(t.Leaves), func(p Leaf) bool { return p.File == p.OID }) // those were created later
	return slices.ContainsFunc(leaves, func(p Leaf) bool { return l.after(p.Version, xid) }) &&
		slices.ContainsFunc(leaves, func(p Leaf) bool { return p.Version != leaves[0].Version })
}

func (c *Check) compareKey(old, t *Layout) {
	if !slices.Equal(old.Key, t.Key) {
		t.FormerKey = old.Key
		t.Suspect(keyChanged)
		return
	}
	// The key may have had a column that came and went unseen, unless ALTER TYPE created its index again.
	unseen := slices.ContainsFunc(t.Columns[min(len(old.Columns), len(t.Columns)):], func(f Column) bool { return f.Dropped })
	altered := slices.ContainsFunc(t.Key, func(n int) bool {
		was, f := old.Columns[n-1], t.Columns[n-1]
		return was.Type != f.Type || was.Modifier != f.Modifier
	})
	if unseen && !altered && t.KeyVersion != old.KeyVersion {
		t.Suspect(keyChanged)
	}
	t.KeySince, t.FormerKey = old.KeySince, old.FormerKey
}

// compareLeaves reports whether a leaf has a new file, and whether its rows were replaced in the process. VACUUM FULL and
// CLUSTER keep the versions of rows, whereas a rewrite by ALTER TABLE and a TRUNCATE leave no old row.
func (c *Check) compareLeaves(old, t *Layout) (rewritten, replaced bool) {
	before := map[uint32]Leaf{}
	for _, p := range old.Leaves {
		before[p.OID] = p
	}
	for _, p := range t.Leaves {
		was, known := before[p.OID]
		delete(before, p.OID)
		switch {
		case !known:
			rewritten = rewritten || p.File != p.OID
			t.Suspect(c.newLeaf(t, p, 0))
		case was.Attached != p.Attached:
			t.Suspect("a partition was detached for a while, so copies may have missed changes")
		case was.File != p.File:
			rows := c.Rows(p.OID, c.Old.Oldest)
			streamed := rows == NoRows && p.OID == t.OID && c.Truncates // whatever emptied it
			rewritten, replaced = true, replaced || rows != OlderRows && !streamed
		}
	}
	t.Suspect(removalCause(before))
	return rewritten, replaced
}

// removalCause returns the cause for the partitions that have left a table. One that seemed empty may have got rows since.
func removalCause(removed map[uint32]Leaf) (cause string) {
	for _, p := range removed {
		if cause = "a partition was detached or dropped"; p.Filled {
			return cause
		}
		cause += ", which may have had rows"
	}
	return cause
}

// inherit keeps what is known of a column's past.
func (f *Column) inherit(was *Column) {
	f.RequiredSince, f.KeyDefault = was.RequiredSince, cmp.Or(was.KeyDefault, f.KeyDefault)
	f.Added, f.FillUnknown, f.FirstDefault = was.Added, was.FillUnknown, was.FirstDefault && f.Default == was.Default
	f.Fill = widenedFill(was, f)
	if f.Dropped {
		f.Name, f.Excluded = was.Name, was.Excluded
	}
	if f.Required && !was.Required {
		f.RequiredSince = f.Version
	}
}

func compareColumn(was, f *Column) string {
	switch {
	case f.Dropped || f.Excluded:
	case was.Name != f.Name:
		return renamed(was.Name, f.Name)
	case was.Excluded || was.Unsent && !f.Unsent:
		return "column " + f.Name + " was not captured before"
	case !widens(was.Type, was.Modifier, f):
		return converted(f.Name)
	case f.lacksParts(was):
		return Retyped
	}
	return ""
}

// lacksParts reports whether a column's type was altered so that its values read differently. A new enum label does not do that.
func (f *Column) lacksParts(was *Column) bool {
	return slices.ContainsFunc(was.Parts, func(part int32) bool { return !slices.Contains(f.Parts, part) })
}

// reusesName returns a cause if a new column has the name of a former one, whose values copies still have.
func reusesName(old, t *Layout, i int) string {
	f := &t.Columns[i]
	if !f.Dropped && !f.Excluded && slices.ContainsFunc(old.Columns, func(was Column) bool { return was.Name == f.Name }) {
		return readded(f.Name)
	}
	return ""
}

// explainsRewrite reports whether a column was widened in a way that needs a rewrite, or may have been so unseen. The server
// also rewrites a table to add a column whose domain has a constraint.
func explainsRewrite(old, t *Layout) bool {
	for i, f := range t.Columns {
		switch {
		case i >= len(old.Columns):
			if f.Dropped || f.Domain || isNumber(f.Type) {
				return true
			}
		case f.Dropped != old.Columns[i].Dropped:
			if was := old.Columns[i].Type; isNumber(was) || was == pgtype.DateOID {
				return true
			}
		case !f.Dropped && needsRewrite(&old.Columns[i], &f):
			return true
		}
	}
	return false
}

// wasConverted reports whether a column of a rewritten table shows the traces of ALTER TYPE with USING. That statement
// writes the column's catalog row and creates its default again, even if the type stays. touched says that an earlier
// column was altered or dropped, which can write the rows of the later ones too.
func wasConverted(was, f *Column, t *Layout, explained, touched bool) bool {
	switch {
	case f.Dropped || f.Excluded || f.Version == was.Version:
		return false
	case was.Type != f.Type || was.Modifier != f.Modifier:
		return !explained && !touched && slices.ContainsFunc(t.Leaves, func(p Leaf) bool { return p.Version == f.Version })
	case was.Default != f.Default || was.Required != f.Required:
		return false
	}
	return !was.Missing && !touched || was.DefaultVersion != f.DefaultVersion // any rewrite erases the missing value
}
