package source

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/internal/schema/bsonjson"
)

// clusterTime is a time in the oplog: the seconds in the upper half, and a counter in the lower.
type clusterTime uint64

// latest is after all other times.
const latest = clusterTime(math.MaxUint64)

func timeOf(t bson.Timestamp) clusterTime { return clusterTime(t.T)<<32 | clusterTime(t.I) }

func (t clusterTime) timestamp() bson.Timestamp {
	return bson.Timestamp{T: uint32(t >> 32), I: uint32(t)}
}

// String implements fmt.Stringer.
func (t clusterTime) String() string { return time.Unix(int64(t>>32), 0).UTC().Format(time.RFC3339) }

// format returns a time as offsets have it.
func (t clusterTime) format() string { return fmt.Sprintf("%d:%d", t>>32, uint32(t)) }

// token is the _data of a resume token: hexadecimal digits that sort in the order of the events. They begin with the cluster time,
// the version of the format, and the token's type. A high-water mark is a token without an event, before the events of its time.
type token string

const (
	timeEnd    = len("82") + 16
	versionEnd = timeEnd + len("2B04")
	eventType  = "2C0100"
)

// markAt returns the high-water mark of a time.
func markAt(t clusterTime) token { return token(fmt.Sprintf("82%016X2B0429296E04", uint64(t))) }

var errToken = errors.New(`want a resume token of MongoDB 4.2 or later, such as {"_data": "82..."}`)

// tokenIn returns the token in a document such as an event's _id.
func tokenIn(document []byte) (token, error) {
	text := bsonjson.Text(bsonjson.Field(document, "_data"))
	if len(text) <= versionEnd || string(text[:2]) != "82" {
		return "", errToken
	}
	return token(text), nil
}

// parseToken reads a token as offsets have it.
func parseToken(json string) (token, error) {
	document, err := bsonjson.ParseString(nil, json)
	if err != nil {
		return "", errToken
	}
	t, err := tokenIn(document)
	if _, invalid := hex.DecodeString(string(t)); invalid != nil {
		return "", errToken
	}
	return token(strings.ToUpper(string(t))), err
}

func (t token) json() string { return `{"_data": "` + string(t) + `"}` }

func (t token) time() clusterTime {
	n, _ := strconv.ParseUint(string(t[2:timeEnd]), 16, 64) // tokens are checked when they are read
	return clusterTime(n)
}

func (t token) isEvent() bool { return strings.HasPrefix(string(t[versionEnd:]), eventType) }

// uuidType precedes the UUID of an event's collection.
const uuidType = "5A1004"

// collection returns the UUID of an event's collection, in hexadecimal digits, or "" if it has none.
func (t token) collection() string {
	const digits = 32
	if _, rest, _ := strings.Cut(string(t[versionEnd:]), uuidType); len(rest) >= digits {
		return rest[:digits]
	}
	return ""
}

// after reports whether t is later than o. An upgrade of the server may change the version, and with it the part after the
// collection's UUID.
func (t token) after(o token) bool {
	if t[:timeEnd] != o[:timeEnd] || t[:versionEnd] == o[:versionEnd] {
		return t > o
	}
	ours, _, _ := strings.Cut(string(t[versionEnd:]), uuidType)
	theirs, _, _ := strings.Cut(string(o[versionEnd:]), uuidType)
	return ours > theirs
}

// unsplit returns the token of an event, given that of its first fragment, which has a zero before the last byte.
func (t token) unsplit() token {
	if event, ok := strings.CutSuffix(string(t), "2904"); ok {
		return token(event + "04")
	}
	return t
}

func later(a, b token) token {
	if b.after(a) {
		return b
	}
	return a
}
