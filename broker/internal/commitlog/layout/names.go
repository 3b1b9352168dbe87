// Package layout defines the file names in a log directory and the formats of its small files: checkpoints, leader epochs,
// IDs, the transaction index and the clean shutdown marker. All files except .weir_* follow Kafka. The package does no I/O.
package layout

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Reasons why a directory cannot be used.
var (
	// ErrCorrupt reports a file that cannot be parsed.
	ErrCorrupt = errors.New("log directory is corrupt")
	// ErrLocked reports a directory that another process uses.
	ErrLocked = errors.New("log directory is in use")
	// ErrForeign reports a directory of another cluster or node, or files that another topic owns.
	ErrForeign = errors.New("log directory belongs to another cluster, node or topic")
)

// FileError reports a file or directory that stops the broker, and how to fix it. Its message is one line, for operators.
type FileError struct {
	Path   string
	Reason string
	Fix    string // what the operator can do
	Err    error  // one of the above
}

// Error returns the path, the reason and the fix.
func (e *FileError) Error() string { return fmt.Sprintf("%s: %s; %s", e.Path, e.Reason, e.Fix) }

// Unwrap returns the sentinel.
func (e *FileError) Unwrap() error { return e.Err }

// Names of files in a log directory, and in the directories of its partitions.
const (
	LockFile       = ".lock"
	MetaFile       = "meta.properties"
	CleanFile      = ".kafka_cleanshutdown"
	FailedSyncFile = ".weir_failedsync"
	ReserveFile    = ".weir_reserve"
	RecoveryFile   = "recovery-point-offset-checkpoint"
	WatermarkFile  = "replication-offset-checkpoint"
	StartFile      = "log-start-offset-checkpoint"
	CleanerFile    = "cleaner-offset-checkpoint"
	EpochFile      = "leader-epoch-checkpoint"
	TopicFile      = "partition.metadata"
	// DivergedFile marks a log that may differ from its leader's anywhere, although their leader epochs agree.
	DivergedFile = ".weir_diverged"
)

// Suffixes of files and directories that are not yet, or no longer, part of a log.
const (
	CleanedSuffix = ".cleaned"
	SwapSuffix    = ".swap"
	DeleteSuffix  = "-delete"
	StraySuffix   = "-stray"
	TmpSuffix     = ".tmp"
)

// StraySuffixAt returns the suffix for a stray file. It includes the time in milliseconds, to avoid overwriting earlier ones.
func StraySuffixAt(now int64) string { return fmt.Sprintf(".%d%s", now, StraySuffix) }

// firstPrefix differs from segment names, so that a glob for segments does not match the marker.
const firstPrefix = ".weir_first_"

// FirstName returns the name of the empty marker file that records the base offset of a log's first segment.
func FirstName(base int64) string { return fmt.Sprintf("%s%020d", firstPrefix, base) }

// ParseFirst parses a name returned by FirstName.
func ParseFirst(name string) (base int64, ok bool) {
	digits, ok := strings.CutPrefix(name, firstPrefix)
	if !ok {
		return 0, false
	}
	base, err := strconv.ParseInt(digits, 10, 64)
	return base, err == nil && base >= 0 && FirstName(base) == name
}

// TopicPartition identifies a partition by topic name and index.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// String is the name of the partition's directory.
func (t TopicPartition) String() string { return t.Topic + "-" + strconv.Itoa(int(t.Partition)) }

// ParseTopicPartition parses the name of a partition's directory.
func ParseTopicPartition(name string) (TopicPartition, bool) {
	at := strings.LastIndexByte(name, '-')
	if at <= 0 || strings.HasSuffix(name, DeleteSuffix) {
		return TopicPartition{}, false
	}
	n, err := strconv.ParseInt(name[at+1:], 10, 32)
	if err != nil || n < 0 || strconv.FormatInt(n, 10) != name[at+1:] {
		return TopicPartition{}, false
	}
	return TopicPartition{Topic: name[:at], Partition: int32(n)}, true
}

// RetiredName returns the name for a deleted or quarantined partition directory. It is never a valid partition name, and it
// fits the file system's length limit.
func (t TopicPartition) RetiredName(unique [16]byte, suffix string) string {
	suffix = fmt.Sprintf("-%d.%s%s", t.Partition, hex.EncodeToString(unique[:]), suffix)
	return t.Topic[:min(len(t.Topic), 255-len(suffix))] + suffix
}

// UnfoundName is what the name of a directory of segments says whose uploads have not been found.
type UnfoundName struct {
	TopicPartition // a long topic name is cut short
	TopicID        [16]byte
	End            int64 // the store must have the records before it
}

// unfoundSuffix ends like a stray, because an earlier version deletes any other unknown file of a segment after a rollback.
const unfoundSuffix = "-unfound" + StraySuffix

// IsStray reports whether a file or directory is kept until an operator deletes it.
func IsStray(name string) bool {
	return strings.HasSuffix(name, StraySuffix) && !strings.HasSuffix(name, unfoundSuffix)
}

// UnfoundSuffix returns the suffix of such a directory's RetiredName, or of a single segment. With all facts in the name, one rename
// records them.
func UnfoundSuffix(topicID [16]byte, end int64) string {
	return fmt.Sprintf(".%s.%d%s", FormatID(topicID), end, unfoundSuffix)
}

// CutUnfound returns a name without its UnfoundSuffix, and reports whether it has one.
func CutUnfound(name string) (before string, topicID [16]byte, end int64, ok bool) {
	before, ok = strings.CutSuffix(name, unfoundSuffix)
	if !ok {
		return name, topicID, 0, false
	}
	fields := strings.Split(before, ".")
	if n := len(fields); n > 2 {
		topicID, idErr := ParseID(fields[n-2])
		if end, err := strconv.ParseInt(fields[n-1], 10, 64); err == nil && idErr == nil {
			return strings.Join(fields[:n-2], "."), topicID, end, true
		}
	}
	return name, topicID, 0, false
}

// ParseUnfound parses a RetiredName with an UnfoundSuffix.
func ParseUnfound(name string) (UnfoundName, bool) {
	name, id, end, unfound := CutUnfound(name)
	tp, ok := ParseTopicPartition(name[:max(strings.LastIndexByte(name, '.'), 0)])
	return UnfoundName{tp, id, end}, unfound && ok
}

// FormatID formats a 16-byte ID as Kafka does, in unpadded URL-safe base64.
func FormatID(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// ParseID parses the output of FormatID. Errors wrap ErrCorrupt.
func ParseID(text string) (id [16]byte, err error) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) != len(id) {
		return id, fmt.Errorf("%w: %q is not a valid ID", ErrCorrupt, text)
	}
	return [16]byte(b), nil
}
