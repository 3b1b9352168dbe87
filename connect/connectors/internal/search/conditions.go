package search

import "github.com/weirstream/weir/connect/plugin"

// The codes of the sink's conditions.
const (
	sameDimensions = "same_dimensions"
	narrowMapping  = "mapping_too_narrow"
	mixedUnits     = "time_units_mixed"
	ambiguousDates = "dates_ambiguous"
	refusedMapping = "mapping_refused"
	sharedIndex    = "index_shared"
)

func conditionTypes() []plugin.ConditionType {
	return []plugin.ConditionType{
		{
			Code: mixedUnits, Severity: plugin.DataDiffers, Doc: "The precision of a time column has changed, so a field has numbers of two units.",
			Remedy: "Write to a new index, take a snapshot of the source table, and dismiss this condition.",
		},
		{
			Code: sameDimensions, Severity: plugin.Advice, Lasting: true, Doc: "A time series has skipped records as duplicates.",
			Remedy: "Unless they were redelivered, add a dimension that tells them apart.",
		},
		{Code: narrowMapping, Severity: plugin.Advice, Doc: "A column was widened after its field was mapped.", Remedy: "Write to a new index."},
		{
			Code: ambiguousDates, Severity: plugin.Advice, Doc: "The format of a date field reads small numbers as years.",
			Remedy: "If they have such values, write to a new index, or to one with the format " + dateFormat + ".",
		},
		{Code: refusedMapping, Severity: plugin.Advice, Doc: "The server has refused the mapping of new fields.", Remedy: "Add the fields to the mapping."},
		{
			Code: sharedIndex, Severity: plugin.Advice, Doc: "The names of two topics give the same index.",
			Remedy: "Name an index for the second topic in topic.to.external.resource.mapping, which may be the same one.",
		},
	}
}

// raise raises a condition about an index, or about one of its fields.
func (s *sink) raise(t *target, code, field, text string) {
	s.conditions.Raise(plugin.TaskCondition{Code: code, Table: t.name, Column: field, Text: text})
}
