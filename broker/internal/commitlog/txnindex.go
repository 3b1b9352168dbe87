package commitlog

import "math"

// AbortedIn returns the aborted transactions that have batches in [from, to), by the offset of
// their markers.
func (l *Log) AbortedIn(from, to int64) []AbortedTxn { return l.txns.In(from, to) }

// AppendAborted records aborted transactions, in marker order, after their markers were appended. It must be called after
// every marker, even with no arguments. Known transactions are skipped. Readers see the new ones immediately. A file that
// cannot be written now is written before anything relies on it. After a log is opened with a replayer, the first call must
// pass the transactions that the replay found, which repairs stale index files.
func (l *Log) AppendAborted(txns ...AbortedTxn) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	l.markerPending = false
	if len(txns) == 0 && l.txns.StaleFrom() == math.MaxInt64 {
		return nil
	}
	files, err := l.txns.Append(*l.segs.Load(), txns...)
	if len(files) > 0 {
		l.unsynced = append(l.unsynced, files...)
		l.newFiles = true
	}
	return l.dir.failUnlessTransient("write transaction index", err)
}

// flushAborted writes the transaction index and reports whether its files now hold all aborted transactions.
func (l *Log) flushAborted() (bool, error) {
	if l.markerPending {
		return false, nil
	}
	err := l.txns.Flush(*l.segs.Load())
	return err == nil, l.dir.failUnlessTransient("write transaction index", err)
}
