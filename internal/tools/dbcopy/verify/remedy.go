package verify

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
)

// manyRows is the number of surplus rows from which a table is emptied, if the verification could not list them all.
const manyRows = 50_000

// Remedy is what makes a table equal. The deletions must come first: if the source gets a deleted key meanwhile, the filters include it.
type Remedy struct {
	Deletions []string // conditions for rows of the target
	Filters   []string // conditions for the rows of the source that are sent again; "" selects all
	Text      string   // for the user
}

// Remedy returns the remedy for the differences. With sendsAll, it also covers those that were not found.
func (t *TableReport) Remedy(sendsAll bool, maxFilters int) Remedy {
	var steps []string
	deletions, surplus := t.surplus()
	if t.Unchecked > 0 && surplus >= manyRows {
		deletions, steps = []string{"1 = 1"}, []string{"delete all rows of the copy, with any values in columns that are not copied"}
	} else if surplus > 0 {
		steps = []string{"delete " + english.Plural(surplus, "row", "") + " from the copy"}
	}
	filters := t.sourceFilters()
	if sendsAll || t.Unchecked+int64(len(t.MissingColumns)) > 0 || filters == nil || len(filters) > maxFilters {
		filters, steps = []string{""}, append(steps, "send all rows again")
	} else if len(t.Different) > surplus {
		steps = append(steps, "send "+english.Plural(len(t.Different)-surplus, "row", "")+" again")
	}
	return Remedy{deletions, filters, strings.Join(steps, ", and ")}
}

// sourceFilters returns conditions that together select the source's rows that differ, and perhaps others. It returns nil if they
// cannot be selected by key.
func (t *TableReport) sourceFilters() (conditions []string) {
	if t.sides[source] == nil || t.scansOnly {
		return nil
	}
	for part := range slices.Chunk(t.Different, lookupKeys) {
		suspects := make([]*suspect, len(part))
		for i, row := range part {
			suspects[i] = row.suspect
		}
		conditions = append(conditions, t.sides[source].among(source, t.sides[target], suspects))
	}
	return conditions
}

// surplus returns conditions that together select exactly the target's rows of the kinds [Extra] and [Repeated], and their number.
func (t *TableReport) surplus() (conditions []string, rows int) {
	var terms []string
	for _, row := range t.Different {
		if row.Kind != Extra && row.Kind != Repeated {
			continue
		}
		s, key := t.sides[target], row.suspect.keys[target]
		parts := make([]string, len(key))
		for i, text := range key {
			parts[i] = s.equals(s.columns[i], text)
		}
		terms = append(terms, cmp.Or(strings.Join(parts, " AND "), "1 = 1"))
	}
	for part := range slices.Chunk(terms, lookupKeys) {
		conditions = append(conditions, strings.Join(part, " OR "))
	}
	return conditions, len(terms)
}
