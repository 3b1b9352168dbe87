// Package topicname validates Kafka topic names. It is separate from internal/kafka so that pure packages can import it.
package topicname

import (
	"fmt"
	"slices"
	"strings"
)

const maxLength = 249

// Check returns an error if name is not a valid topic name.
func Check(name string) error {
	illegal := func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '.' && c != '_' && c != '-'
	}
	if name == "" || name == "." || name == ".." || len(name) > maxLength || strings.ContainsFunc(name, illegal) {
		return fmt.Errorf("%.60q is not a valid topic name; use 1 to %d ASCII letters, digits, '.', '_' and '-'", name, maxLength)
	}
	return nil
}

// Internal returns a function that reports whether a topic holds the state of Kafka or of a service: a name that starts
// with two underscores, or a storage topic of Connect, under its default name or the one in properties. A service must not
// write to such a topic because a record's header names it. A record in Connect's config topic starts a connector.
func Internal(properties map[string]string) func(topic string) bool {
	connect := []string{"connect-configs", "connect-offsets", "connect-status"}
	for _, key := range []string{"config.storage.topic", "offset.storage.topic", "status.storage.topic"} {
		if name := strings.TrimSpace(properties[key]); name != "" {
			connect = append(connect, name)
		}
	}
	return func(topic string) bool { return strings.HasPrefix(topic, "__") || slices.Contains(connect, topic) }
}
