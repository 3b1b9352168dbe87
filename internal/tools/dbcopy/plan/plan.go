// Package plan validates the tables of a copy, maps their column types, and builds the configurations of the two connectors. It does
// no I/O.
package plan

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Databases are the catalogs of a copy's two ends, and what is copied between them.
type Databases struct {
	Source, Target *sqldb.Catalog
	Selection      sqldb.Selection
	Name           Name
}

// Consent is what the user has agreed to.
type Consent struct {
	ExistingRows bool
	Triggers     string // one of the constants below
}

// What is done about triggers of the target that run when the sink writes.
const (
	RefuseTriggers  = "refuse"
	SuspendTriggers = "suspend" // they are dropped, and created again when the copy ends
	KeepTriggers    = "keep"
)

// Findings say what the user must change, and what the user should know.
type Findings struct {
	Errors   []string `json:"errors,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	Unowned  []string `json:"-"` // the tables that the source's user may not publish
}

func (f *Findings) fail(format string, args ...any) {
	f.Errors = append(f.Errors, fmt.Sprintf(format, args...))
}

func (f *Findings) warn(format string, args ...any) {
	f.Warnings = append(f.Warnings, fmt.Sprintf(format, args...))
}

// Add appends other findings, without repeating an error.
func (f *Findings) Add(other Findings) {
	for _, text := range other.Errors {
		if !slices.Contains(f.Errors, text) {
			f.Errors = append(f.Errors, text)
		}
	}
	f.Warnings = append(f.Warnings, other.Warnings...)
}

// Table is what it takes to add a table to a copy.
type Table struct {
	Findings `json:"-"`
	Source   *sqldb.Table `json:"-"`

	Name    string   `json:"table"`
	Target  string   `json:"target"`
	Rows    int64    `json:"estimated_rows"`
	Create  []string `json:"create,omitempty"` // nil if the target has the table
	Suspend []string `json:"suspend_triggers,omitempty"`

	HasRows bool `json:"-"`                        // its copy
	Loads   bool `json:"loads_directly,omitempty"` // its first rows bypass the connectors
}

// TargetName returns the name of a table's copy.
func (d Databases) TargetName(t *sqldb.Table) sqldb.Name {
	return d.Selection.Target(d.Source.Kind, d.Target, t.Name)
}

// Add plans to add a table. hasRows reports whether its copy exists and has rows.
func (d Databases) Add(t *sqldb.Table, hasRows bool, consent Consent) Table {
	p := Table{Source: t, Name: t.Name.String(), Target: d.TargetName(t).String(), Rows: t.Rows, HasRows: hasRows, Findings: d.Check(t)}
	if len(p.Errors) > 0 {
		return p
	}
	existing := d.Target.Find(d.TargetName(t))
	if existing == nil {
		p.Warnings = d.typeWarnings(t)
		return p
	}
	p.Add(d.CheckExisting(t, existing))
	if hasRows && !consent.ExistingRows {
		p.fail("the target's table %s has rows; empty it, or pass --allow-existing-rows to overwrite those with the same keys; "+
			"a repair deletes the others, also one that the copy starts by itself", existing.Name)
	}
	if d.Target.MayHideTriggers && consent.Triggers != KeepTriggers && !d.HasCreated(existing) {
		p.fail("MySQL hides the triggers of the target's table %s from its user; grant that TRIGGER on the database, or pass --triggers keep", existing.Name)
	}
	p.checkTriggers(d.Target.Kind, existing, consent.Triggers)
	return p
}

// Check returns what keeps a table from being copied to any table of the target.
func (d Databases) Check(t *sqldb.Table) (found Findings) {
	orExclude := "; or leave it out with --exclude-table " + t.Name.String()
	if t.HidesColumns {
		found.fail("the source's user may not read all columns of %s; grant it SELECT on the table%s", t.Name, orExclude)
	}
	for _, c := range t.Columns {
		isKey, excluded := slices.Contains(t.Key(), c.Name), d.Selection.Excludes(t, c.Name)
		switch typ := d.typeFor(c); {
		case isKey && excluded:
			found.fail("%s.%s is part of the key, but is excluded; copy it%s", t.Name, c.Name, orExclude)
		case excluded, d.isNotSent(t, c):
		case typ.Declared == "":
			found.fail("%s.%s: %s; change its type, or leave it out with --exclude-column %[1]s.%[2]s", t.Name, c.Name, typ.Limit)
		case !d.fitsName(c.Name):
			found.fail("the name of %s.%s is too long for the target; rename it, or leave it out with --exclude-column", t.Name, c.Name)
		}
	}
	name := d.TargetName(t)
	if !d.fitsName(name.Table) || strings.Contains(name.Table, ",") && d.isMapped(t.Name) {
		found.fail("%s cannot be copied to a table named %s; choose other names with --target-name%s", t.Name, name, orExclude)
	}
	if other := d.rival(t); other != nil {
		found.fail("%s and %s would both be copied to %s; choose other names with --target-name%s", t.Name, other.Name, name, orExclude)
	}
	return found
}

func (d Databases) fitsName(name string) bool {
	switch d.Target.Kind {
	case sqldb.PostgreSQL:
		return len(name) <= 63
	case sqldb.MySQL:
		return utf8.RuneCountInString(name) <= 64
	default:
		return true
	}
}

// rival returns another selected table whose copy has the same name, or nil.
func (d Databases) rival(t *sqldb.Table) *sqldb.Table {
	name := d.TargetName(t)
	isRival := func(other *sqldb.Table) bool {
		if other == t {
			return false
		}
		theirs := d.TargetName(other)
		return (theirs == name || d.Target.FoldsCase && strings.EqualFold(theirs.Table, name.Table)) && d.Selection.Includes(other.Name)
	}
	for start := range name.Table { // the name of a copy contains that of its table
		for end := start + 1; end <= len(name.Table); end++ {
			others := d.Source.Named(name.Table[start:end])
			if i := slices.IndexFunc(others, isRival); i >= 0 {
				return others[i]
			}
		}
	}
	return nil
}

// CheckExisting returns what keeps a table of the target from being the copy of a table.
func (d Databases) CheckExisting(t, existing *sqldb.Table) (found Findings) {
	if existing.MissingGrant != "" {
		found.fail("the target's user may not write its tables. Run there: %s", existing.MissingGrant)
	}
	if d.isCompleted(t, existing) {
		return found
	}
	if reason, _ := d.Aside(t); reason == "" && existing.KeyOn(t.Key()) == nil {
		found.fail("the target's table %s needs a primary key or a unique index of NOT NULL columns on (%s), as the source has",
			existing.Name, strings.Join(t.Key(), ", "))
	}
	found.Add(d.checkColumns(t, existing))
	found.Warnings = append(found.Warnings, CollationWarnings(t, existing)...)
	return found
}

func (d Databases) checkColumns(t, existing *sqldb.Table) (found Findings) {
	for _, c := range d.Selection.Columns(t) {
		switch theirs := existing.Column(c.Name); {
		case theirs == nil:
		case d.isNotSent(t, c) && theirs.Generated == "":
			found.fail("%s.%s is generated, and change events lack it; make it generated in the target too, or leave it out with --exclude-column %[1]s.%[2]s",
				t.Name, c.Name)
		case c.Generated == "" && theirs.Generated != "":
			found.warn("%s.%s is generated only in the target, so it does not get the source's values", existing.Name, c.Name)
		case c.Type == "timetz" && theirs.Type == "time" && d.Target.Kind != sqldb.SQLite:
			found.warn("%s.%s: its times lose their offsets in the target's %s, which the verification takes for a difference", t.Name, c.Name, theirs.Declared)
		}
	}
	return found
}

// isCompleted reports whether a table of the target will get whatever it lacks of the source's key and columns.
func (d Databases) isCompleted(t, existing *sqldb.Table) bool {
	return d.Selection.ClonesPostgres(d.Source.Kind, d.Target.Kind) && (existing.Key() == nil || existing.KeyOn(t.Key()) != nil)
}

// CollationWarnings names the unique columns of a copy that may take more values for equal than the source does.
func CollationWarnings(t, existing *sqldb.Table) (warnings []string) {
	for _, theirs := range existing.Columns {
		if c := t.Column(theirs.Name); c != nil && theirs.Unique && strings.HasSuffix(theirs.Collation, "_ci") && c.Collation != theirs.Collation {
			warnings = append(warnings, fmt.Sprintf("%s.%s is unique and has the collation %s, so of the rows whose values differ only in case, "+
				"accents or trailing spaces, only one arrives; give it a binary collation", existing.Name, theirs.Name, theirs.Collation))
		}
	}
	return warnings
}

// KeepsCollations reports whether the keys of the copies compare their texts as those of the source do. A table of the copy's own may
// be behind a migration, which gives it each collation that its server has.
func (d Databases) KeepsCollations() bool {
	return d.Source.Kind == sqldb.MySQL && !slices.ContainsFunc(d.Selection.Of(d.Source), func(t *sqldb.Table) bool {
		existing := d.Target.Find(d.TargetName(t))
		return existing != nil && slices.ContainsFunc(t.Key(), func(name string) bool {
			collation := t.Column(name).Collation
			willFollow := existing.Created && d.Target.Collations[collation]
			return existing.Column(name) != nil && existing.Column(name).Collation != collation && !willFollow
		})
	})
}

// HasCreated reports whether this copy has created a table of the target. An earlier release has marked those with a comment.
func (d Databases) HasCreated(existing *sqldb.Table) bool {
	return existing.Created || strings.Contains(existing.Comment, "created by weir copy "+string(d.Name)+".")
}

func (p *Table) checkTriggers(kind sqldb.Kind, existing *sqldb.Table, choice string) {
	problem := fmt.Sprintf("the target's table %s has triggers that would run again for each change, and could make the copy differ: %s",
		existing.Name, strings.Join(existing.Triggers, ", "))
	switch {
	case len(existing.Triggers) == 0:
	case choice == KeepTriggers:
		p.warn("%s", problem)
	case kind == sqldb.PostgreSQL:
		p.fail("%s; enable them without ALWAYS or REPLICA, or pass --triggers keep", problem)
	case choice == SuspendTriggers:
		p.Suspend = existing.Triggers
	default:
		p.fail("%s; pass --triggers suspend to drop them until the copy is finished, or --triggers keep", problem)
	}
}
