package catalog

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
)

// Publishing a table without a usable replica identity makes the server reject UPDATE and DELETE on it for every user.
// This file finds such tables among those that the connector would publish.

func isIndex(identity string) bool { return strings.HasPrefix(identity, "USING INDEX") }

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(name string) bool { return slices.Contains(b, name) })
}

// Subset reports whether all names of a are in b.
func Subset(a, b []string) bool {
	return !slices.ContainsFunc(a, func(name string) bool { return !slices.Contains(b, name) })
}

// BlockReason returns why the server rejects UPDATE or DELETE on a leaf table while it is published, and how to fix that.
// Both are empty if the table is not blocked.
func (v *Inventory) BlockReason(t *Table) (why, fix string) {
	identity := v.IdentityOf(t)
	if t.Unlogged || !v.Pub.Updates && !v.Pub.Deletes || isIndex(identity) && identity != t.Identity {
		return "", "" // the server checks an index when it becomes the identity
	}
	columns := t.IdentityColumns(identity)
	if columns == nil && identity != "FULL" {
		return v.unidentified(t, identity)
	}
	return v.unpublished(t, columns)
}

func (v *Inventory) unidentified(t *Table, identity string) (why, fix string) {
	why, fix = "has no replica identity", "Run: ALTER TABLE "+t.Quoted()+" REPLICA IDENTITY "
	switch {
	case identity != t.Identity:
		return why, "Change replica.identity.autoset.values, which sets it to " + identity
	case t.PrimaryKey != nil && !t.Deferrable:
		return why, fix + "DEFAULT"
	case t.Deferrable:
		why += " (a deferrable primary key does not count)"
	}
	if v.Version >= generatedSince && t.Virtual != nil {
		return why, "Give it a primary key that is not deferrable"
	}
	return why, fix + "FULL. Or give it a primary key that is not deferrable"
}

// unpublished checks a table's replica identity against the publication's column list, row filter and options.
func (v *Inventory) unpublished(t *Table, identity []string) (why, fix string) {
	entry, alter := t, "Run: ALTER PUBLICATION "+client.Quote(v.Publication)
	if root := v.Root(t); root != nil {
		entry = root
	}
	switch {
	case entry.ColumnList != nil && (!Subset(identity, entry.ColumnList) || v.IdentityOf(t) == "FULL"):
		return "has a replica identity that the publication's column list does not cover",
			"Publish " + entry.String() + " without a column list, and use column.exclude.list"
	case !Subset(entry.FilterColumns, identity):
		return "has a row filter on columns outside its replica identity", "Run: ALTER TABLE " + t.Quoted() + " REPLICA IDENTITY FULL"
	case v.Version < generatedSince || entry.ColumnList != nil:
		return "", ""
	case overlap(identity, t.Virtual):
		return "has a virtual generated column in its replica identity", "Give it a primary key and REPLICA IDENTITY DEFAULT"
	case overlap(identity, t.Stored) && !v.Pub.Generated:
		return "has a generated column in its replica identity", alter + " SET (publish_generated_columns = stored)"
	}
	return "", ""
}

// needsGenerated reports whether a new publication has to send generated columns.
func (v *Inventory) needsGenerated() bool {
	return v.Version >= generatedSince && slices.ContainsFunc(v.NewlyPublished(), func(t *Table) bool {
		return overlap(t.IdentityColumns(v.IdentityOf(t)), t.Stored)
	})
}

// skipUnsafeIdentities finds the published tables on which the configured replica identity would make the server reject
// UPDATE and DELETE. They keep their current identity.
func (v *Inventory) skipUnsafeIdentities() {
	for _, t := range v.Tables {
		identity := v.IdentityOf(t)
		if identity == t.Identity || t.Partitioned || !t.Sent && t.Ancestor(func(p *Table) bool { return p.Sent }) == nil {
			continue
		}
		why, fix := v.BlockReason(t)
		if why == "" {
			continue
		}
		t.keepsIdentity = true
		v.SkippedIdentities = append(v.SkippedIdentities, fmt.Sprintf("with REPLICA IDENTITY %s, %s %s, and the server would refuse UPDATE and DELETE on it "+
			"for all users. %s. Or remove it from replica.identity.autoset.values", identity, t, why, fix))
	}
}

// AddsTablesByName reports whether the connector puts the wanted tables into the publication by name.
func (v *Inventory) AddsTablesByName() bool {
	return !v.Pub.All && v.String("publication.autocreate.mode") == "filtered"
}

// NewlyPublished returns the leaf tables that the connector would add to the publication, captured or not.
func (v *Inventory) NewlyPublished() (all []*Table) {
	switch {
	case v.Pub.All && !v.Pub.Exists:
		return slices.DeleteFunc(slices.Clone(v.Tables), func(t *Table) bool { return t.Partitioned })
	case v.AddsTablesByName():
		for _, t := range v.WantedTables() {
			if !t.Sent {
				all = append(all, t.Leaves()...)
			}
		}
	}
	return all
}

// PublishErrors returns one message for each of the leaf tables that must not be published.
func (v *Inventory) PublishErrors(tables []*Table) (found []string) {
	for _, t := range tables {
		why, fix := v.BlockReason(t)
		if why == "" {
			continue
		}
		found = append(found, fmt.Sprintf("%s %s: once it is in publication %s, "+
			"the server would refuse UPDATE and DELETE on it for all users. "+
			"%s. %s. Or, for an insert-only table, publish it yourself", t, why, v.Publication, fix, v.exclusionAdvice(t)))
	}
	return found
}

// exclusionAdvice describes how to keep a table out of the publication.
func (v *Inventory) exclusionAdvice(t *Table) string {
	switch {
	case t.String() == v.Signals:
		return "Or name another table in signal.data.collection"
	case v.Pub.All:
		return "Or set publication.autocreate.mode=filtered, with table filters that exclude it"
	case v.Has("table.include.list"):
		return "Or remove it from table.include.list"
	}
	return "Or add it to table.exclude.list"
}

// BlockedWrites returns a message for each published table on which the server currently rejects UPDATE and DELETE.
func (v *Inventory) BlockedWrites() (found []string) {
	for _, sent := range v.Tables {
		if !sent.Sent {
			continue
		}
		for _, t := range sent.Leaves() {
			if why, fix := v.BlockReason(t); why != "" {
				found = append(found, fmt.Sprintf("%s %s, so the server refuses UPDATE and DELETE on it; inserts still work. %s", t, why, fix))
			}
		}
	}
	return found
}

// CheckGuardrail returns a message if more tables are captured than guardrail.collections.max allows, and whether that is fatal.
func (v *Inventory) CheckGuardrail() (text string, fails bool) {
	read := slices.DeleteFunc(v.WantedTables(), func(t *Table) bool { return !v.Publishes(t) || !v.Captures(t.Schema, t.Name) })
	if limit := v.Int("guardrail.collections.max"); limit > 0 && int64(len(read)) > limit {
		return fmt.Sprintf("the table filters match %d tables: narrow them, or raise guardrail.collections.max", len(read)),
			strings.EqualFold(v.String("guardrail.collections.limit.action"), "fail")
	}
	return "", false
}

// Publishes reports whether a wanted table is in the publication once the connector has started.
func (v *Inventory) Publishes(t *Table) bool { return t.Sent || v.Pub.All || v.AddsTablesByName() }
