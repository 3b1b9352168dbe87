package route

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/commitlog"
)

// storageErrors maps every commitlog sentinel error to the code that makes the client react correctly: look for another
// leader if the log is closed, change the request if it is invalid, and otherwise report a storage error.
func storageErrors() []mapping {
	return []mapping{
		{commitlog.ErrOffsetOutOfRange, kerr.OffsetOutOfRange},
		{commitlog.ErrClosed, kerr.NotLeaderForPartition},
		{commitlog.ErrTooLarge, kerr.RecordListTooLarge},
		{commitlog.ErrOffline, kerr.KafkaStorageError},
		{commitlog.ErrNoSpace, kerr.KafkaStorageError},
		{commitlog.ErrLocked, kerr.KafkaStorageError},
		{commitlog.ErrForeign, kerr.KafkaStorageError},
		{commitlog.ErrCorrupt, kerr.KafkaStorageError},
	}
}
