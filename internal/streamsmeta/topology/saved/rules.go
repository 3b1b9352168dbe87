package saved

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Rules is a set of facts about how an application has written its data. It never loses one.
type Rules int64

// The rules. Their values are stored.
const (
	// Transactions says that the application uses transactions unless it opts out.
	Transactions Rules = 1
	// MarksReplays says that each task which has run without transactions has noted that in its commits.
	MarksReplays Rules = 4
	// EqualKeys says that no key in the application's state has a negative zero, and no member or id that or a time zone.
	EqualKeys Rules = 16

	// NewRules are those of a new application. An instance of the last release that shares its group needs the other two bits to
	// close windows and to refuse joins as this one does.
	NewRules = Transactions | MarksReplays | EqualKeys | 2 | 8
)

// rulesMark names the mark with the rules in commits that were made without a topology topic.
const rulesMark = "weir.rules"

// resetPrefix precedes the rules in the offsets that a reset commits, since it deletes the topology topic. Tasks ignore such metadata.
const resetPrefix = "weir streams rules "

// Has reports whether r includes all of rules.
func (r Rules) Has(rules Rules) bool { return r&rules == rules }

// AfterReset returns the rules of an application that has had r, once its state is deleted.
func (r Rules) AfterReset() Rules {
	if r == 0 {
		return 0
	}
	return r | EqualKeys
}

// Metadata returns the offset metadata with which the rules survive a reset.
func (r Rules) Metadata() string {
	if r == 0 {
		return ""
	}
	return resetPrefix + strconv.FormatInt(int64(r), 10)
}

// FindRules returns the rules in the topology topic and in the metadata of offsets.
func FindRules(records Records, offsets kadm.OffsetResponses) Rules {
	var metadata []string
	offsets.Each(func(o kadm.OffsetResponse) { metadata = append(metadata, o.Metadata) })
	return RulesIn(records, metadata)
}

// RulesIn is [FindRules] for the metadata alone.
func RulesIn(records Records, metadata []string) (rules Rules) {
	records.Get(RulesKey, &rules)
	name := append(binary.BigEndian.AppendUint32(nil, uint32(len(rulesMark))), rulesMark...)
	for _, m := range metadata {
		if text, ok := strings.CutPrefix(m, resetPrefix); ok {
			n, _ := strconv.ParseInt(text, 10, 64) // 0 if it is invalid
			rules |= Rules(n)
		}
		marks, _ := base64.StdEncoding.DecodeString(m) // other metadata has no mark
		if _, value, _ := bytes.Cut(marks, name); len(value) >= 8 {
			rules |= Rules(binary.BigEndian.Uint64(value))
		}
	}
	return rules
}
