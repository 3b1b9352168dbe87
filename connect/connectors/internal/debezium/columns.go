package debezium

import (
	"fmt"
	"regexp"
	"strings"
)

// keyColumn says which columns make up the keys of some tables.
type keyColumn struct {
	tables  *regexp.Regexp
	columns []string
}

// KeyColumns is message.key.columns.
type KeyColumns []keyColumn

// NewKeyColumns reads message.key.columns.
func NewKeyColumns(text string) (KeyColumns, error) {
	var all []keyColumn
	for item := range strings.SplitSeq(text, ";") {
		if item = strings.TrimSpace(item); item == "" {
			continue
		}
		at := strings.LastIndexByte(item, ':')
		if at < 0 {
			return nil, fmt.Errorf("%q: want schema.table:column,column", item)
		}
		r, err := regexp.Compile("^(?i:" + item[:at] + ")$")
		if err != nil {
			return nil, err
		}
		k := keyColumn{tables: r}
		for name := range strings.SplitSeq(item[at+1:], ",") {
			k.columns = append(k.columns, strings.TrimSpace(name))
		}
		all = append(all, k)
	}
	return all, nil
}

// Of returns the columns of a table's key, nil if the configuration names none.
func (all KeyColumns) Of(table string) (columns []string) {
	for _, k := range all {
		if k.tables.MatchString(table) {
			columns = k.columns
		}
	}
	return columns
}
