package telemetry

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/internal/telemetry/metric"
)

// validLabel escapes a label value that is not valid UTF-8, which the Prometheus client rejects. Values such as group
// IDs come from clients and can be any bytes. Escaping, unlike replacing with U+FFFD, keeps different values apart.
func validLabel(value string) string {
	if utf8.ValidString(value) {
		return value
	}
	quoted := strconv.Quote(value)
	return quoted[1 : len(quoted)-1]
}

// validLabels returns a copy of labels with validLabel applied to each value.
func validLabels(labels Labels) Labels {
	out := make(Labels, len(labels))
	for name, value := range labels {
		out[name] = validLabel(value)
	}
	return out
}

// validSamples applies validLabel to all label values, without modifying samples. If an escaped value collides with
// another series, only the first is kept, because a duplicate series fails the whole scrape.
func validSamples(samples metric.Samples) metric.Samples {
	invalid := func(value string) bool { return !utf8.ValidString(value) }
	if !slices.ContainsFunc(samples, func(s metric.Sample) bool { return slices.ContainsFunc(s.Labels, invalid) }) {
		return samples
	}
	var out metric.Samples
	seen := map[string]bool{}
	for _, s := range samples {
		s.Labels = slices.Clone(s.Labels)
		for i, value := range s.Labels {
			s.Labels[i] = validLabel(value)
		}
		if series := s.Name + "\xff" + strings.Join(s.Labels, "\xff"); !seen[series] {
			seen[series] = true
			out = append(out, s)
		}
	}
	return out
}
