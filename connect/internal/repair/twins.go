package repair

import (
	"context"
	"encoding/binary"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/weirstream/weir/connect/internal/repair/keyindex"
	"github.com/weirstream/weir/connect/plugin"
)

// Twins are keys that a copy's collation may take for one, such as 'a' and 'A'. There, the delete of one removes the row of the other.
// Sending the deletes first would not help, since the stream may have sent the new twin long before the repair.
//
// So a record proves nothing once a twin has been deleted after it, and a repair that deletes a twin is followed by another. The topic
// remembers across a kill which rows are owed.

// keyID identifies a key, and the group of its twins.
type keyID struct {
	exact keyindex.Hash
	group uint64
}

// hasText reports whether the keys of a schema can have twins.
func hasText(s *plugin.Schema) bool {
	return s.Kind == plugin.String || slices.ContainsFunc(s.Fields, func(f plugin.Field) bool { return hasText(f.Schema) })
}

// groupOf returns one digest for all twins of a key.
func groupOf(s *plugin.Schema, data any) (digest uint64) {
	switch x := data.(type) {
	case string:
		return digestOfScalar(loosely(x))
	case plugin.Struct:
		for i, f := range s.Fields {
			digest = mix(digest, groupOf(f.Schema, x[i]))
		}
		return digest
	}
	return digestOf(s, data)
}

// loosely removes the case, accents, spaces and kind of kana from a text. It may remove too much, which costs a record.
func loosely(text string) string {
	text = strings.Map(func(r rune) rune {
		switch {
		case r <= ' ', r > unicode.MaxASCII && unicode.In(r, unicode.Mn, unicode.Cf, unicode.Zs):
			return -1
		case r >= 'ァ' && r <= 'ヶ':
			return r - 'ァ' + 'ぁ'
		}
		return unicode.ToLower(unicode.ToUpper(r))
	}, norm.NFKD.String(text))
	// Unicode does not decompose these. Some collations take ß for s, and others for ss.
	for _, same := range [...][2]string{{"ß", "s"}, {"æ", "ae"}, {"œ", "oe"}, {"ø", "o"}, {"ł", "l"}, {"đ", "d"}, {"ð", "d"}, {"ħ", "h"}} {
		text = strings.ReplaceAll(text, same[0], same[1])
	}
	for strings.Contains(text, "ss") {
		text = strings.ReplaceAll(text, "ss", "s")
	}
	return text
}

// twinIndex has the records of a [topicIndex], with the same ordinals, by the group of their key. An entry's Row stands for its key.
// It is nil for keys without text.
type twinIndex struct {
	groups  *keyindex.Index
	undone  *keyindex.Set // records that the delete of a twin may have followed
	twinned *keyindex.Set // records whose key may have a twin that exists
}

func groupKey(group uint64) []byte { return binary.LittleEndian.AppendUint64(nil, group) }

func (x *twinIndex) add(key keyID, e keyindex.Entry) error {
	if x == nil {
		return nil
	}
	slot := int32(mix(key.exact[0], uint64(e.Partition))) // an entry replaces that of its own key and partition only
	return x.groups.Add(groupKey(key.group), "", keyindex.Entry{Partition: slot, Time: e.Time, Row: key.exact[0], Deleted: e.Deleted})
}

// merge fills the sets.
func (x *twinIndex) merge(ctx context.Context) error {
	if x == nil {
		return nil
	}
	x.undone, x.twinned = x.groups.NewSet(), x.groups.NewSet()
	return x.groups.Merge(ctx, func(entries []keyindex.Entry) {
		for _, e := range entries {
			for _, twin := range entries {
				switch {
				case e.Deleted || twin.Row == e.Row:
				case !twin.Deleted:
					x.twinned.Add(e.Ordinal)
				case twin.Time >= e.Time:
					x.undone.Add(e.Ordinal)
				}
			}
		}
	})
}

// see notes that a key exists.
func (x *twinIndex) see(key keyID) error {
	if x == nil {
		return nil
	}
	entries, err := x.groups.Find(keyindex.HashOf(groupKey(key.group)))
	for _, e := range entries {
		if e.Row != key.exact[0] {
			x.twinned.Add(e.Ordinal)
		}
	}
	return err
}

func (x *twinIndex) isUndone(ordinal int64) bool  { return x != nil && x.undone.Has(ordinal) }
func (x *twinIndex) isTwinned(ordinal int64) bool { return x != nil && x.twinned.Has(ordinal) }
