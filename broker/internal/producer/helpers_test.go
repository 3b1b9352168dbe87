package producer_test

import (
	"encoding/binary"
	"hash/crc32"
	"reflect"
)

func exportAll(reflect.Type) bool { return true }

// sealed prepends version 1 and a valid CRC to a snapshot body.
func sealed(body []byte) []byte {
	out := binary.BigEndian.AppendUint32([]byte{0, 1}, crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
	return append(out, body...)
}
