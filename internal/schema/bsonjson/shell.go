package bsonjson

import (
	"errors"
	"fmt"
	"strconv"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"
)

// regex appends a regular expression such as /^a/i.
func (p *parser) regex() error {
	start := p.pos + 1
	for p.pos = start; p.pos < len(p.in); p.pos++ {
		switch p.in[p.pos] {
		case '\\':
			p.pos = min(p.pos+1, len(p.in)-1)
		case '/':
			pattern := p.in[start:p.pos]
			p.pos++
			return p.appendRegex(pattern, p.word())
		}
	}
	return errors.New("the regular expression does not end")
}

// constructor appends a value that only the shell's syntax has, such as ObjectId("...").
func (p *parser) constructor(name string) (bsoncore.Type, error) {
	if name == "new" {
		p.peek()
		name = string(p.word())
	}
	start := len(p.out)
	if p.peek() == '(' {
		if err := p.elements(')'); err != nil {
			return 0, err
		}
	}
	end := len(p.out)
	t, err := p.construct(name, Field(p.out[start:], "0"), Field(p.out[start:], "1"))
	if err != nil {
		return 0, fmt.Errorf("%.40s: %w", name, err)
	}
	p.out = append(p.out[:start], p.out[end:]...)
	return t, nil
}

func (p *parser) construct(name string, first, second bsoncore.Value) (bsoncore.Type, error) {
	switch name {
	case "undefined":
		return bsoncore.TypeUndefined, nil
	case "MinKey":
		return bsoncore.TypeMinKey, nil
	case "MaxKey":
		return bsoncore.TypeMaxKey, nil
	case "ObjectId":
		return p.wrapped("$oid", first)
	case "UUID":
		return p.wrapped("$uuid", first)
	case "ISODate", "Date":
		return p.wrapped("$date", first)
	case "NumberInt", "NumberLong", "NumberDecimal":
		text := Text(first)
		if n, ok := integer(first); ok {
			text = strconv.AppendInt(nil, n, 10)
		} else if x, ok := first.DoubleOK(); ok {
			text = strconv.AppendFloat(nil, x, 'g', -1, 64)
		}
		return p.wrappedText("$n"+name[1:], text)
	case "Timestamp":
		return bsoncore.TypeTimestamp, p.timestamp(first, second)
	case "BinData":
		return bsoncore.TypeBinary, p.binary(second, first)
	}
	return 0, errors.New("want a value")
}
