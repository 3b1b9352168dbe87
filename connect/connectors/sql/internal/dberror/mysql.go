package dberror

import (
	"errors"
	"slices"

	"github.com/go-sql-driver/mysql"
)

func isRecordInMySQL(err error) bool {
	e := (*mysql.MySQLError)(nil)
	if !errors.As(err, &e) {
		return errors.Is(err, mysql.ErrPktTooLarge)
	}
	switch e.Number {
	case 167: // an AUTO_INCREMENT column is exhausted
		return false
	case 1265, 1267, 1300, 1364, 1366, 1411, 1525, 3854, 3988, 4078, // bad or missing values, character sets
		1369, 3819, // check options and constraints
		1643, 1644, // SIGNAL
		1526, 1591, 1748, // no partition
		1118, 1153, 1301, // too large a row, packet or result
		3037, 3157, 3643, 4079: // geometries and JSON
		return true
	}
	return slices.Contains([]string{"21", "22", "23", "44", "45"}, string(e.SQLState[:2])) && e.Number != 1136 // a trigger is broken
}

func isFieldInMySQL(err error) bool {
	e := (*mysql.MySQLError)(nil)
	// The name is taken or not valid, there are too many columns, or a key is an object.
	return errors.As(err, &e) && slices.Contains([]uint16{1060, 1166, 1117, 1118, 1170, 3152}, e.Number)
}

func isDuplicateInMySQL(err error) bool {
	e := (*mysql.MySQLError)(nil)
	return errors.As(err, &e) && e.Number == 1062
}
