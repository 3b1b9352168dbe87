package dbtable

import (
	"bytes"
	"io"
	"sync"

	"github.com/weirstream/weir/connect/connectors/sql/internal/coerce"
)

// copyReader streams the rows of a batch in the text format of PostgreSQL's COPY.
type copyReader struct {
	mu      sync.Mutex
	params  []any // of the rows that are left, row after row
	columns int
	pending bytes.Buffer
	ended   bool
}

// newCopyReader returns a reader of rows with this many columns each.
func newCopyReader(params []any, columns int) *copyReader {
	return &copyReader{params: params, columns: columns}
}

// Read implements io.Reader.
func (r *copyReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended {
		return 0, io.ErrClosedPipe // the end of the data would complete the COPY
	}
	for ; len(r.params) > 0 && r.pending.Len() < len(p); r.params = r.params[r.columns:] {
		r.pending.Write(coerce.AppendCopyRow(r.pending.AvailableBuffer(), r.params[:r.columns]))
	}
	return r.pending.Read(p)
}

// End gives the parameters back to the caller. After an error, pgx may still be reading on a goroutine of its own.
func (r *copyReader) End() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
}
