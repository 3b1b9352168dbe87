package testkit

import (
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/weirstream/weir/internal/env"
)

// LogBuffer is a log that a test can read while it is being written.
type LogBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (b *LogBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// String returns the log.
func (b *LogBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// Reset empties the log.
func (b *LogBuffer) Reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text.Reset()
}

// KeptLog returns a log that is written to a file of that name in a [Dir] if the test fails. Call it before starting the
// writer, so that the writer stops first.
func KeptLog(tb testing.TB, name string) *LogBuffer {
	tb.Helper()
	log := &LogBuffer{}
	tb.Cleanup(func() {
		if !shouldKeep(tb) {
			return
		}
		path := filepath.Join(Dir(tb), name)
		if err := env.WriteFile(env.RealFS(), path, []byte(log.String())); err != nil {
			tb.Errorf("keep the log: %v", err)
			return
		}
		tb.Logf("wrote %s", path)
	})
	return log
}
