package source

import (
	"context"
	"log/slog"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/lossy"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/plugin"
)

// The codes of the conditions.
const (
	copyDiffers       = "copy_differs"
	changesRepeated   = "changes_repeated"
	deletedUnsent     = "deleted_unsent"
	restoreUnverified = "restore_unverified"
	settingNotApplied = "setting_not_applied"
	timeSeriesOmitted = "time_series_omitted"
)

// howToCopyAgain names all copies, since the reset skips the changes that no collection has sent yet. If their database were dropped,
// a sink would lose its offsets, and write the old records again.
func howToCopyAgain(connector string) string {
	return "stop the connector, let its sinks catch up, rename or drop all collections that it feeds (but not weir_offsets), restart the sinks' tasks, " +
		"run weir connect offsets " + connector + " --reset, and resume it with startup.mode=copy_existing"
}

func conditionTypes() []plugin.ConditionType {
	again := howToCopyAgain("NAME") + "."
	with := func(repair plugin.Repair, t plugin.ConditionType) plugin.ConditionType {
		t.Repair = repair
		return t
	}
	return []plugin.ConditionType{
		with(plugin.Resend, conditions.DataDiffers(copyDiffers, "Documents have changed without events, and the connector's settings rule out a repair.",
			"Copies may differ from their collections. If there are none, dismiss this condition. To rebuild them, "+again)),
		with(plugin.Configure, conditions.DataDiffers(lossy.ValueChanged, `A document has a value that JSON cannot hold: invalid UTF-8, or a stored object such as {"$date": 1}.`,
			"Set output.format.value=bson, with ByteArrayConverter in the source and its sinks. Then "+again)),
		with(plugin.Configure, conditions.LastingAdvice(changesRepeated,
			"A snapshot could not read a collection at the time that it needed, so it repeats changes that were sent as events.",
			"A copy ends equal if updates have their whole documents. To send each change once, raise minSnapshotHistoryWindowInSeconds, "+again)),
		with(plugin.Configure, conditions.LastingAdvice(deletedUnsent, "A document was deleted before the snapshot reached it, and the task had not seen its insert, "+
			"or has since read 16 MB of other events.",
			"That makes no copy differ, so dismiss this condition unless a reader needs every message, as of an outbox. For that, let the pipeline leave "+
				"out deletes. To send the missing ones, run another connector with startup.mode=timestamp while the oplog has them.")),
		with(plugin.Grant, conditions.Advice(restoreUnverified, "The task knows of no change by which to recognize a server that was restored from a backup.",
			"Outside of a sharded cluster, the role read on the database local lets it check the oplog instead.")),
		with(plugin.Configure, conditions.Advice(settingNotApplied, "The start was changed too late or is in the future, or the pipeline makes up a fullDocument.",
			"The condition names the key, and what to do.")),
		conditions.Advice(timeSeriesOmitted, "The scope has a time series, for which MongoDB sends no change events.",
			"Copy it in another way, such as mongodump. A pipeline that names the wanted collections ends this condition."),
		client.OptionIgnored(),
		conditions.TopicInheritedType(),
	}
}

// isCapped follows the name of a collection, also in the field gaps of an offset.
const isCapped = " is capped, "

// storedGap returns the condition for a line of the field gaps, in which release a50876c4 kept them.
func storedGap(line string) plugin.TaskCondition {
	for _, known := range [][2]string{{" was dropped at ", copyDiffers}, {" was renamed to ", copyDiffers}, {isCapped, changesRepeated}} {
		if name, _, found := strings.Cut(line, known[0]); found {
			return plugin.TaskCondition{Code: known[1], Table: name, Text: line + "."}
		}
	}
	if strings.HasPrefix(line, "the snapshot has outlasted") {
		return plugin.TaskCondition{Code: changesRepeated, Text: sentence(line)}
	}
	return plugin.TaskCondition{Code: copyDiffers, Text: sentence(line)}
}

// sentence turns the text of an error, which must not be empty, into a sentence.
func sentence(text string) string { return strings.ToUpper(text[:1]) + text[1:] + "." }

// raise raises a condition that concerns the whole scope.
func (s *source) raise(code, text string) {
	s.conditions.Raise(plugin.TaskCondition{Code: code, Text: text})
}

// reportSettings updates the conditions that follow from the configuration.
func (s *source) reportSettings(ctx context.Context) {
	s.client.Report(s.conditions)
	incomplete := s.incompleteDocuments()
	s.conditions.Update(incomplete != "", plugin.TaskCondition{
		Code: settingNotApplied, Column: "pipeline", Text: incomplete,
		Remedy: "Set " + postImagesKey + ", or use $cond to leave such events without a fullDocument.",
	})
	var omitted []plugin.TaskCondition
	if len(s.pipeline) == 0 {
		names, err := s.listType(ctx, s.client, "timeseries")
		if err != nil { // a stream does not need the list
			s.task.Log.Warn("cannot list the time series", slog.Any("error", client.Explain(err)))
			return
		}
		for _, name := range names {
			omitted = append(omitted, plugin.TaskCondition{Table: name, Text: name + " is a time series, and is not sent."})
		}
	}
	s.conditions.Replace(timeSeriesOmitted, omitted...)
}

// incompleteDocuments returns a sentence if the pipeline makes a fullDocument that a reader would take for the server's, and otherwise "".
func (s *settings) incompleteDocuments() string {
	var operation string
	switch {
	case !s.pipeline.setsDocumentField():
	case s.sendsDeltas() && !s.pipeline.rejects("update"):
		operation = "update"
	case s.documentsOnly && !s.pipeline.rejects("delete"):
		operation = "delete"
	}
	if operation == "" {
		return ""
	}
	return "The pipeline gives each " + operation + " a fullDocument with only the fields that it sets, which readers may take for the whole document."
}
