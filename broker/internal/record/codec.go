package record

import "github.com/weirstream/weir/broker/internal/compress"

// Codec is a batch's compression codec, aliased so that callers need not import compress.
type Codec = compress.Codec

// Coders compresses and decompresses, aliased so that callers need not import compress.
type Coders = compress.Coders

// The codecs by their number in a batch's attributes.
const (
	None   = compress.None
	Gzip   = compress.Gzip
	Snappy = compress.Snappy
	LZ4    = compress.LZ4
	Zstd   = compress.Zstd
)

// expansion returns the maximum compression ratio of a codec.
func expansion(c Codec) int64 {
	switch c {
	case None:
	case Gzip:
		return 1032 // two bits repeat 258 bytes
	case Snappy:
		return 22 // three bytes repeat 64
	case LZ4:
		return 255 // each byte extends a match by 255
	case Zstd:
		return 32 << 10 // four bytes are a block of 128 KiB
	}
	return 1
}

// ParseCodec returns the codec for a compression.type value. It rejects "producer".
func ParseCodec(name string) (Codec, error) { return compress.Parse(name) }
