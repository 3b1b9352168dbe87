package jsontext

import (
	"encoding/binary"
	"math/bits"
)

// These functions look at eight bytes at once, as a little-endian word. Those that search set the high bit of the first byte that matches,
// and of none before it. They may set those of later bytes that do not match.
const (
	wordSize = 8
	lowBits  = 0x0101010101010101
	highBits = 0x8080808080808080
)

// textStops searches for the bytes that end a run of ASCII in a string: a quote, a backslash, a control character, or part of a rune.
//
// Flipping bit 1 puts the quote right after the control characters, so one subtraction finds them all. A byte that has its high bit set
// keeps it in at least one of the two differences.
func textStops(word uint64) uint64 {
	return (((word ^ lowBits*2) - lowBits*0x21) | ((word ^ lowBits*'\\') - lowBits)) & highBits
}

// htmlStops searches ASCII for the other characters that encoding/json escapes. '<' and '>' differ only in bit 1.
func htmlStops(word uint64) uint64 {
	return (((word ^ lowBits*'&') - lowBits) | (((word | lowBits*2) ^ lowBits*'>') - lowBits)) & highBits
}

// asciiRun returns the index of the first byte from i on that [textStops] finds, or the length of in.
func asciiRun(in []byte, i int) int {
	for ; i+wordSize <= len(in); i += wordSize {
		if stops := textStops(binary.LittleEndian.Uint64(in[i : i+wordSize])); stops != 0 {
			return i + bits.TrailingZeros64(stops)/wordSize
		}
	}
	for i < len(in) && textStops(uint64(in[i]))&0x80 == 0 {
		i++
	}
	return i
}

// leadingDigits returns the number that a word starts with, and its length.
func leadingDigits(word uint64) (n uint64, length int) {
	word ^= lowBits * '0'
	length = bits.TrailingZeros64((word+lowBits*(0x80-10)|word)&highBits) / wordSize
	word <<= uint(wordSize * (wordSize - length)) // as if it had leading zeros
	word = (word*10 + word>>8) & 0x00ff00ff00ff00ff
	word = (word*100 + word>>16) & 0x0000ffff0000ffff
	return (word*10000 + word>>32) & 0xffffffff, length
}

// wordLimit is the first number that has more digits than a word has bytes.
const wordLimit = 100_000_000

// digitsOf is the inverse of leadingDigits for a number below wordLimit. It has leading zeros, and its digits are not yet characters.
func digitsOf(n uint64) uint64 {
	halves := n/10000 | n%10000<<32
	hundreds := halves * 10486 >> 20 & 0x0000007f0000007f
	pairs := (halves-100*hundreds)<<16 | hundreds
	tens := pairs * 103 >> 10 & 0x000f000f000f000f
	return (pairs-10*tens)<<8 | tens
}

// AppendUint is like strconv.AppendUint with base 10.
func AppendUint(dst []byte, n uint64) []byte {
	var text [3 * wordSize]byte
	start := 2 * wordSize
	for ; n >= wordLimit; n, start = n/wordLimit, start-wordSize {
		binary.LittleEndian.PutUint64(text[start:], digitsOf(n%wordLimit)|lowBits*'0')
	}
	first := digitsOf(n)
	binary.LittleEndian.PutUint64(text[start:], first|lowBits*'0')
	return append(dst, text[start+bits.TrailingZeros64(first|1<<56)/wordSize:]...)
}

// AppendInt is like strconv.AppendInt with base 10.
func AppendInt(dst []byte, n int64) []byte {
	if n < 0 {
		return AppendUint(append(dst, '-'), -uint64(n))
	}
	return AppendUint(dst, uint64(n))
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
		if stops := textStops(word) | htmlStops(word); stops != 0 {
			return i + bits.TrailingZeros64(stops)/wordSize
		}
		if i+wordSize == len(s) {
			return len(s)
		}
	}
}
