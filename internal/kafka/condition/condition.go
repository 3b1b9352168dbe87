// Package condition defines the conditions of a connector as its workers publish them, in the status topic and the REST API.
package condition

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
)

// The severities; see plugin.Severity.
const (
	Advice      = "advice"
	DataDiffers = "data_differs"
)

// The repairs; see plugin.Repair.
const (
	Resend    = "resend"
	Rebuild   = "rebuild"
	Skip      = "skip"
	Configure = "configure"
	Grant     = "grant"
)

// Condition is a plugin.TaskCondition with what the worker adds.
type Condition struct {
	ID
	Severity string `json:"severity"`
	Text     string `json:"text"`
	Remedy   string `json:"remedy,omitempty"`
	Repair   string `json:"repair,omitempty"`
	Task     int    `json:"task"` // that has raised it
	Lasting  bool   `json:"lasting,omitempty"`
	// Undeclared means that the connector had no type with this code when it raised the condition.
	Undeclared bool `json:"undeclared,omitempty"`
}

// Failure is a plugin.TaskError as the status of a failed task has it.
type Failure struct {
	Code     string `json:"code"`
	Table    string `json:"table,omitempty"`
	Topic    string `json:"topic,omitempty"`
	Position string `json:"position,omitempty"`
	Cause    string `json:"cause"`
	Remedy   string `json:"remedy,omitempty"`
	Repair   string `json:"repair,omitempty"`
}

// ID identifies a condition within its connector.
type ID struct {
	Code   string `json:"code"`
	Table  string `json:"table,omitempty"`
	Column string `json:"column,omitempty"`
}

// String returns the text and the remedy.
func (c Condition) String() string { return strings.TrimSpace(c.Text + " " + c.Remedy) }

// Sort puts the conditions that say that data differs first.
func Sort(all []Condition) {
	slices.SortFunc(all, func(a, b Condition) int {
		return cmp.Or(strings.Compare(b.Severity, a.Severity), strings.Compare(a.Table, b.Table), strings.Compare(a.Code, b.Code),
			strings.Compare(a.Column, b.Column), cmp.Compare(a.Task, b.Task))
	})
}

// keyPrefix begins the keys in the status topic. Kafka Connect skips them.
const keyPrefix = "status-condition-"

// Key returns the key of a condition's record in the status topic.
func Key(connector string, id ID) string {
	parts, _ := json.Marshal([]string{connector, id.Code, id.Table, id.Column}) //nolint:errchkjson // strings always marshal
	return keyPrefix + string(parts)
}

// ParseKey is the inverse of [Key]. ok is false for any other key.
func ParseKey(key string) (connector string, id ID, ok bool) {
	var parts []string
	if rest, found := strings.CutPrefix(key, keyPrefix); !found || json.Unmarshal([]byte(rest), &parts) != nil || len(parts) != 4 {
		return "", ID{}, false
	}
	return parts[0], ID{parts[1], parts[2], parts[3]}, true
}
