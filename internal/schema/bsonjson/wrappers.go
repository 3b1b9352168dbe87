package bsonjson

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"
)

// errPlain means that a document is not a wrapper, although its first name begins with a dollar sign. Queries have such documents.
var errPlain = errors.New("unexpected arguments")

// unwrap replaces the document at out[start:] with the value that it stands for, if it is a wrapper such as {"$oid": "..."}.
func (p *parser) unwrap(start int) (t bsoncore.Type, err error) {
	var name []byte
	var first bsoncore.Value
	document, count := p.out[start:], 0
	for key, v := range Elements(document) {
		if count++; count == 1 {
			name, first = key, v
		}
	}
	end := len(p.out)
	switch count {
	case 1:
		t, err = p.wrapped(string(name), first)
	case 2:
		t, err = p.legacyPair(document)
	default:
		err = errPlain
	}
	if errors.Is(err, errPlain) {
		return bsoncore.TypeEmbeddedDocument, nil
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w", name, err)
	}
	p.out = append(p.out[:start], p.out[end:]...)
	return t, nil
}

// wrapped appends the value of a wrapper with one field.
func (p *parser) wrapped(name string, v bsoncore.Value) (bsoncore.Type, error) {
	n, isInteger := integer(v)
	switch {
	case v.Type == bsoncore.TypeString:
		return p.wrappedText(name, Text(v))
	case v.Type == bsoncore.TypeEmbeddedDocument:
		return p.wrappedDocument(name, v.Data)
	case name == "$date" && isInteger:
		p.out = bsoncore.AppendDateTime(p.out, n)
		return bsoncore.TypeDateTime, nil
	case name == "$minKey" && n == 1:
		return bsoncore.TypeMinKey, nil
	case name == "$maxKey" && n == 1:
		return bsoncore.TypeMaxKey, nil
	case name == "$undefined" && v.Type == bsoncore.TypeBoolean && v.Boolean():
		return bsoncore.TypeUndefined, nil
	}
	return 0, errPlain
}

func (p *parser) wrappedText(name string, text []byte) (t bsoncore.Type, err error) {
	switch name {
	case "$oid":
		if len(text) != 24 {
			return 0, errors.New("want 24 hexadecimal digits")
		}
		p.out, err = hex.AppendDecode(p.out, text)
		return bsoncore.TypeObjectID, err
	case "$numberInt":
		n, err := strconv.ParseInt(string(text), 10, 32)
		p.out = bsoncore.AppendInt32(p.out, int32(n))
		return bsoncore.TypeInt32, err
	case "$numberLong":
		n, err := strconv.ParseInt(string(text), 10, 64)
		p.out = bsoncore.AppendInt64(p.out, n)
		return bsoncore.TypeInt64, err
	case "$numberDouble":
		return p.double(text)
	case "$numberDecimal":
		d, err := bson.ParseDecimal128(string(text))
		high, low := d.GetBytes()
		p.out = bsoncore.AppendDecimal128(p.out, high, low)
		return bsoncore.TypeDecimal128, err
	case "$date":
		date, err := ParseDate(string(text))
		p.out = bsoncore.AppendDateTime(p.out, date.UnixMilli())
		return bsoncore.TypeDateTime, err
	case "$uuid":
		id, err := hex.DecodeString(strings.ReplaceAll(string(text), "-", ""))
		if err != nil || len(id) != 16 {
			return 0, errors.New("want 32 hexadecimal digits")
		}
		p.out = bsoncore.AppendBinary(p.out, bson.TypeBinaryUUID, id)
		return bsoncore.TypeBinary, nil
	case "$symbol":
		p.out = bsoncore.AppendSymbol(p.out, string(text))
		return bsoncore.TypeSymbol, nil
	case "$code":
		p.out = bsoncore.AppendJavaScript(p.out, string(text))
		return bsoncore.TypeJavaScript, nil
	}
	return 0, errPlain
}

func (p *parser) wrappedDocument(name string, fields []byte) (bsoncore.Type, error) {
	count := 0
	for range Elements(fields) {
		count++
	}
	if count != 2 {
		return 0, errPlain
	}
	switch name {
	case "$timestamp":
		return bsoncore.TypeTimestamp, p.timestamp(Field(fields, "t"), Field(fields, "i"))
	case "$binary":
		return bsoncore.TypeBinary, p.binary(Field(fields, "base64"), Field(fields, "subType"))
	case "$regularExpression":
		return bsoncore.TypeRegex, p.appendRegex(Text(Field(fields, "pattern")), Text(Field(fields, "options")))
	case "$dbPointer":
		namespace := Text(Field(fields, "$ref"))
		if id, ok := Field(fields, "$id").ObjectIDOK(); ok && namespace != nil {
			p.out = bsoncore.AppendDBPointer(p.out, string(namespace), id)
			return bsoncore.TypeDBPointer, nil
		}
	}
	return 0, errPlain
}

// legacyPair appends the value of a wrapper with two fields.
func (p *parser) legacyPair(fields []byte) (bsoncore.Type, error) {
	if code, scope := Text(Field(fields, "$code")), Field(fields, "$scope"); code != nil && scope.Type == bsoncore.TypeEmbeddedDocument {
		p.out = bsoncore.AppendCodeWithScope(p.out, string(code), scope.Data)
		return bsoncore.TypeCodeWithScope, nil
	}
	if data := Field(fields, "$binary"); data.Type != 0 {
		return bsoncore.TypeBinary, p.binary(data, Field(fields, "$type"))
	}
	return bsoncore.TypeRegex, p.appendRegex(Text(Field(fields, "$regex")), Text(Field(fields, "$options")))
}

func integer(v bsoncore.Value) (int64, bool) {
	if n, ok := v.Int32OK(); ok {
		return int64(n), true
	}
	return v.Int64OK()
}

func (p *parser) timestamp(seconds, increment bsoncore.Value) error {
	t, hasSeconds := integer(seconds)
	i, hasIncrement := integer(increment)
	switch {
	case !hasSeconds || !hasIncrement:
		return errPlain
	case min(t, i) < 0 || max(t, i) > math.MaxUint32:
		return errors.New("want unsigned integers of 32 bits")
	}
	p.out = bsoncore.AppendTimestamp(p.out, uint32(t), uint32(i))
	return nil
}

// binary appends base64 data. Its subtype is a number, or a string of hexadecimal digits.
func (p *parser) binary(text, subtype bsoncore.Value) error {
	n, isInteger := integer(subtype)
	if text.Type != bsoncore.TypeString || !isInteger && subtype.Type != bsoncore.TypeString {
		return errPlain
	}
	data, err := base64.StdEncoding.AppendDecode(nil, Text(text))
	if err == nil && !isInteger {
		n, err = strconv.ParseInt(subtype.StringValue(), 16, 64)
	}
	if err == nil && (n < 0 || n > math.MaxUint8) {
		err = errors.New("the subtype must be one byte")
	}
	p.out = bsoncore.AppendBinary(p.out, byte(n), data)
	return err
}

func (p *parser) appendRegex(pattern, options []byte) error {
	switch {
	case pattern == nil || options == nil:
		return errPlain
	case bytes.IndexByte(pattern, 0) >= 0 || bytes.IndexByte(options, 0) >= 0:
		return errors.New("BSON allows no zero byte in a regular expression")
	}
	p.out = bsoncore.AppendRegex(p.out, string(pattern), string(slices.Sorted(slices.Values(options))))
	return nil
}

// ParseDate reads an ISO 8601 date, with or without a time and a zone. A year outside 0 to 9999 has a sign, as Java writes it.
func ParseDate(text string) (time.Time, error) {
	// The calendar repeats every 400 years, so such a year is replaced with one that package time can parse.
	years, plain := 0, text
	if end := 1 + strings.IndexByte(text[min(1, len(text)):], '-'); end > 4 && end <= 10 && (text[0] == '+' || text[0] == '-') {
		if year, err := strconv.Atoi(text[:end]); err == nil {
			near := 2000 + year%400
			years, plain = year-near, strconv.Itoa(near)+text[end:]
		}
	}
	for _, layout := range [...]string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07", "2006-01-02T15:04:05", "2006-01-02T15:04Z07:00", time.DateOnly} {
		if t, err := time.Parse(layout, plain); err == nil {
			if t = t.AddDate(years, 0, 0); t.Sub(time.UnixMilli(t.UnixMilli())) < time.Millisecond && !t.Before(time.UnixMilli(math.MinInt64)) {
				return t, nil
			}
		}
	}
	return time.Time{}, fmt.Errorf("%.40q is not a date such as 2030-01-31T12:00:00Z", text)
}
