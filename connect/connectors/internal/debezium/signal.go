package debezium

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// Signal is a command to a running connector, from a table or a topic.
type Signal struct {
	ID, Type string
	Data     string // JSON
}

// Command is the data of a signal.
type Command struct {
	Tables     []string `json:"data-collections"`
	Type       string   `json:"type"`
	Condition  string   `json:"additional-condition"`
	Conditions []struct {
		Table  string `json:"data-collection"`
		Filter string `json:"filter"`
	} `json:"additional-conditions"`
	SurrogateKey string `json:"surrogate-key"`
	Append       bool   `json:"append"`
	Message      string `json:"message"`
}

// Command parses the data of a signal.
func (s Signal) Command() (c Command, err error) {
	if strings.TrimSpace(s.Data) == "" {
		return c, nil
	}
	if err := json.Unmarshal([]byte(s.Data), &c); err != nil {
		return c, fmt.Errorf(`want data such as {"data-collections": ["schema.table"]}: %w`, err)
	}
	nul := strings.ContainsRune(c.Condition, 0)
	for _, x := range c.Conditions {
		nul = nul || strings.ContainsRune(x.Filter, 0)
	}
	if nul { // the server would treat it as a protocol violation
		return c, errors.New("a filter has a NUL character")
	}
	return c, nil
}

// AppliesTo reports whether the command applies to a table.
func (c *Command) AppliesTo(table string) bool {
	return slices.ContainsFunc(c.Tables, func(item string) bool { return Matches(item, table) })
}

// Filter returns the condition or SELECT statement that selects a table's rows, or "" for all rows.
func (c *Command) Filter(table string) string {
	filter := c.Condition
	for _, x := range c.Conditions {
		if Matches(x.Table, table) {
			filter = x.Filter
		}
	}
	return trimStatement(filter)
}

// Blocking reports whether the command requests a blocking snapshot, to which [Overrides] apply.
func (c *Command) Blocking() bool { return strings.EqualFold(c.Type, "blocking") }

// Matches reports whether a signal's item matches a table. The item is a name, optionally quoted, or a regular expression.
func Matches(item, table string) bool {
	if item == table || unquote(item) == table {
		return true
	}
	r, err := compileAnchored(item)
	return err == nil && r.MatchString(table)
}

// ParseSignal reads the value of a record in the signal topic.
func ParseSignal(value []byte) (Signal, error) {
	var raw struct {
		ID, Data json.RawMessage
		Type     string
	}
	if err := json.Unmarshal(value, &raw); err != nil {
		return Signal{}, fmt.Errorf(`want {"type": "execute-snapshot", "data": {...}}: %w`, err)
	}
	text := func(m json.RawMessage) (s string) {
		if json.Unmarshal(m, &s) != nil {
			return string(m)
		}
		return s
	}
	return Signal{ID: text(raw.ID), Type: raw.Type, Data: text(raw.Data)}, nil
}

// Enabled reports whether signal.enabled.channels has a channel.
func Enabled(c plugin.Config, channel string) bool {
	return slices.ContainsFunc(c.List("signal.enabled.channels"), func(name string) bool { return strings.EqualFold(name, channel) })
}
