package debezium

import (
	"regexp"
	"slices"
)

// Command is the data of a signal, in Debezium's words.
type Command struct {
	Tables     []string `json:"data-collections"`
	Condition  string   `json:"additional-condition"`
	Conditions []struct {
		Table  string `json:"data-collection"`
		Filter string `json:"filter"`
	} `json:"additional-conditions"`
	Message string `json:"message"`
}

// Matches says whether one of some expressions fits a table.
func Matches(list []string, table string) bool {
	return slices.ContainsFunc(list, func(item string) bool {
		r, err := regexp.Compile("^(?i:" + item + ")$")
		return item == table || err == nil && r.MatchString(table)
	})
}
