package source

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
)

const (
	maxGaps = 10
	// maxSent limits the namespaces in an offset. Beyond it, all count as sent.
	maxSent      = 100
	anyNamespace = "*"
)

// gaps are the changes for which there are no records, so that copies of the collections differ from them. They stay in the offset,
// and in the task's status, until an operator removes them.
type gaps struct {
	causes []string
	// sent has the namespaces that records were sent for. It is kept only with a pipeline, which may hide a drop, and may also
	// exclude a collection so that its drop does not matter.
	sent []string
}

func (g *gaps) addGapsTo(offset map[string]any) {
	for name, list := range map[string][]string{"gaps": g.causes, "namespaces": g.sent} {
		if len(list) > 0 {
			offset[name] = strings.Join(list, "\n") // Kafka Connect allows no lists in an offset
		}
	}
}

func parseGaps(offset map[string]any) gaps {
	lines := func(name string) []string {
		text, _ := offset[name].(string)
		return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
	}
	return gaps{causes: lines("gaps"), sent: lines("namespaces")}
}

func (g *gaps) wasSent(namespace string) bool {
	return slices.Contains(g.sent, namespace) || slices.Contains(g.sent, anyNamespace)
}

func (g *gaps) markSent(namespace string) {
	if g.wasSent(namespace) {
		return
	}
	if g.sent = append(g.sent, namespace); len(g.sent) > maxSent {
		g.sent = []string{anyNamespace}
	}
}

// addGap logs a gap, and keeps it unless there are many.
func (s *source) addGap(cause string) {
	if slices.Contains(s.causes, cause) {
		return
	}
	s.task.Log.Warn("copies of a collection may differ from it", slog.String("cause", cause))
	if len(s.causes) < maxGaps {
		s.causes = append(s.causes, cause)
	} else if len(s.causes) == maxGaps {
		s.causes = append(s.causes, "the task's log has more")
	}
	s.unsaved = true
	s.reportGaps()
}

// noteRemoval adds the gap of a drop or a rename. passed reports whether the pipeline let the event through.
func (s *source) noteRemoval(c *change, passed bool) {
	matters := func(namespace string) bool {
		return s.watches(namespace) && !s.isUncopied(namespace) && (passed || s.collection != "" || s.wasSent(namespace))
	}
	from, to, at := c.namespace("ns"), c.namespace("to"), c.token.time()
	if matters(from) && to == "" {
		s.addGap(fmt.Sprintf("%s was dropped at %s, which sends no deletes", from, at))
	} else if to != "" && (matters(from) || matters(to)) {
		s.addGap(fmt.Sprintf("%s was renamed to %s at %s, which sends no deletes or inserts", from, to, at))
	}
}

// watches reports whether a namespace is in the scope. A rename may cross its border.
func (s *settings) watches(namespace string) bool {
	return s.database == "" || namespace == s.scope() || s.collection == "" && strings.HasPrefix(namespace, s.database+".")
}

func (s *source) reportGaps() {
	if len(s.causes) > 0 && s.task.Backlog != nil {
		s.task.Backlog(0, "Copies may differ from their collections: "+strings.Join(s.causes, "; ")+". To rebuild them, "+s.howToCopyAgain()+
			". To accept the difference, remove the field gaps from the connector's offset.")
	}
}

func (s *source) howToCopyAgain() string {
	return "stop the connector, let its sinks catch up, empty the copies, run weir connect offsets " + s.task.Connector +
		" --reset, and resume it with startup.mode=copy_existing"
}
