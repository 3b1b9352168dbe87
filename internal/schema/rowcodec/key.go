package rowcodec

import (
	"fmt"
	"maps"
	"slices"
)

// keyRule makes a column that no field reads an error, because different keys would be read as equal.
type keyRule struct{ ignored []string }

// ForKeys returns a codec that writes the same bytes, and reads records as keys.
func (c *Codec) ForKeys() *Codec { return c.forKeys() }

// check returns an error for a column that is neither read by a member nor ignored. k may be nil.
func (k *keyRule) check(members []member, columns []string) error {
	if k == nil {
		return nil
	}
	read := make([]bool, len(columns))
	for i := range members {
		if at, _ := members[i].find(columns); at >= 0 { // storing the member reports the error
			read[at] = true
		}
	}
	for i, column := range columns {
		if !read[i] && !slices.Contains(k.ignored, column) {
			return fmt.Errorf("no field reads the key's column %.100s, so different keys would be equal; add a field for it, "+
				"or give the serde the option rows.IgnoreKeyColumns(%.100[1]q)", column)
		}
	}
	return nil
}

// checkObject is check for a record without a schema.
func (k *keyRule) checkObject(members []member, record any) error {
	if object, ok := record.(map[string]any); ok && k != nil {
		return k.check(members, slices.Sorted(maps.Keys(object)))
	}
	return nil
}
