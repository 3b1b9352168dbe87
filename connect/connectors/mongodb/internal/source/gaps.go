package source

import (
	"context"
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
	// sent has the namespaces that records were sent for. It is kept only with a pipeline, which may exclude a collection so
	// that its drop does not matter. Otherwise it has anyNamespace.
	sent []string
}

func (g *gaps) addGapsTo(offset map[string]any) {
	if len(g.causes) > 0 {
		offset["gaps"] = strings.Join(g.causes, "\n") // Kafka Connect allows no lists in an offset
	}
	if !g.allSent() {
		offset["namespaces"] = strings.Join(g.sent, "\n")
	}
}

func parseGaps(offset map[string]any) gaps {
	lines := func(name string) []string {
		text, _ := offset[name].(string)
		return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
	}
	if offset["namespaces"] == nil {
		return gaps{causes: lines("gaps"), sent: []string{anyNamespace}}
	}
	return gaps{causes: lines("gaps"), sent: lines("namespaces")}
}

func (g *gaps) allSent() bool { return len(g.sent) == 1 && g.sent[0] == anyNamespace }

func (g *gaps) wasSent(namespace string) bool {
	return g.allSent() || slices.Contains(g.sent, namespace)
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

// gapsOf describes the drops and renames that concern a copy. passed has the events that the pipeline has let through.
func (s *source) gapsOf(ctx context.Context, removals, passed []change) (causes []string, err error) {
	for _, c := range removals {
		from, to, at := c.namespace("ns"), c.namespace("to"), c.token.time()
		isCopied := func(namespace string) bool {
			return namespace != "" && s.watches(namespace) && !s.isUncopied(namespace)
		}
		hasRecords := func(namespace string) bool {
			return isCopied(namespace) && (s.wasSent(namespace) ||
				slices.ContainsFunc(passed, func(p change) bool { return p.token == c.token || namespaceIn(p.event, "ns") == namespace }))
		}
		matters := hasRecords(from) || hasRecords(to)
		if !matters && isCopied(to) {
			if matters, err = s.wouldSend(ctx, to); err != nil {
				return nil, fmt.Errorf("read %s: %w", to, err)
			}
		}
		if matters && to == "" {
			causes = append(causes, fmt.Sprintf("%s was dropped at %s, which sends no deletes", from, at))
		} else if matters {
			causes = append(causes, fmt.Sprintf("%s was renamed to %s at %s, which sends no deletes or inserts", from, to, at))
		}
	}
	return causes, nil
}

// wouldSend reports whether the pipeline lets through the insert of one of the first documents of a namespace.
func (s *source) wouldSend(ctx context.Context, namespace string) (bool, error) {
	const sample = 1000
	insert, err := s.first(ctx, namespace, latest, slices.Insert(s.asInsert(namespace), 0, any(stage("$limit", sample)))...)
	return insert != nil, err
}

// watches reports whether a namespace is in the scope. A rename may cross its border.
func (s *settings) watches(namespace string) bool {
	return s.database == "" || namespace == s.scope() || s.collection == "" && strings.HasPrefix(namespace, s.database+".")
}

func (s *source) reportGaps() {
	var notes []string
	if len(s.causes) > 0 {
		notes = append(notes, "Copies may differ from their collections: "+strings.Join(s.causes, "; ")+". To rebuild them, "+s.howToCopyAgain()+
			". To accept the difference, remove the field gaps from the connector's offset.")
	}
	if s.unverified {
		notes = append(notes, unverifiedNote)
	}
	if len(notes) > 0 && s.task.Backlog != nil {
		s.task.Backlog(0, strings.Join(notes, " "))
	}
}

func (s *source) howToCopyAgain() string {
	return "stop the connector, let its sinks catch up, drop the copies, run weir connect offsets " + s.task.Connector +
		" --reset, and resume it with startup.mode=copy_existing"
}
