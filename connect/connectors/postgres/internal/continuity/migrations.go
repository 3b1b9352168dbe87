package continuity

import (
	"cmp"
	"slices"

	"github.com/jackc/pgx/v5/pgtype"
)

// Causes that both the catalog and the stream can reveal.
const (
	Retyped     = "an enum label or a composite type of one of its columns was altered"
	Replaced    = "another table had its name, or it was not captured for a while"
	LeafRemoved = "a partition was detached or dropped"
	keyChanged  = "the columns of its record key changed"
	joined      = "it had rows before it was captured"
	rewritten   = "it was rewritten, as by ALTER TABLE or the TRUNCATE of a partition"
)

func renamed(from, to string) string { return "column " + from + " was renamed to " + to }
func dropped(name string) string     { return "column " + name + " was dropped" }
func readded(name string) string     { return "column " + name + " was dropped and added again" }
func converted(name string) string   { return "the type of column " + name + " was changed" }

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
	// JoinedLate reports whether a new leaf may have existed before it was captured, or cannot be examined.
	JoinedLate func(leaf uint32) bool
	// FillIsDefault reports whether a column's fill is its default.
	FillIsDefault func(t *Layout, number int) bool

	Old, Now  *Layouts
	Position  uint64 // the LSN that the stream has reached
	Resumed   bool   // the connector has emitted records before
	Truncates bool   // the publication sends them
	External  bool   // another program copies the rows of a table that comes into the filters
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
			c.Now.Tables[i], changed = old, changed || old.Chosen == nil && t.Chosen != nil
			old.Chosen = t.Chosen
			continue
		default:
			c.compare(old, t, names[t.Name])
		}
		if former := cmp.Or(c.Old.ByName(t.Name), (&Layouts{Tables: c.Old.Former}).ByName(t.Name)); former != nil && former.OID != t.OID {
			t.succeed(former)
		}
		t.Seen, changed = c.Now.LSN, true
	}
	c.rememberGone()
	c.keepFormer()
	return changed || !slices.Equal(c.Old.Former, c.Now.Former) || c.Old.Filters != c.Now.Filters || c.Old.Version != c.Now.Version
}

// publicationAltered reports whether the publication's options may have changed, if only for a while.
func (c *Check) publicationAltered() bool {
	return c.Old.Version != 0 && c.Old.Version != c.Now.Version && (c.Old.Owner == c.Now.Owner || c.Old.Options != c.Now.Options)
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
	hasNewFile := slices.ContainsFunc(t.Leaves, func(p Leaf) bool { return p.File != p.OID })
	for i := range t.Columns {
		c.firstColumn(t, i, hasNewFile)
	}
	switch {
	case c.Old.Publication == 0:
		if t.Copied = len(t.Columns); c.Resumed && t.Rekeyed {
			t.Suspect("its record key is now its replica identity, because deletes lacked the former key")
		}
	case nameWasUsed:
		t.Copied = len(t.Columns)
		t.Suspect(Replaced)
	case c.External && c.Old.Filters != c.Now.Filters:
		t.Copied = len(t.Columns)
	default:
		isNew := t.Created == c.Old.Oldest || c.Now.after(t.Created, c.Old.Oldest)
		late := !isNew || c.Old.Filters != c.Now.Filters || c.publicationAltered() || c.Now.after(t.Joined, t.Created)
		if slices.ContainsFunc(t.Leaves, func(p Leaf) bool { return c.hasUnsentRows(t, p, late) }) {
			t.Suspect(joined)
		}
	}
}

// hasUnsentRows reports whether a new leaf may have rows that the stream does not bring as they are. It may have been filled before it
// was attached, published or renamed, and it may have been rewritten since.
func (c *Check) hasUnsentRows(t *Layout, p Leaf, late bool) bool {
	isTruncated := p.File != p.OID && p.OID != t.OID // the stream may bring rows, and does not say that they are gone
	return isTruncated || (late || p.File != p.OID || c.JoinedLate(p.OID)) && c.Rows(p.OID, c.Now.Next) != NoRows
}

// compare examines a table that has changed. nameWasUsed is about its present name.
func (c *Check) compare(old, t *Layout, nameWasUsed bool) {
	t.Cause, t.Minor, t.Purged, t.Rewritten, t.Copied = old.Cause, old.Minor, old.Purged, old.Rewritten, old.Copied
	if old.Name != t.Name { // it has another topic
		t.Suspect("it was renamed from " + old.Name)
		if t.Copied = 0; nameWasUsed {
			t.Copied = len(t.Columns)
		}
	}
	c.compareKey(old, t)
	switch {
	case c.Old.Publication != c.Now.Publication: // the stream itself reports a gap between two publications
	case c.publicationAltered():
		t.Suspect("the publication was altered, and may have omitted operations")
	case old.Joined != t.Joined:
		t.Suspect("it was out of the publication for a while, or its row filter or column list changed")
	}
	hasNewFile := c.compareLeaves(old, t)
	for i := range t.Columns {
		if i >= len(old.Columns) {
			c.addedColumn(old, t, i, hasNewFile)
		} else {
			t.compareColumn(&old.Columns[i], &t.Columns[i])
		}
	}
	t.Suspect(t.unfilled())
	if t.Rewritten && slices.ContainsFunc(t.Columns, func(f Column) bool { return t.wasRewrittenBy(f.Version) }) {
		t.Suspect(rewritten) // by ALTER TABLE, which a TRUNCATE in the same transaction does not explain
	}
}

func (t *Layout) wasRewrittenBy(xid XID) bool {
	return slices.ContainsFunc(t.Leaves, func(p Leaf) bool { return p.Version == xid })
}

func (c *Check) compareKey(old, t *Layout) {
	if old.Chosen != nil && t.Chosen != nil && *old.Chosen != *t.Chosen {
		t.Suspect(keyChanged)
	}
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

// compareLeaves reports whether a leaf has a new file. Each rewrite is a gap, because the catalog does not show what it did to the rows.
// It is a minor one if [Check.keptRows] proves that it did nothing.
func (c *Check) compareLeaves(old, t *Layout) (hasNewFile bool) {
	before := map[uint32]Leaf{}
	for _, p := range old.Leaves {
		before[p.OID] = p
	}
	for _, p := range t.Leaves {
		was, known := before[p.OID]
		delete(before, p.OID)
		switch {
		case !known:
			if hasNewFile = hasNewFile || p.File != p.OID; c.hasUnsentRows(t, p, false) {
				t.Suspect("a partition had rows before it was captured")
			}
		case was.Attached != p.Attached:
			t.Suspect("a partition was detached for a while")
		case was.File != p.File:
			hasNewFile = true
			if c.keptRows(t, was, p) {
				t.Note(rewritten)
			} else {
				t.Rewritten = true
			}
		}
	}
	if len(before) > 0 {
		t.Purge(LeafRemoved)
	}
	return hasNewFile
}

// keptRows reports whether a leaf's new file lacks no change but those that the stream has. ALTER TABLE, which can compute other values or
// suspend the WAL, gives all rows new versions and the leaf a new TOAST table. VACUUM FULL and CLUSTER do neither.
func (c *Check) keptRows(t *Layout, was, p Leaf) bool {
	streamsTruncate := p.OID == t.OID && c.Truncates
	if streamsTruncate && p.Toast != 0 && p.Toast == was.Toast {
		return true
	}
	rows := c.Rows(p.OID, c.Old.Oldest)
	return rows == OlderRows || rows == NoRows && streamsTruncate
}

// inherit keeps what is known of a column's past.
func (f *Column) inherit(was *Column) {
	f.RequiredSince, f.KeyDefault = was.RequiredSince, cmp.Or(was.KeyDefault, f.KeyDefault)
	f.Added, f.FillUnknown, f.FirstDefault = was.Added, was.FillUnknown, was.FirstDefault && f.Default == was.Default
	if f.Fill = was.Fill; !f.Dropped && (f.isRetyped(was.Type) || f.lacksParts(was)) {
		f.Fill = nil
	}
	f.Unfilled = was.Unfilled || was.Fill != nil && f.Fill == nil
	if f.Dropped {
		f.Name, f.Excluded = was.Name, was.Excluded
	}
	if f.Required && !was.Required {
		f.RequiredSince = f.Version
	}
}

func (t *Layout) compareColumn(was, f *Column) {
	f.inherit(was)
	switch {
	case f.Dropped || f.Excluded:
		if !was.Dropped && !was.Excluded && (f.Dropped || !was.Unsent) {
			t.Note(dropped(f.Name))
		}
	case was.Name != f.Name:
		t.Suspect(renamed(was.Name, f.Name))
	case was.Excluded || was.Unsent && !f.Unsent:
		t.Suspect("column " + f.Name + " was not captured before")
	case f.isRetyped(was.Type):
		t.Suspect(converted(f.Name))
	case f.lacksParts(was):
		t.Suspect(Retyped)
	case f.Generated && was.DefaultVersion != f.DefaultVersion: // a virtual column changes without a rewrite
		t.Suspect("the expression of column " + f.Name + " was changed")
	}
}

// isRetyped reports whether a column's values may read differently than under a former type, even if the table was not rewritten.
func (f *Column) isRetyped(former uint32) bool {
	isText := func(oid uint32) bool { return oid == pgtype.TextOID || oid == pgtype.VarcharOID }
	return f.Type != former && (!isText(f.Type) || !isText(former))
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
