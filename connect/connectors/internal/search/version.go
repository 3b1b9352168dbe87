package search

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/weirstream/weir/connect/internal/httpclient"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/connecttext"
)

// A version from an offset is NUMBER<<offsetBits | OFFSET, where NUMBER stands for one partition of one incarnation
// of a topic; see [numbering]. The invariant is that a record has the same version whenever it is delivered, and that
// a version tells which log it came from. So a rewind cannot lower a document, and a conflict proves a record obsolete
// exactly if both versions have the same number.
//
// For example, a key was written at offset 900, and after the topic is re-created it arrives at offset 3. The new log
// has a higher number, so the record wins. If instead the key moves to a partition with a lower number, the offsets say
// nothing about the order, and the timestamps of the two records decide; see moves.go.
//
// The rejected alternative is bare offsets, which drop both of these records as duplicates.
const (
	offsetBits = 40
	minNumber  = 1 << 20
	maxNumber  = 1<<22 - 1
	// timestampBase puts versions from timestamps above all others, so that a connector can switch to them in place.
	timestampBase = (maxNumber + 1) << offsetBits
	noVersion     = -1
)

var (
	errUnordered = errors.New("the document was written from another topic, or with another kind of version, so the " +
		"versions cannot tell which record is newer; set external.version.source=timestamp (without external.version.header) " +
		"and reset the connector's offsets, or write to a new index")
	errReplayOfUnknownLog = errors.New("by its timestamp, this dead letter may be from an earlier topic of this name, so its offset is not a " +
		"valid version; if it is still the latest record of its key, replay it with --to-origin")
)

// ownVersion returns the part of a version that the record itself provides.
func (s *settings) ownVersion(r *plugin.Record) (int64, error) {
	switch s.versions {
	case fromHeader:
		return headerVersion(r, s.versionHeader)
	case fromTimestamp:
		if ms := r.Time.UnixMilli(); ms >= 0 && ms < timestampBase {
			return timestampBase + ms, nil
		}
		return 0, errors.New("external.version.source=timestamp needs a record with a valid timestamp")
	default:
		if r.Offset >= 1<<offsetBits {
			return 0, errors.New("the offset is too large for a version; set external.version.source=timestamp")
		}
		return r.Offset, nil
	}
}

func headerVersion(r *plugin.Record, name string) (int64, error) {
	for _, h := range slices.Backward(r.Headers) {
		if h.Name != name {
			continue
		}
		text := connecttext.Print(h.Value)
		if raw, ok := h.Value.Data.([]byte); ok {
			text = string(raw)
		}
		if version, err := strconv.ParseInt(text, 10, 64); err == nil && version >= 0 {
			return version, nil
		}
		break
	}
	return 0, fmt.Errorf("external.version.header: want a header %s with an integer that is not negative", name)
}

// addNumber completes a version from an offset. A replayed dead letter gets the version of its original.
func (s *sink) addNumber(ctx context.Context, a *action) (err error) {
	if a.version == noVersion || s.versions != fromOffset {
		return nil
	}
	var number int64
	if r := a.record; r.Origin.Replay {
		number, err = s.numbers.ofReplay(ctx, r)
	} else {
		number, err = s.numbers.of(ctx, r)
	}
	a.version |= number << offsetBits
	return err
}

// currentVersion finds the last match, because the reason begins with the document id. Reading the document instead
// would not work for a deleted one.
var currentVersion = regexp.MustCompile(`(?s).*current version \[(\d+)\]`)

// resolveConflict skips a record that is older than its document, and fails one whose age cannot be compared. It reports whether the
// action must be sent again, with the version that it has given it.
func (s *sink) resolveConflict(ctx context.Context, a *action, conflict *httpclient.CauseError) (again bool, _ error) {
	match := currentVersion.FindStringSubmatch(conflict.Reason)
	if match == nil {
		return false, fmt.Errorf("the server reports a conflict without the current version: %w; set write.method=upsert for this server", conflict)
	}
	current, _ := strconv.ParseInt(match[1], 10, 64)
	ours, theirs := a.version>>offsetBits, current>>offsetBits
	known, newer, err := s.compareAcross(ctx, a, current)
	switch {
	case err != nil:
		return false, err
	case newer:
		a.version = current
	case s.versions == fromOffset && ours != theirs && !known, ours < minNumber && theirs >= minNumber:
		s.reject(a, errUnordered, false)
	case a.record.Origin.Replay:
		s.log.Warn("skipped a replayed dead letter because its document has a later version", a.attr())
	default:
		s.obsolete.add(a)
	}
	return newer, nil
}

func (s *sink) logSuperseded() {
	if s.obsolete.count > 0 {
		s.log.Warn("skipped records because their documents have later versions; unless they were redelivered, check whether "+
			"Kafka was restored or another client writes to the index", s.obsolete.attr())
	}
}
