package config

import "strings"

// DidYouMean returns "did you mean NAME?" for the known name that name is probably a misspelling of, such as a topic, a group or
// a flag. It returns "" if there is none, or if name is known.
func DidYouMean(name string, known []string) string {
	near := nearest(name, known, min(max(len(name)/3, 1), 3, len(name)-1))
	for _, k := range known {
		switch {
		case k == name:
			return ""
		case near == "" && strings.HasSuffix(k, "."+name): // a connector puts a prefix before the name of a table
			near = k
		}
	}
	if near == "" {
		return ""
	}
	return "did you mean " + near + "?"
}

// nearest returns the first of the known names that takes the fewest edits to reach, or "" if that is more than most.
// Case is ignored.
func nearest(name string, known []string, most int) (best string) {
	name, limit := strings.ToLower(name), most+1
	for _, k := range known {
		if d := distance(name, strings.ToLower(k), limit); d < limit {
			best, limit = k, d
		}
	}
	return best
}

// distance returns the number of edits between a and b, capped at limit. An edit inserts, deletes or replaces a byte, or swaps
// two neighbors.
func distance(a, b string, limit int) int {
	if len(a)-len(b) >= limit || len(b)-len(a) >= limit {
		return limit
	}
	older, previous, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		older, previous, row = previous, row, older
		row[0] = i
		for j := 1; j <= len(b); j++ {
			replace := previous[j-1]
			if a[i-1] != b[j-1] {
				replace++
			}
			row[j] = min(replace, previous[j]+1, row[j-1]+1)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], older[j-2]+1)
			}
		}
	}
	return min(row[len(b)], limit)
}
