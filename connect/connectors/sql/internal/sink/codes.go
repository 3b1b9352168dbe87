package sink

import "github.com/weirstream/weir/connect/plugin"

// The codes of conditions about rows that are already written. They go when the table is dropped or emptied.
const (
	rowsNotDeleted     = "rows_not_deleted"
	rowsNotTruncated   = "rows_not_truncated"
	truncationInexact  = "truncation_inexact"
	valuesRounded      = "values_rounded"
	textAsNumber       = "text_stored_as_number"
	longValueMissing   = "long_value_missing"
	longValueUncertain = "long_value_uncertain"
	columnNotFilled    = "column_not_filled"
	keyCollation       = "key_collation"
	base64AsBytes      = "base64_stored_as_bytes"
	base64AsText       = "base64_stored_as_text"
	rowsOutOfOrder     = "rows_out_of_order"
)

// The codes of conditions about a table's definition or the settings.
const (
	hexOrBase64        = "hex_or_base64"
	missingFieldKept   = "missing_field_kept"
	targetTriggers     = "target_has_triggers"
	targetCascades     = "target_cascades"
	cascadesNotApplied = "cascades_not_applied"
	rowSecurity        = "row_security"
	identityNotUpdated = "identity_not_updated"
	keyNotUnique       = "key_not_unique"
	keyFromValue       = "key_from_value"
	tableShared        = "table_shared"
	legacyTableName    = "legacy_table_name"
	orderNotStored     = "order_not_stored"
	settingIgnored     = "setting_ignored"
)

const (
	rebuildAdvice      = "To repair the copy, let the sink catch up, drop the table, and take a snapshot of the source table."
	fullIdentityAdvice = "Set REPLICA IDENTITY FULL on the source table, take a snapshot, and then dismiss this condition."
)

func differs(code, doc, remedy string) plugin.ConditionType {
	return plugin.ConditionType{Code: code, Severity: plugin.DataDiffers, Doc: doc, Remedy: remedy}
}

func advice(code, doc, remedy string) plugin.ConditionType {
	return plugin.ConditionType{Code: code, Severity: plugin.Advice, Doc: doc, Remedy: remedy}
}

func conditionTypes() []plugin.ConditionType { return append(rowConditions(), setupConditions()...) }

func rowConditions() []plugin.ConditionType {
	return []plugin.ConditionType{
		differs(rowsNotDeleted, "The sink has skipped a deletion.", "Set delete.enabled=true. "+rebuildAdvice),
		differs(rowsNotTruncated, "The sink has skipped a truncation.", "Set truncate.enabled=true. "+rebuildAdvice),
		differs(truncationInexact, "The sink could not tell the rows of a truncation from newer ones, or from those of another source table.",
			rebuildAdvice),
		differs(valuesRounded, "A column has rounded a value.",
			"Give the column a wider type, take a snapshot of the source table, and then dismiss this condition."),
		differs(textAsNumber, "A column of integers has stored text such as 007 as a number.",
			"Give the column a text type, take a snapshot of the source table, and then dismiss this condition."),
		differs(longValueMissing, "A new row lacks a long value that its record omitted as unchanged.", fullIdentityAdvice),
		advice(longValueUncertain, "A record omits a long value, and the sink cannot check that its row has it.", fullIdentityAdvice),
		advice(columnNotFilled, "A column was added, and the records do not say what the older rows have in it.",
			"If the source's rows have values, take a snapshot."),
		advice(keyCollation, "The collation of a key column takes different texts for equal.",
			"If the source has such keys, give the column a binary collation without padding, and take a snapshot."),
		advice(base64AsBytes, "A binary column gets the characters of text that looks like base64.",
			"To store the bytes, set schemas.enable=true for the converters, and take a snapshot."),
		advice(base64AsText, "A text column gets text without a schema that looks like an encoded decimal or bytes.",
			"If it is, set schemas.enable=true for the converters or decimal.handling.mode=string for the source, "+
				"drop the table and take a snapshot."),
		advice(rowsOutOfOrder, "The records of a row have moved to another partition or topic, and the sink could not restore their order.",
			rebuildAdvice),
	}
}

func setupConditions() []plugin.ConditionType {
	return []plugin.ConditionType{
		advice(hexOrBase64, "All text for a binary column so far could be hexadecimal as well as base64.",
			"If the source has binary.handling.mode=hex, set it to bytes, and take a snapshot."),
		advice(missingFieldKept, "A record lacks a field that earlier ones had, and the column keeps its value.",
			"If each record is a whole row, set missing.fields=clear and reset the connector's offsets. "+
				"If records have only the changed fields, set missing.fields=keep."),
		advice(targetTriggers, "A table that gets captured changes has triggers or rules that run when the sink writes.",
			"In PostgreSQL, set "+replicaKey+"=true, and do not enable them as ALWAYS or REPLICA. In other databases, drop them from the copy. "+
				"If they have changed rows, take a snapshot."),
		advice(targetCascades, "A foreign key deletes or changes other rows when the sink applies a captured change.",
			"Set "+replicaKey+"=true."),
		advice(cascadesNotApplied, "The sink writes MySQL's changes as a replica, and neither the binlog nor the copy has their cascades.",
			"Let the application delete or change such rows before their parent. If it has not, rebuild the tables that refer to this one: "+
				"empty them, and take a snapshot."),
		advice(rowSecurity, "Row security may hide rows from the sink's updates and deletions.",
			"Give the user BYPASSRLS, or a policy for all rows."),
		advice(identityNotUpdated, "An identity column outside of the key cannot be updated.",
			"If the source changes its values, make it GENERATED BY DEFAULT."),
		advice(keyNotUnique, "The key of the records may match several rows.", "If a record stands for one row, create a unique index."),
		advice(keyFromValue, "A connector of an earlier release takes a key column from the value, although the record's key differs.",
			"To take it from the key, as a new connector does, drop the field with ReplaceField."),
		advice(tableShared, "Two topics or source tables are written into one table, and topics.to.tables.mapping does not say so.",
			"Name a table for the topic in topics.to.tables.mapping, which may be the same one."),
		advice(legacyTableName, "A connector of an earlier release writes a table under its former name.",
			"To switch, stop the connector and rename the table."),
		advice(orderNotStored, "The sink cannot use the table "+positionsTable+", with which it orders the records of several partitions.",
			"Have the table created, grant the sink's user "+offsetsPrivileges+" on it, and restart the task."),
		advice(settingIgnored, "A setting that would change names has no effect.", "Remove or correct the key."),
	}
}
