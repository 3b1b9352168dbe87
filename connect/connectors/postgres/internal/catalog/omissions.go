package catalog

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/postgres/internal/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/plugin"
)

// The codes of [Inventory.Omissions].
const (
	TableLeftOut  = "table_left_out"
	columnLeftOut = "column_left_out"
	NotPublished  = "not_published"
)

// OmissionTypes returns the types of those codes.
func OmissionTypes() []plugin.ConditionType {
	return []plugin.ConditionType{
		{
			Code: TableLeftOut, Severity: plugin.DataDiffers, Repair: plugin.Configure,
			Doc:    "A captured table is UNLOGGED, is not in the publication, or is sent under other names.",
			Remedy: "Run the statement that the condition names, or exclude the table in the table filters.",
		},
		{
			Code: columnLeftOut, Severity: plugin.DataDiffers, Repair: plugin.Configure,
			Doc:    "The publication's column list lacks a column that the column filters include.",
			Remedy: "If that is intended, name it in column.exclude.list. Otherwise publish the table without a column list.",
		},
		{
			Code: NotPublished, Severity: plugin.Advice,
			Doc:    "The server does not send some operations, the rows outside a row filter, a foreign table, or a generated column that is not read.",
			Remedy: "If copies need them, alter the publication. Otherwise exclude them in the filters.",
		},
	}
}

// Omissions returns, by code, what the filters include and the server does not send.
// named reports whether a table is wanted even if the publication does not cover it, and keyed whether its rows can be looked up.
// gone has the names of former tables.
func (v *Inventory) Omissions(named, keyed func(*Table) bool, gone []string) map[string][]plugin.TaskCondition {
	found := map[string][]plugin.TaskCondition{}
	add := func(code string, c plugin.TaskCondition) { found[code] = append(found[code], c) }
	for _, t := range slices.Concat(v.Tables, v.Foreign) {
		switch root := v.Root(t); {
		case !v.Captures(t.Schema, t.Name) && (root == nil || !root.Captured), !v.covers(t) && !named(t):
		case t.Foreign:
			add(NotPublished, plugin.TaskCondition{
				Table: t.String(), Text: t.String() + " is a foreign table, so its changes are not captured.",
				Remedy: "Capture it on its own server, or exclude it in the table filters.",
			})
		case t.Sent:
			v.addColumns(t, keyed(t), add)
		default:
			if why, fix := v.leftOut(t, slices.Contains(gone, t.String())); why != "" {
				add(TableLeftOut, plugin.TaskCondition{Table: t.String(), Text: why + ".", Remedy: fix + "." + excludeInstead})
			}
		}
	}
	if unsent := v.unsentOperations(); len(unsent) > 0 {
		add(NotPublished, plugin.TaskCondition{
			Text:   fmt.Sprintf("Publication %s sends no %s.", v.Publication, strings.Join(unsent, " and no ")),
			Remedy: "Run ALTER PUBLICATION with SET (publish = 'insert, update, delete, truncate').",
		})
	}
	return found
}

// unsentOperations returns the operations that the publication omits. A truncation that is to send no record is found in the catalog.
func (v *Inventory) unsentOperations() (names []string) {
	skipsTruncations := slices.Contains(v.List("skipped.operations"), "t")
	for i, sent := range []bool{v.Pub.Inserts, v.Pub.Updates, v.Pub.Deletes, v.Pub.Truncates || skipsTruncations} {
		if !sent {
			names = append(names, [...]string{"inserts", "updates", "deletes", "truncations"}[i])
		}
	}
	return names
}

const excludeInstead = " If the table is not needed, exclude it in the table filters instead."

// covers reports whether the publication is meant to have a table, although it may be unable to.
func (v *Inventory) covers(t *Table) bool {
	return v.Pub.All || t.BySchema || t.Sent || t.Ancestor(func(p *Table) bool {
		return p.Sent || (t.Unlogged || t.Foreign) && v.sendsPartitions(p)
	}) != nil
}

// sendsPartitions reports whether the publication sends a partitioned table or one of its partitions.
func (v *Inventory) sendsPartitions(t *Table) bool {
	return t.Sent || slices.ContainsFunc(t.Partitions, v.sendsPartitions)
}

// leftOut explains why the changes of a table that is not sent under its own name reach no topic, or returns "".
func (v *Inventory) leftOut(t *Table, hadTopic bool) (why, fix string) {
	switch {
	case t.Partitioned && !v.Pub.ViaRoot && hadTopic:
		return fmt.Sprintf("The changes of %s now go to the topics of partitions", t),
			"Run: ALTER PUBLICATION " + client.Quote(v.Publication) + " SET (publish_via_partition_root = true)"
	case t.Leaves() == nil: // it cannot have rows yet
		return "", ""
	}
	if why, fix = v.Uncapturable(t); why != "" || v.Root(t) != nil || t.Partitioned && !v.Pub.ViaRoot {
		return why, fix
	}
	fix = "Run: ALTER PUBLICATION " + client.Quote(v.Publication) + " ADD TABLE ONLY " + t.Quoted()
	if refusal, remedy := v.BlockReason(t); refusal != "" && !t.Partitioned { // publishing it as it is would block its writers
		fix = fmt.Sprintf("It %s. %s. After that: %s", refusal, remedy, strings.TrimPrefix(fix, "Run: "))
	}
	return fmt.Sprintf("Publication %s lacks %s, so its changes are not captured", v.Publication, t), fix
}

// Uncapturable explains why the changes of a table are never sent, or only under a name that the filters exclude. It returns "" otherwise.
func (v *Inventory) Uncapturable(t *Table) (why, fix string) {
	switch root := v.Root(t); {
	case t.Unlogged && !t.Partitioned:
		return t.String() + " is unlogged, so its changes are not in the WAL", "Run: ALTER TABLE " + t.Quoted() + " SET LOGGED"
	case root != nil && !root.Captured:
		return fmt.Sprintf("the changes of %s are sent under the name of %s, which the table filters exclude", t, root), "Include that table"
	case t.Partitioned && !v.Pub.ViaRoot && !slices.ContainsFunc(t.Leaves(), func(p *Table) bool { return p.Captured }):
		fix = "Set publish.via.partition.root=true"
		if v.Pub.Exists {
			fix = "Run: ALTER PUBLICATION " + client.Quote(v.Publication) + " SET (publish_via_partition_root = true)"
		}
		return fmt.Sprintf("the changes of %s are sent under the names of its partitions, which the table filters exclude", t),
			fix + ". Or include the partitions"
	}
	return "", ""
}

// addColumns adds the columns and rows that the publication omits from a table.
func (v *Inventory) addColumns(t *Table, isKeyed bool, add func(code string, c plugin.TaskCondition)) {
	if t.FilterColumns != nil {
		add(NotPublished, plugin.TaskCondition{Table: t.String(), Text: fmt.Sprintf("Publication %s sends only some rows of %s.", v.Publication, t)})
	}
	for _, name := range t.Columns {
		generated := slices.Contains(t.Virtual, name) || slices.Contains(t.Stored, name) && (!v.Pub.Generated || t.ColumnList != nil)
		c := plugin.TaskCondition{Table: t.String(), Column: name}
		switch {
		case slices.Contains(t.ColumnList, name), !generated && t.ColumnList == nil, !v.includesColumn(t, name):
		case generated && t.ColumnList == nil && isKeyed && v.ReadsGenerated(t.String(), t.inputs[name]):
		case generated:
			c.Text = fmt.Sprintf("Column %s of %s is generated, so the records lack it.", name, t)
			c.Remedy = "Set " + config.GeneratedKey + "=true, which needs a key and no column list. Or name it in column.exclude.list."
			add(NotPublished, c)
		default:
			c.Text = fmt.Sprintf("The column list of publication %s lacks column %s of %s.", v.Publication, name, t)
			add(columnLeftOut, c)
		}
	}
}

// includesColumn applies the column filters, in which a partition also has the names of its ancestors.
func (v *Inventory) includesColumn(t *Table, name string) bool {
	return IncludesColumn(v.Settings, &change.Table{Schema: t.Schema, Name: t.Name}, name) &&
		t.Ancestor(func(p *Table) bool { return v.Columns.Excludes(p.String() + "." + name) }) == nil
}
