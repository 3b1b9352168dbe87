// Package format defines the objects of tiered storage and their names. docs/internals/file-formats.md describes them, and users'
// buckets have them, so a change needs a new version. The package does no I/O.
package format

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"strconv"
	"strings"

	"github.com/weirstream/weir/broker/internal/metadata"
)

// Version is the newest version of the format.
const Version = 1

// ErrDamaged reports an object whose contents are not what was written.
var ErrDamaged = errors.New("it is damaged")

// Entry refers to a segment, or to a page of them.
type Entry struct {
	metadata.Span
	ID    string `json:"id"`
	Parts int    `json:"parts,omitempty"` // of a segment
	// Expired is when retention expired a segment that is kept, in Unix milliseconds.
	Expired int64 `json:"expired,omitempty"`
}

// Manifest lists the segments of a remote log: those of its pages, and then its own. The pages keep its size, and with it the cost
// of an upload, from growing with the log.
type Manifest struct {
	Topic    string             `json:"topic"` // for people; the directory has the topic's ID
	Head     metadata.RemoteLog `json:"head"`
	Stamp    metadata.Stamp     `json:"stamp,omitzero"` // of the writer's metadata
	Pages    []Entry            `json:"pages,omitempty"`
	Segments []Entry            `json:"segments,omitempty"`
	// Adopted marks the stray of a list of expired segments that the log has taken over. It has no records that the log lacks, and
	// exists because the earlier owner finds those segments only by the name of their list.
	Adopted bool `json:"adopted,omitempty"`
}

// Page lists older segments.
type Page struct {
	Segments []Entry `json:"segments"`
}

// Index describes one segment.
type Index struct {
	Blocks []Block `json:"blocks"`
	// Aborted has every aborted transaction with a batch or a marker in the segment, in the order of the markers.
	Aborted []Aborted `json:"aborted,omitempty"`
}

// BlockBytes is the most that a block has, unless it is one batch. It is the default of max.partition.fetch.bytes.
const BlockBytes = 1 << 20

// Block is a run of whole batches in one part of a segment. It is the unit of checksums and of the cache.
type Block struct {
	End      int64  `json:"end"` // the offset after its last batch
	MaxTime  int64  `json:"max_time"`
	Part     int    `json:"part"`
	Position int64  `json:"position"`
	Bytes    int    `json:"bytes"`
	Checksum uint32 `json:"crc32c"`
}

// Aborted is an aborted transaction, with the fields of Kafka's transaction index.
type Aborted struct {
	ProducerID int64 `json:"producer_id"`
	First      int64 `json:"first"`
	Last       int64 `json:"last"`
	LastStable int64 `json:"last_stable"`
}

// Checksum returns the CRC32C of data.
func Checksum(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }

const magic = "weir-tiered"

// Encode returns a manifest, a page or an index as the object with the given name.
func Encode(name string, value any) ([]byte, error) {
	body, err := json.Marshal(value)
	return append(fmt.Appendf(nil, "%s %d %08x\n", magic, Version, checksumOf(name, body)), body...), err
}

// checksumOf covers the name too, which detects an object that was copied over another.
func checksumOf(name string, body []byte) uint32 {
	return crc32.Update(Checksum([]byte(path.Base(name))), crc32.MakeTable(crc32.Castagnoli), body)
}

// Decode parses the result of Encode. Its errors wrap ErrDamaged.
func Decode(name string, data []byte, value any) error {
	header, body, _ := bytes.Cut(data, []byte("\n"))
	var version int
	var sum uint32
	_, err := fmt.Sscanf(string(header[:min(len(header), 64)]), magic+" %d %x", &version, &sum)
	switch {
	case err != nil:
		return fmt.Errorf("%w: it has no header", ErrDamaged)
	case version != Version:
		return fmt.Errorf("%w, or was written by a later version of Weir: its format version is %d", ErrDamaged, version)
	case sum != checksumOf(name, body):
		return fmt.Errorf("%w: the checksum does not match", ErrDamaged)
	}
	if err := json.Unmarshal(body, value); err != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return nil
}

// TopicDir returns the directory of a topic. The ID is in hexadecimal, because a file system may ignore case.
func TopicDir(cluster string, topic [16]byte) string {
	return path.Join(cluster, hex.EncodeToString(topic[:]))
}

// ParseTopicDir returns the ID in the base name of a topic's directory.
func ParseTopicDir(name string) (topic [16]byte, ok bool) {
	raw, err := hex.DecodeString(name)
	return topic, copy(topic[:], raw) == len(topic) && len(raw) == len(topic) && err == nil
}

// PartitionDir returns the directory of a partition's objects. The names below are relative to it.
func PartitionDir(cluster string, topic [16]byte, index int32) string {
	return path.Join(TopicDir(cluster, topic), strconv.Itoa(int(index)))
}

// The kinds of objects that list a whole log.
const (
	ManifestKind = "manifest"
	StrayKind    = "stray"
	ExpiredKind  = "expired"
)

// PageKind is the kind of a page.
const PageKind = "page"

// StrayName returns the name of the stray for a manifest. Its ID differs, but follows from the manifest's, so there is only one.
func StrayName(manifest string) string {
	n, _ := ParseName(manifest)
	sum := sha256.Sum256([]byte(manifest))
	return fmt.Sprintf("%020d-%x.%s", n.Number, sum[:IDBytes], StrayKind)
}

// ManifestName returns the name of a manifest whose head has the given Seq.
func ManifestName(seq int64, id string) string {
	return fmt.Sprintf("%020d-%s.%s", seq, id, ManifestKind)
}

// PageName returns the name of a page.
func (e Entry) PageName() string { return fmt.Sprintf("%020d-%s.page", e.Base, e.ID) }

// IndexName returns the name of a segment's index.
func (e Entry) IndexName() string { return fmt.Sprintf("%020d-%s.index", e.Base, e.ID) }

// PartName returns the name of a part of a segment.
func (e Entry) PartName(part int) string { return fmt.Sprintf("%020d-%s.%d.log", e.Base, e.ID, part) }

// SegmentNames returns the names of all objects of a segment.
func (e Entry) SegmentNames() []string {
	names := []string{e.IndexName()}
	for part := range e.Parts {
		names = append(names, e.PartName(part))
	}
	return names
}

// IDBytes is the length of an ID before it is encoded in hexadecimal.
const IDBytes = 8

// Name is what the name of an object says.
type Name struct {
	Number int64 // the base offset, or the Seq of a manifest
	ID     string
	Kind   string // the rest of the name
}

// ParseName parses the base name of an object, or of a temporary file for one. It returns false for the objects of others.
func ParseName(name string) (Name, bool) {
	digits, rest, _ := strings.Cut(name, "-")
	id, suffix, found := strings.Cut(rest, ".")
	number, err := strconv.ParseInt(digits, 10, 64)
	return Name{number, id, suffix}, err == nil && len(digits) == 20 && len(id) == 2*IDBytes && found
}
