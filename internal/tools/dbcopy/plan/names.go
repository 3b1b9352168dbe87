package plan

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf16"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Name is the name of a copy, from which those of its connectors, topics and slot are derived.
type Name string

// SlotPrefix begins the names of the slots and publications of all copies.
const SlotPrefix = "weir_copy_"

// DefaultName returns a name that is the same whenever the two URLs are, whatever their logins.
func DefaultName(source, target sqldb.Endpoint) Name {
	word := regexp.MustCompile(`[^a-z0-9]+`).ReplaceAllString(strings.ToLower(filepath.Base(source.Database)), "-")
	sum := sha256.Sum256([]byte(source.String() + " " + target.String()))
	return Name(fmt.Sprintf("%s-%x", cmp.Or(strings.Trim(word[:min(len(word), 30)], "-"), "db"), sum[:4]))
}

// Check returns an error unless the name is valid.
func (n Name) Check() error {
	if !regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,49}$`).MatchString(string(n)) {
		return errors.New("want at most 50 lower-case letters, digits and hyphens")
	}
	return nil
}

// Source returns the name of the source connector.
func (n Name) Source() string { return n.Prefix() + "-source" }

// Sink returns the name of the sink connector.
func (n Name) Sink() string { return n.Prefix() + "-sink" }

// Group returns the sink's consumer group.
func (n Name) Group() string { return "connect-" + n.Sink() }

// Slot returns the name of the replication slot, and of the publication.
func (n Name) Slot() string { return SlotPrefix + strings.ReplaceAll(string(n), "-", "_") }

// NameOfSlot is the inverse of [Name.Slot].
func NameOfSlot(slot string) Name {
	return Name(strings.ReplaceAll(strings.TrimPrefix(slot, SlotPrefix), "_", "-"))
}

// Prefix returns the first part of the names of the topics.
func (n Name) Prefix() string { return "copy-" + string(n) }

// SignalTopic returns the topic through which the source connector is asked for rows.
func (n Name) SignalTopic() string { return n.Prefix() + "-signal" }

// Topic returns the topic of a qualified table, as Debezium's Unicode naming strategy has it.
func (n Name) Topic(table string) string {
	const kept, maxLength = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-", 249
	topic := []byte(n.Prefix() + ".")
	for _, c := range utf16.Encode([]rune(table)) {
		switch {
		case strings.ContainsRune(kept, rune(c)):
			topic = append(topic, byte(c))
		case c <= 0xff:
			topic = fmt.Appendf(topic, "_u00%x", c)
		default:
			topic = fmt.Appendf(topic, "_u%x", c)
		}
	}
	return string(topic[:min(len(topic), maxLength)])
}

// caseSensitive begins an expression for a connector, whose default is to ignore case.
const caseSensitive = "(?-i)"

// listed escapes the characters of an expression that a list in a configuration would split at, trim, or resolve.
func listed(expression string) string {
	return strings.NewReplacer(",", `\x2c`, " ", `\x20`).Replace(expression)
}

// Expression returns the regular expression by which a connector finds exactly one qualified table.
func Expression(table string) string { return caseSensitive + listed(regexp.QuoteMeta(table)) }

// Tables returns the qualified tables that a source connector captures.
func Tables(source Config) (tables []string) {
	pairs := []string{`\x2c`, ",", `\x20`, " "}
	for _, c := range `\.+*?()|[]{}^$` { // see [regexp.QuoteMeta]
		pairs = append(pairs, `\`+string(c), string(c))
	}
	unescape := strings.NewReplacer(pairs...)
	for item := range strings.FieldsFuncSeq(source["table.include.list"], func(c rune) bool { return c == ',' }) {
		if table := unescape.Replace(strings.TrimPrefix(item, caseSensitive)); table != noTable {
			tables = append(tables, table)
		}
	}
	return tables
}
