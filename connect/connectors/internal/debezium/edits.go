package debezium

import (
	"crypto/md5"  //nolint:gosec // users choose it
	"crypto/sha1" //nolint:gosec // users choose it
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

// EditKeys are keys whose names hold a number, or more. A star stands for that.
func EditKeys() []plugin.Key {
	return In(GroupRecords, []plugin.Key{
		{Name: "column.truncate.to.*.chars", Type: plugin.Items, Importance: plugin.Low, Doc: "Columns whose values are cut to that length.", Refuse: RefuseRegexes},
		{Name: "column.mask.with.*.chars", Type: plugin.Items, Importance: plugin.Low, Doc: "Columns of text that become as many stars.", Refuse: RefuseRegexes},
		{Name: "column.mask.hash.*.with.salt.*", Type: plugin.Items, Importance: plugin.Low, Doc: "Columns of text that become a hash: MD5, SHA-1, SHA-256 or SHA-512, or v2. and one of these.", Refuse: RefuseRegexes},
	}...)
}

// Column is what an edit needs to know of a column.
type Column struct {
	Text   bool
	Length int // -1 for any
}

// Edit changes the values of a column.
type Edit struct {
	Params map[string]string   // of its schema
	Apply  func(value any) any // also of nulls; nil for none
}

// Edits are the masks and truncations of a configuration.
type Edits []edit

// Of returns the edit of a column, named as schema.table.column, nil for none.
func (all Edits) Of(name string, c Column) *Edit {
	for _, e := range all {
		if slices.ContainsFunc(e.columns, func(r *regexp.Regexp) bool { return r.MatchString(name) }) {
			return e.of(c)
		}
	}
	return nil
}

// edit changes the values of some columns.
type edit struct {
	columns []*regexp.Regexp
	of      func(c Column) *Edit
}

// NewEdits reads the keys of a configuration that change values. The first that fits a column counts.
func NewEdits(c plugin.Config) (Edits, error) {
	var all []edit
	values := c.All()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		var of func(Column) *Edit
		if found := regexp.MustCompile(`^column\.(truncate\.to|mask\.with)\.(\d{1,9})\.chars$`).FindStringSubmatch(name); found != nil {
			n, _ := strconv.Atoi(found[2]) // digits alone
			if of = truncated(n); found[1] == "mask.with" {
				of = masked(func(string) string { return strings.Repeat("*", n) }, true)
			}
		}
		if found := regexp.MustCompile(`^column\.mask\.hash\.(v2\.)?([^.]+)\.with\.salt\.(.+)$`).FindStringSubmatch(name); found != nil {
			algorithm := hashes()[strings.ToUpper(found[2])]
			if algorithm == nil {
				return nil, fmt.Errorf("%s: want one of %s", name, strings.Join(slices.Sorted(maps.Keys(hashes())), ", "))
			}
			of = masked(func(text string) string { return hashed(algorithm(), found[3], text, found[1] == "") }, false)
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

// hashed returns the hash of a text behind a salt. The first version of it that Debezium had
// hashes the text as Java serializes it.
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

func truncated(n int) func(Column) *Edit {
	return func(c Column) *Edit {
		if c.Length >= 0 && c.Length <= n {
			return nil
		}
		return &Edit{Params: map[string]string{"truncateLength": strconv.Itoa(n)}, Apply: func(value any) any {
			switch x := value.(type) {
			case string:
				if letters := []rune(x); len(letters) > n {
					return string(letters[:n])
				}
			case []byte:
				return x[:min(len(x), n)]
			}
			return value
		}}
	}
}

// masked changes text. A mask hides nulls, too.
func masked(mask func(string) string, nulls bool) func(Column) *Edit {
	return func(c Column) *Edit {
		e := &Edit{Params: map[string]string{"masked": "true"}}
		if !c.Text {
			return e
		}
		e.Apply = func(value any) any {
			text, some := value.(string)
			if !some && !nulls {
				return value
			}
			text = mask(text)
			if c.Length >= 0 && !nulls {
				text = text[:min(len(text), c.Length)]
			}
			return text
		}
		return e
	}
}
