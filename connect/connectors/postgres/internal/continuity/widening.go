package continuity

import (
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
)

// integerDigits returns the decimal digits of an integer type, or 0 for another type.
func integerDigits(oid uint32) int32 {
	return map[uint32]int32{pgtype.Int2OID: 5, pgtype.Int4OID: 10, pgtype.Int8OID: 19}[oid]
}

func isNumber(oid uint32) bool {
	return integerDigits(oid) > 0 || oid == pgtype.NumericOID || oid == pgtype.Float4OID || oid == pgtype.Float8OID
}

func isText(oid uint32) bool { return oid == pgtype.TextOID || oid == pgtype.VarcharOID }

// numericDigits returns the digits of a numeric type before and after the point. The scale has 11 bits and a sign.
func numericDigits(modifier int32) (whole, scale int32) {
	scale = ((modifier-4)&0x7ff ^ 1024) - 1024
	return (modifier-4)>>16 - scale, scale
}

// widens reports whether a column's type holds every value of a former type unchanged.
func widens(oid uint32, modifier int32, f *Column) bool {
	switch {
	case oid == f.Type && modifier == f.Modifier:
		return true
	case f.Type == pgtype.NumericOID:
		return fitsNumeric(oid, modifier, f.Modifier)
	case integerDigits(oid) > 0:
		return holdsInteger(oid, f)
	case oid == f.Type || isText(oid) && isText(f.Type):
		return lengthens(oid, modifier, f.Modifier)
	}
	return oid == pgtype.Float4OID && f.Type == pgtype.Float8OID || oid == pgtype.DateOID && f.Type == pgtype.TimestampOID
}

func lengthens(oid uint32, modifier, to int32) bool {
	padded := slices.Contains([]uint32{pgtype.BPCharOID, pgtype.BitOID, pgtype.NumericArrayOID}, oid)
	return !padded && (to < 0 || modifier >= 0 && to >= modifier)
}

func holdsInteger(oid uint32, f *Column) bool {
	digits := integerDigits(oid)
	return integerDigits(f.Type) > digits || f.Type == pgtype.Float8OID && oid != pgtype.Int8OID ||
		isText(f.Type) && (f.Modifier < 0 || f.Modifier-4 > digits)
}

// widenedFill returns a column's former fill as text of its present type, or nil if the values may have changed.
func widenedFill(was, f *Column) *string {
	if was.Fill == nil || f.Dropped {
		return was.Fill
	}
	text := *was.Fill
	switch {
	case !widens(was.Type, was.Modifier, f) || f.lacksParts(was):
		return nil
	case was.Type == pgtype.DateOID && f.Type == pgtype.TimestampOID && len(text) == len(time.DateOnly):
		text += " 00:00:00"
	case was.Type == pgtype.Float4OID && f.Type == pgtype.Float8OID:
		n, _ := strconv.ParseFloat(text, 32) // the server wrote it
		text = strconv.FormatFloat(n, 'g', -1, 64)
	}
	return &text
}

func fitsNumeric(oid uint32, modifier, to int32) bool {
	whole, scale := integerDigits(oid), int32(0)
	if oid == pgtype.NumericOID && modifier >= 0 {
		whole, scale = numericDigits(modifier)
	} else if whole == 0 {
		return false
	}
	toWhole, toScale := numericDigits(to)
	return to < 0 || toWhole >= whole && toScale >= scale
}

// needsRewrite reports whether the server rewrites a table to widen a column.
func needsRewrite(was, f *Column) bool {
	if was.Type != pgtype.NumericOID || f.Type != pgtype.NumericOID {
		return was.Type != f.Type && (isNumber(was.Type) || was.Type == pgtype.DateOID)
	}
	_, from := numericDigits(was.Modifier)
	_, to := numericDigits(f.Modifier)
	return f.Modifier >= 0 && from != to
}
