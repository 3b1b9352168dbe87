package jsonb

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"

	"github.com/go-mysql-org/go-mysql/mysql"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/logevent"
	"github.com/weirstream/weir/internal/jsontext"
	"github.com/weirstream/weir/internal/schema/mysqljson"
)

func appendScalar(dst []byte, kind int, data []byte) ([]byte, error) {
	c := logevent.Cursor{Rest: data}
	switch kind {
	case typeLiteral:
		return appendLiteral(dst, c.Bytes(1))
	case typeInt16:
		dst = strconv.AppendInt(dst, int64(int16(c.Uint(2))), 10)
	case typeInt32:
		dst = strconv.AppendInt(dst, int64(int32(c.Uint(4))), 10)
	case typeInt64:
		dst = strconv.AppendInt(dst, int64(c.Uint(8)), 10)
	case typeUint16:
		dst = strconv.AppendUint(dst, c.Uint(2), 10)
	case typeUint32:
		dst = strconv.AppendUint(dst, c.Uint(4), 10)
	case typeUint64:
		dst = strconv.AppendUint(dst, c.Uint(8), 10)
	case typeDouble:
		dst = appendDouble(dst, math.Float64frombits(c.Uint(8)))
	case typeString:
		dst = jsontext.MySQL.AppendBytes(dst, readSized(&c))
	case typeOpaque:
		if columnType, content := byte(c.Int(1)), readSized(&c); c.Err() == nil {
			return appendOpaque(dst, columnType, content)
		}
	default:
		return dst, errMalformed
	}
	return dst, c.Err()
}

func appendLiteral(dst, code []byte) ([]byte, error) {
	switch string(code) {
	case "\x00":
		return append(dst, "null"...), nil
	case "\x01":
		return append(dst, "true"...), nil
	case "\x02":
		return append(dst, "false"...), nil
	}
	return dst, errMalformed
}

func readSized(c *logevent.Cursor) []byte {
	size, n := binary.Uvarint(c.Rest)
	if n == 0 {
		n = -1 // fails the cursor
	}
	c.Bytes(n)
	return c.Bytes(int(size))
}

// appendDouble uses an exponent below 1e-15, and for whole numbers from 1e15.
func appendDouble(dst []byte, f float64) []byte {
	size, whole := math.Abs(f), f == math.Trunc(f)
	switch {
	case size != 0 && size < 1e-15, size >= 1e15 && whole:
		return append(dst, bytes.Replace(strconv.AppendFloat(nil, f, 'e', -1, 64), []byte("+"), nil, 1)...)
	case whole:
		return strconv.AppendFloat(dst, f, 'f', 1, 64)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, 64)
}

// sqlType returns the type of a scalar whose text would be parsed as another; or "".
func sqlType(kind int, data []byte) string {
	switch c := (logevent.Cursor{Rest: data}); {
	case kind == typeUint16, kind == typeUint32:
		return mysqljson.Unsigned
	case kind == typeInt64 && int64(c.Uint(8)) >= mysqljson.FirstUnsigned:
		return mysqljson.Signed
	case kind != typeOpaque || len(data) == 0:
		return ""
	}
	switch data[0] {
	case mysql.MYSQL_TYPE_NEWDECIMAL:
		return mysqljson.Decimal
	case mysql.MYSQL_TYPE_DATE:
		return mysqljson.Date
	case mysql.MYSQL_TYPE_TIME:
		return mysqljson.Time
	case mysql.MYSQL_TYPE_DATETIME:
		return mysqljson.DateTime
	case mysql.MYSQL_TYPE_TIMESTAMP:
		return mysqljson.Timestamp
	}
	return ""
}

// appendOpaque appends a value of an SQL type that JSON does not have.
func appendOpaque(dst []byte, columnType byte, data []byte) ([]byte, error) {
	c := logevent.Cursor{Rest: data}
	switch columnType {
	case mysql.MYSQL_TYPE_NEWDECIMAL:
		precision, scale := c.Int(1), c.Int(1)
		return logevent.AppendDecimal(dst, c.Rest, precision, scale)
	case mysql.MYSQL_TYPE_DATE, mysql.MYSQL_TYPE_TIME, mysql.MYSQL_TYPE_DATETIME, mysql.MYSQL_TYPE_TIMESTAMP:
		return appendTime(dst, columnType, int64(c.Uint(8))), c.Err()
	case mysql.MYSQL_TYPE_VAR_STRING:
		return jsontext.MySQL.AppendBytes(dst, data), nil
	}
	const bytesPerLine = 57
	dst = fmt.Appendf(dst, `"base64:type%d:`, columnType)
	for ; len(data) > bytesPerLine; data = data[bytesPerLine:] {
		dst = append(base64.StdEncoding.AppendEncode(dst, data[:bytesPerLine]), `\n`...)
	}
	return append(base64.StdEncoding.AppendEncode(dst, data), '"'), nil
}

func appendTime(dst []byte, columnType byte, packed int64) []byte {
	dst = append(dst, '"')
	if packed < 0 {
		dst, packed = append(dst, '-'), -packed
	}
	clock, micros := packed>>24, packed&(1<<24-1)
	if columnType != mysql.MYSQL_TYPE_TIME {
		months, day := clock>>22, clock>>17&31
		dst = fmt.Appendf(dst, "%04d-%02d-%02d", months/13, months%13, day)
		if columnType == mysql.MYSQL_TYPE_DATE {
			return append(dst, '"')
		}
		dst, clock = append(dst, ' '), clock&(1<<17-1)
	}
	return fmt.Appendf(dst, `%02d:%02d:%02d.%06d"`, clock>>12, clock>>6&63, clock&63, micros)
}
