package httpsource

import (
	"maps"
	"net/http"
	"slices"
	"strings"
)

// isCloudEvent reports whether a request is a CloudEvent in binary mode, whose body has only its data. The attributes are headers.
func isCloudEvent(h http.Header) bool { return h.Get("Ce-Specversion") != "" }

// withAttributes adds the headers that are part of a CloudEvent to those that are copied.
func withAttributes(names []string, h http.Header) []string {
	if !isCloudEvent(h) {
		return names
	}
	for _, name := range slices.Sorted(maps.Keys(h)) {
		if strings.HasPrefix(name, "Ce-") && !slices.ContainsFunc(names, func(listed string) bool { return strings.EqualFold(listed, name) }) {
			names = append(slices.Clip(names), name)
		}
	}
	return names
}

// cloudEventID returns what identifies a CloudEvent, or "". An id is unique only within its source.
func cloudEventID(h http.Header) string {
	if id := h.Get("Ce-Id"); id != "" && isCloudEvent(h) {
		return h.Get("Ce-Source") + "\n" + id
	}
	return ""
}
