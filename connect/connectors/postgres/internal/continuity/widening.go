package continuity

import (
	"slices"

	"github.com/jackc/pgx/v5/pgtype"
)

// integerDigits returns the decimal digits of an integer type, or 0 for another type.
func integerDigits(oid uint32) int32 {
	return map[uint32]int32{pgtype.Int2OID: 5, pgtype.Int4OID: 10, pgtype.Int8OID: 19}[oid]
}

func isNumber(oid uint32) bool {
	return integerDigits(oid) > 0 || oid == pgtype.NumericOID || oid == pgtype.Float4OID || oid == pgtype.Float8OID
}

// numericDigits returns the digits of a numeric type before and after the point. The scale has 11 bits and a sign.
func numericDigits(modifier int32) (whole, scale int32) {
	scale = ((modifier-4)&0x7ff ^ 1024) - 1024
	return (modifier-4)>>16 - scale, scale
}

// widens reports whether a column's type holds every value of a former type unchanged.
func widens(oid uint32, modifier int32, f *Column) bool {
	isText := func(oid uint32) bool { return oid == pgtype.TextOID || oid == pgtype.VarcharOID }
	switch {
	case oid == f.Type && modifier == f.Modifier:
		return true
	case f.Type == pgtype.NumericOID:
		return fitsNumeric(oid, modifier, f.Modifier)
	case integerDigits(oid) > 0:
		return integerDigits(f.Type) > integerDigits(oid) || f.Type == pgtype.Float8OID && oid != pgtype.Int8OID
	case oid == f.Type || isText(oid) && isText(f.Type):
		padded := slices.Contains([]uint32{pgtype.BPCharOID, pgtype.BitOID, pgtype.NumericArrayOID}, oid)
		return !padded && (f.Modifier < 0 || modifier >= 0 && f.Modifier >= modifier)
	}
	return oid == pgtype.Float4OID && f.Type == pgtype.Float8OID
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
		return was.Type != f.Type && isNumber(f.Type)
	}
	_, from := numericDigits(was.Modifier)
	_, to := numericDigits(f.Modifier)
	return f.Modifier >= 0 && from != to
}
