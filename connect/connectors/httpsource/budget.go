package httpsource

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/internal/httpapi/rest"
)

// Estimates of memory.
const (
	requestOverhead = 32 << 10 // a goroutine, its buffers, the headers and firstBodyBytes
	gzipOverhead    = 48 << 10
	eventOverhead   = 256
	firstBodyBytes  = 4 << 10
)

// budget limits the memory of the requests in progress.
type budget struct {
	limit int64
	used  atomic.Int64
}

// share is the part of a budget that one request has taken.
type share struct {
	budget *budget
	bytes  int64
}

// grow takes more of the budget, or fails at once. A request that waited for memory would hold its own meanwhile.
func (s *share) grow(bytes int64) error {
	if s.bytes+bytes > s.budget.limit {
		return rest.Errorf(http.StatusRequestEntityTooLarge, "the request needs more memory than http.max.pending.bytes allows; send fewer events in each")
	}
	if s.budget.used.Add(bytes) > s.budget.limit {
		s.budget.used.Add(-bytes)
		return retryLater(http.StatusTooManyRequests, time.Second, "too many requests are in progress; retry later")
	}
	s.bytes += bytes
	return nil
}

func (s *share) release() { s.budget.used.Add(-s.bytes) }

// readBody reads a body of at most limit bytes, after inflating it if it is compressed.
func (s *share) readBody(r *http.Request, limit int64) ([]byte, error) {
	encoding := strings.Join(r.Header.Values("Content-Encoding"), ",")
	switch strings.ToLower(encoding) {
	case "", "identity":
		return s.read(r.Body, r.ContentLength, limit)
	case "gzip", "x-gzip":
		if err := s.grow(gzipOverhead); err != nil {
			return nil, err
		}
		// Empty blocks could go on without end. The limit must be an error: an EOF between two members would pass for the body's end.
		inflated, err := gzip.NewReader(http.MaxBytesReader(nil, r.Body, 2*limit+firstBodyBytes))
		if err != nil {
			return nil, readError(err)
		}
		return s.read(inflated, -1, limit)
	}
	return nil, &rest.Error{
		Status: http.StatusUnsupportedMediaType, Header: http.Header{"Accept-Encoding": {"gzip"}},
		Text: fmt.Sprintf("the Content-Encoding %.40q is not supported; send the body with gzip, or uncompressed", encoding),
	}
}

// read reads at most limit bytes. length is -1 if it is unknown. It takes memory as the bytes arrive, and not for the announced length,
// with which a few silent clients could use up the budget.
func (s *share) read(from io.Reader, length, limit int64) ([]byte, error) {
	room := limit + 1 // one more byte shows whether the body has ended
	if length >= 0 {
		room = min(room, length+1)
	}
	body := make([]byte, 0, min(room, firstBodyBytes))
	for length <= limit {
		n, err := from.Read(body[len(body):cap(body)])
		if body = body[:len(body)+n]; int64(len(body)) > limit {
			break
		}
		switch {
		case errors.Is(err, io.EOF):
			return body, nil
		case err != nil:
			return nil, readError(err)
		case len(body) == cap(body):
			size := min(2*int64(len(body)), room)
			if err := s.grow(size - int64(len(body))); err != nil {
				return nil, err
			}
			body = append(make([]byte, 0, size), body...)
		}
	}
	return nil, rest.Errorf(http.StatusRequestEntityTooLarge, "the body is larger than %d bytes (http.max.body.bytes); send fewer or smaller events", limit)
}

func readError(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return rest.Errorf(http.StatusRequestTimeout, "the request did not arrive within %s", readTimeout)
	}
	return rest.Errorf(http.StatusBadRequest, "the body is incomplete, or does not match its Content-Encoding: %v", err)
}
