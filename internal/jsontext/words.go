package jsontext

import "math/bits"

// These functions look at eight bytes at once, as a little-endian word. Those that search set the high bit of the first byte that matches,
// and of none before it. They may set those of later bytes that do not match.
const (
	wordSize = 8
	lowBits  = 0x0101010101010101
	highBits = 0x8080808080808080
)

// bytesBelow searches for ASCII characters below c.
func bytesBelow(word uint64, c byte) uint64 { return (word - lowBits*uint64(c)) &^ word & highBits }

func equalBytes(word uint64, c byte) uint64 { return bytesBelow(word^lowBits*uint64(c), 1) }

// leadingDigits returns the number that a word starts with, and its length.
func leadingDigits(word uint64) (n uint64, length int) {
	word ^= lowBits * '0'
	length = bits.TrailingZeros64((word+lowBits*(0x80-10)|word)&highBits) / wordSize
	word <<= uint(wordSize * (wordSize - length)) // as if it had leading zeros
	word = (word*10 + word>>8) & 0x00ff00ff00ff00ff
	word = (word*100 + word>>16) & 0x0000ffff0000ffff
	return (word*10000 + word>>32) & 0xffffffff, length
}

// PlainPrefix returns a length up to which s has only ASCII characters that encoding/json writes as they are. If s has eight or more bytes,
// and all are such characters, it is the length of s.
func PlainPrefix(s string) int {
	if len(s) < wordSize {
		return 0
	}
	for i := 0; ; i += wordSize {
		i = min(i, len(s)-wordSize) // the last word may overlap the one before it
		b := s[i : i+wordSize]
		word := uint64(b[0]) | uint64(b[1])<<8 | uint64(b[2])<<16 | uint64(b[3])<<24 |
			uint64(b[4])<<32 | uint64(b[5])<<40 | uint64(b[6])<<48 | uint64(b[7])<<56
		// The characters of each pair differ in one bit: '"' and '&', and '<' and '>'.
		stops := word&highBits | bytesBelow(word, ' ') | equalBytes(word, '\\') |
			equalBytes(word|lowBits*4, '&') | equalBytes(word|lowBits*2, '>')
		if stops != 0 {
			return i + bits.TrailingZeros64(stops)/wordSize
		}
		if i+wordSize == len(s) {
			return len(s)
		}
	}
}
