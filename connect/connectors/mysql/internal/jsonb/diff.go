package jsonb

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strconv"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/logevent"
)

// The operations of a diff.
const (
	opReplace = iota
	opInsert
	opRemove
)

var (
	errMismatch = errors.New("a partial JSON update does not fit the old document; run SET GLOBAL binlog_row_value_options = '' for later changes")

	keyPattern   = regexp.MustCompile(`^\.("(?:[^"\\]|\\.)*"|[^.\["]+)`)
	indexPattern = regexp.MustCompile(`^\[(last-?)?(\d{0,10})\]`)
)

// AppendPatched appends the text of a binary document after a vector of diffs has been applied to it.
func AppendPatched(dst, doc, diffs []byte) ([]byte, error) {
	root := parseDocument(doc)
	for c := (logevent.Cursor{Rest: diffs}); len(c.Rest) > 0; {
		op := c.Int(1)
		path, rooted := bytes.CutPrefix(c.Bytes(c.Packed()), []byte("$"))
		var operand value
		if op != opRemove {
			operand = parseDocument(c.Bytes(c.Packed()))
		}
		if c.Err() != nil || !rooted || op > opRemove {
			return dst, errMalformed
		}
		if err := root.apply(op, path, operand); err != nil {
			return dst, err
		}
	}
	return root.appendDocument(dst)
}

// step is the member that the first leg of a path selects.
type step struct {
	index int // of the member, or where it would be inserted
	found bool
	key   []byte
	rest  []byte // of the path
}

func (v *value) apply(op int, path []byte, operand value) error {
	if err := v.expand(); err != nil {
		return err
	}
	find := v.findIndex
	if v.isObject() {
		find = v.findKey
	}
	s, valid := find(path)
	operand.key = s.key
	inserts := op == opInsert && len(s.rest) == 0
	switch {
	case !valid, !inserts && !s.found, inserts && s.found && v.isObject():
		return errMismatch
	case inserts:
		v.members = slices.Insert(v.members, s.index, operand)
	case len(s.rest) > 0:
		return v.members[s.index].apply(op, s.rest, operand)
	case op == opRemove:
		v.members = slices.Delete(v.members, s.index, s.index+1)
	default:
		v.members[s.index] = operand
	}
	return nil
}

// expand makes the members of a container editable.
func (v *value) expand() error {
	if v.members != nil {
		return nil
	}
	count, err := v.count()
	if err != nil || !v.isContainer() {
		return errMismatch
	}
	members := []value{}
	for i := range count {
		m, err := v.member(i, count)
		if err != nil {
			return err
		}
		members = append(members, m)
	}
	v.members = members
	return nil
}

func (v *value) findKey(path []byte) (s step, valid bool) {
	leg := keyPattern.Find(path)
	if leg == nil {
		return s, false
	}
	s.key, s.rest = leg[1:], path[len(leg):]
	if s.key[0] == '"' {
		var key string
		if json.Unmarshal(s.key, &key) != nil {
			return s, false
		}
		s.key = []byte(key)
	}
	s.index, s.found = slices.BinarySearchFunc(v.members, s.key, func(m value, key []byte) int {
		return cmp.Or(cmp.Compare(len(m.key), len(key)), bytes.Compare(m.key, key)) // the server's order
	})
	return s, true
}

func (v *value) findIndex(path []byte) (s step, valid bool) {
	leg := indexPattern.FindSubmatch(path)
	if leg == nil {
		return s, false
	}
	index, _ := strconv.Atoi(string(leg[2])) // 0 for [last]
	if len(leg[1]) > 0 {
		index = len(v.members) - 1 - index
	}
	return step{index: min(max(index, 0), len(v.members)), found: 0 <= index && index < len(v.members), rest: path[len(leg[0]):]}, true
}
