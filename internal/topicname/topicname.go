// Package topicname validates Kafka topic names. It is separate from internal/kafka so that pure packages can import it.
package topicname

import (
	"fmt"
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
