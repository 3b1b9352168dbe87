// Package codes declares the conditions of the JDBC sink.
package codes

import (
	"slices"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/plugin"
)

// The codes of conditions about rows that are already written. They go when the table is dropped or emptied.
const (
	RowsNotDeleted    = "rows_not_deleted"
	ChangesSkipped    = "changes_skipped"
	TruncationInexact = "truncation_inexact"
	ValuesRounded     = "values_rounded"
	LongValueMissing  = "long_value_missing"
	RowsAwaited       = "column_not_filled"
	RowsPromised      = "rows_promised"
	KeyCollation      = "key_collation"
	EncodingUnclear   = "encoding_unclear"
	RowsUncertain     = "rows_uncertain"
)

// The codes of conditions about a table's definition or the settings.
const (
	MissingFieldKept   = "missing_field_kept"
	TargetTriggers     = "target_has_triggers"
	RowSecurity        = "row_security"
	IdentityNotUpdated = "identity_not_updated"
	TableShared        = "table_shared"
	RowsWaiting        = "rows_waiting"
)

// The codes of failures.
const (
	TableDiffers = "table_differs"
	KeyMissing   = "key_missing"
)

// Successor returns the code that has replaced one in stored conditions, or "".
func Successor(code string) string {
	return map[string]string{
		"rows_not_truncated": RowsNotDeleted, "text_stored_as_number": ValuesRounded, "long_value_uncertain": LongValueMissing,
		"base64_stored_as_bytes": EncodingUnclear, "base64_stored_as_text": EncodingUnclear,
		"truncation_of_older_rows": RowsUncertain, "rows_out_of_order": RowsUncertain, "topic_replaced": RowsUncertain,
	}[code]
}

const (
	rebuildAdvice = "To repair the copy, let the sink catch up, drop or empty the table, and take a snapshot of the source table. " +
		conditions.WithoutCascades
	fullIdentityAdvice = "Set REPLICA IDENTITY FULL on the source table, take a snapshot, and then dismiss this condition."
)

// Types returns all conditions.
func Types() []plugin.ConditionType {
	repairs := map[string]plugin.Repair{
		ChangesSkipped: plugin.Resend, LongValueMissing: plugin.Resend, RowsAwaited: plugin.Resend, TruncationInexact: plugin.Resend,
		RowsPromised: plugin.Resend, RowsUncertain: plugin.Resend, RowsWaiting: plugin.Resend,
		ValuesRounded: plugin.Rebuild, KeyCollation: plugin.Rebuild, IdentityNotUpdated: plugin.Rebuild,
		RowsNotDeleted: plugin.Configure, EncodingUnclear: plugin.Configure, MissingFieldKept: plugin.Configure,
		TargetTriggers: plugin.Configure, TableShared: plugin.Configure, RowSecurity: plugin.Grant,
	}
	all := append(rowConditions(), setupConditions()...)
	for i := range all {
		all[i].Repair = repairs[all[i].Code]
	}
	return all
}

// IsAboutRows reports whether a code concerns rows that are already written.
func IsAboutRows(code string) bool {
	return slices.ContainsFunc(rowConditions(), func(t plugin.ConditionType) bool { return t.Code == code })
}

func rowConditions() []plugin.ConditionType {
	return []plugin.ConditionType{
		conditions.DataDiffers(RowsNotDeleted, "The sink has skipped a deletion or a truncation.",
			"Set delete.enabled=true and truncate.enabled=true. "+rebuildAdvice),
		conditions.DataDiffers(ChangesSkipped, "The table has rejected a captured change, and errors.tolerance=all has skipped it.",
			"Fix the cause, which the dead letter or the worker's log has. "+rebuildAdvice),
		conditions.DataDiffers(TruncationInexact, "The sink could not tell the rows of a truncation from those of another source table.",
			rebuildAdvice),
		conditions.DataDiffers(ValuesRounded, "A column has rounded a value, or has stored text such as 007 as a number.",
			"Give the column a type that holds the values. "+rebuildAdvice),
		conditions.DataDiffers(LongValueMissing, "A new row lacks a long value that its record omitted as unchanged.", fullIdentityAdvice),
		conditions.LastingAdvice(RowsAwaited, "After a migration, the older rows are right only once the source has sent them again.",
			"Take a snapshot if the rows differ."),
		conditions.LastingAdvice(RowsPromised, "After a migration, the source sends the older rows again by itself, if any differ.",
			"If a setting of the source has caused the change, take a snapshot. Otherwise dismiss this condition."),
		conditions.LastingAdvice(KeyCollation, "The collation of a key column takes different texts for equal.",
			"If the source has such keys, give the column a binary collation without padding, and take a snapshot."),
		conditions.LastingAdvice(EncodingUnclear, "Text without a schema may be an encoded decimal or bytes, which its column does not store as such.",
			"If it is, set schemas.enable=true for the converters, or decimal.handling.mode=string and binary.handling.mode=bytes for the source. "+rebuildAdvice),
		conditions.LastingAdvice(RowsUncertain, "A table has rows from several topics or source tables, and the sink could not tell which of them a change concerns.",
			"If the table equals its sources, dismiss this condition. "+rebuildAdvice),
	}
}

func setupConditions() []plugin.ConditionType {
	return []plugin.ConditionType{
		conditions.DataDiffers(RowsWaiting, "Rows wait in weir_positions, because other rows keep their values in a unique index.",
			"If the source lacks that index, drop it from the copy, and the rows follow. Otherwise a deletion was lost. "+rebuildAdvice),
		conditions.Advice(MissingFieldKept, "A record lacks a field that earlier ones had, and the column keeps its value.",
			"If each record is a whole row, set missing.fields=clear and reset the connector's offsets. "+
				"If records have only the changed fields, set missing.fields=keep."),
		conditions.LastingAdvice(TargetTriggers, "A table that gets captured changes has triggers, rules or cascades that run when the sink writes.",
			"Unless they are meant to, set write.as.replica=true, and outside of PostgreSQL drop the triggers. "+
				"If they have run, rebuild each table that they write. "+conditions.WithoutCascades),
		conditions.Advice(RowSecurity, "Row security may hide rows from the sink's updates and deletions.",
			"Give the user BYPASSRLS, or a policy for all rows."),
		conditions.Advice(IdentityNotUpdated, "An identity column outside of the key cannot be updated.",
			"If the source changes its values, make it GENERATED BY DEFAULT."),
		conditions.Advice(TableShared, "Two topics or source tables are written into one table, and topics.to.tables.mapping does not say so.",
			"Name a table for the topic in topics.to.tables.mapping, which may be the same one."),
	}
}
