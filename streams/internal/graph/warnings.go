package graph

import "log/slog"

// LogWarnings logs each of t.Warnings.
func (t *Topology) LogWarnings(log *slog.Logger) {
	for _, w := range t.Warnings {
		log.Warn("the topology can lose data", slog.String("problem", w.Error()))
	}
}
