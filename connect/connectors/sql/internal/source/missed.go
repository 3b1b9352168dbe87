package source

import (
	"fmt"
	"log/slog"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// missedKey says what happens when rows behind the offset have changed, so that no poll would send them.
const missedKey = "missed.rows.action"

// Its values.
const (
	resendRows = "resend"
	stopTask   = "stop"
	reportOnly = "report"
)

// onReuse returns the action for a table that reuses numbers. Unasked, other rows must not replace those of a copy.
func (s *scan) onReuse() string {
	if s.config.Has(missedKey) {
		return s.config.String(missedKey)
	}
	return stopTask
}

// onMigration returns the action for old rows that have got values in a new column. Records with a key replace the earlier ones, while
// others would add rows to a copy. A source that began "now" does not know where that was.
func (s *scan) onMigration() string {
	if !s.config.Has(missedKey) && hasKeys(s.config) && (!s.timed() || s.config.String("timestamp.initial") != "-1") {
		return resendRows
	}
	return s.onReuse()
}

func hasKeys(c plugin.Config) bool {
	for _, name := range c.List("transforms") {
		if strings.HasSuffix(strings.TrimSpace(c.String("transforms."+name+".type")), "ValueToKey") {
			return true
		}
	}
	return c.String("key.mode") == primaryKey
}

// rewind makes the scan send its table again. The offset is stored together with the history, so a kill either keeps both or finds the
// reason again.
func (s *scan) rewind(reason string) {
	s.log.Info("a table is sent again", slog.String("table", s.name), slog.String("reason", reason))
	s.end, s.history.changed, s.history.rewound = tableEnd{}, true, true
	s.unsaved = append(s.unsaved, s.moveTo(s.initialPosition())...)
	s.unsaved = append(s.unsaved, s.history.unsaved(s.name)...) // if the offset was there already
}

// missedError returns the error with which the task stops before it passes rows that it has missed.
func (s *scan) missedError(code string, cause error, remedy string) error {
	return &plugin.TaskError{
		Code: code, Table: s.name, Position: fmt.Sprint(s.offset(s.pos)), Cause: cause, Repair: plugin.Configure,
		Remedy: "to send all rows again, set " + missedKey + "=resend, and empty a copy whose sink only inserts. " + remedy,
	}
}
