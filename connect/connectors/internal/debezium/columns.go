package debezium

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// keyColumn says which columns make up the keys of some tables.
type keyColumn struct {
	tables  *regexp.Regexp
	columns []string // names or regular expressions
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
		r, err := whole(strings.TrimSpace(item[:at]))
		if err != nil {
			return nil, err
		}
		all = append(all, keyColumn{tables: r, columns: items(item[at+1:])})
	}
	return all, nil
}

// Of returns those of a table's columns that make up its key, in the order of the configuration. It returns nil if the
// configuration names none of them: the table then keeps its own key. missing are the names that match no column.
func (all KeyColumns) Of(table string, columns []string) (key, missing []string) {
	for _, k := range all {
		if !k.tables.MatchString(table) {
			continue
		}
		for _, pattern := range k.columns {
			found := matching(pattern, columns)
			if len(found) == 0 {
				missing = append(missing, pattern)
			}
			for _, name := range found {
				if !slices.Contains(key, name) {
					key = append(key, name)
				}
			}
		}
	}
	return key, missing
}

// matching returns the column of a name, or else the columns that the name matches as an expression.
func matching(pattern string, columns []string) []string {
	if slices.Contains(columns, pattern) {
		return []string{pattern}
	}
	r, err := whole(pattern)
	return slices.DeleteFunc(slices.Clone(columns), func(name string) bool { return err != nil || !r.MatchString(name) })
}
