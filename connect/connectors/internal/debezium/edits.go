package debezium

import (
	"crypto/md5"  //nolint:gosec // selected by the configuration
	"crypto/sha1" //nolint:gosec // selected by the configuration
	"crypto/sha256"
	"crypto/sha512"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// EditKeys returns the masking and truncation keys. Their names contain parameters, shown as asterisks.
func EditKeys() []plugin.Key {
	return InGroup(GroupRecords, []plugin.Key{
		{
			Name: "column.truncate.to.*.chars", Type: plugin.Items, Importance: plugin.Low,
			Doc: "Columns whose values are truncated to the length in the key.", Refuse: ValidateRegexes,
		},
		{
			Name: "column.mask.with.*.chars", Type: plugin.Items, Importance: plugin.Low,
			Doc:    "Columns whose text is replaced by the number of asterisks in the key; other values become null.",
			Refuse: ValidateRegexes,
		},
		{
			Name: "column.mask.hash.*.with.salt.*", Type: plugin.Items, Importance: plugin.Low,
			Doc: "Columns whose text is replaced by a salted hash, also in record keys: MD5, SHA-1, SHA-256 or SHA-512, " +
				"optionally prefixed with v2.",
			Refuse: ValidateRegexes,
		},
	}...)
}

// Edit changes the values of a column.
type Edit struct {
	Params map[string]string   // schema parameters
	Apply  func(value any) any // also called for nulls; may be nil
}

// Edits are the masks and truncations of a configuration.
type Edits []edit

// ForColumn returns a column's edit, or nil. names are the column's names as schema.table.column, and length is its type's
// maximum length, or -1. Masks take precedence over truncations.
func (all Edits) ForColumn(names []string, length int) *Edit {
	for _, e := range all {
		if slices.ContainsFunc(names, func(name string) bool { return matchAny(e.columns, name) }) {
			return e.of(length)
		}
	}
	return nil
}

// Unmatched returns the expressions that match none of the names.
func (all Edits) Unmatched(names []string) (found []string) {
	for _, e := range all {
		found = append(found, (&nameList{patterns: e.columns}).unmatched(names)...)
	}
	return found
}

// edit changes the values of some columns.
type edit struct {
	columns []*regexp.Regexp
	of      func(length int) *Edit
}

// NewEdits parses the masking and truncation keys. The first one that matches a column applies.
func NewEdits(c plugin.Config) (Edits, error) {
	var all []edit
	values := c.All()
	sized := regexp.MustCompile(`^column\.(truncate\.to|mask\.with)\.(\d{1,9})\.chars$`)
	salted := regexp.MustCompile(`^column\.mask\.hash\.(v2\.)?([^.]+)\.with\.salt\.(.+)$`)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		var of func(int) *Edit
		if found := sized.FindStringSubmatch(name); found != nil {
			n, _ := strconv.Atoi(found[2]) // the pattern allows only digits
			if of = truncated(n); found[1] == "mask.with" {
				of = masked(func(string) string { return strings.Repeat("*", n) }, true)
			}
		}
		if found := salted.FindStringSubmatch(name); found != nil {
			algorithm := hashes()[strings.ToUpper(found[2])]
			if algorithm == nil {
				return nil, fmt.Errorf("%s: want one of %s", name, strings.Join(slices.Sorted(maps.Keys(hashes())), ", "))
			}
			of = masked(func(text string) string { return hashed(algorithm(), found[3], text, found[1] == "") }, false)
		}
		if of == nil && values[name] != "" && (strings.HasPrefix(name, "column.mask.") || strings.HasPrefix(name, "column.truncate.")) {
			return nil, fmt.Errorf("%s would hide nothing: want a key such as column.mask.with.8.chars, "+
				"column.mask.hash.SHA-256.with.salt.SALT or column.truncate.to.8.chars", name)
		}
		if of == nil {
			continue
		}
		columns, err := expressions(values[name])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		all = append(all, edit{columns, of})
	}
	return all, nil
}

func hashes() map[string]func() hash.Hash {
	return map[string]func() hash.Hash{"MD5": md5.New, "SHA-1": sha1.New, "SHA-256": sha256.New, "SHA-384": sha512.New384, "SHA-512": sha512.New}
}

// hashed returns the salted hash of text. Debezium's version 1 hashes the Java serialization of the text.
func hashed(h hash.Hash, salt, text string, serialized bool) string {
	h.Write([]byte(salt))
	if serialized {
		if len(text) > 0xffff {
			h.Write(binary.BigEndian.AppendUint64([]byte("\xac\xed\x00\x05\x7c"), uint64(len(text))))
		} else {
			h.Write(binary.BigEndian.AppendUint16([]byte("\xac\xed\x00\x05t"), uint16(len(text))))
		}
	}
	h.Write([]byte(text))
	return hex.EncodeToString(h.Sum(nil))
}

func truncated(n int) func(int) *Edit {
	return func(length int) *Edit {
		if length >= 0 && length <= n {
			return nil
		}
		return &Edit{Params: map[string]string{"truncateLength": strconv.Itoa(n)}, Apply: func(value any) any {
			switch x := value.(type) {
			case string:
				if runes := []rune(x); len(runes) > n {
					return string(runes[:n])
				}
			case []byte:
				return x[:min(len(x), n)]
			}
			return value
		}}
	}
}

// masked returns a text mask. Asterisks also replace nulls, and a hash is truncated to the column's length.
func masked(mask func(string) string, stars bool) func(int) *Edit {
	return func(length int) *Edit {
		return &Edit{Params: map[string]string{"masked": "true"}, Apply: func(value any) any {
			text, isText := value.(string)
			if !isText && !stars {
				return nil
			}
			if text = mask(text); length >= 0 && !stars {
				text = text[:min(len(text), length)]
			}
			return text
		}}
	}
}
