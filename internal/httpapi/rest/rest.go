// Package rest holds the code shared by Weir's JSON APIs: routes, errors with a status, body encoding, and a client.
// Package ops serves and guards them.
package rest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"time"

	"github.com/weirstream/weir/internal/config/textfile"
)

// WriteTimeout is how long a client may take to read a response.
const WriteTimeout = 30 * time.Second

// Error is a failed request with its HTTP status. Handlers return it, and so does a [Client].
type Error struct {
	Status int
	Text   string
	Header http.Header // added to the response
	Body   []byte      // the response as a Client received it
}

// Error returns the text without the status.
func (e *Error) Error() string { return e.Text }

// Errorf returns an [Error].
func Errorf(status int, format string, args ...any) error {
	return &Error{Status: status, Text: fmt.Sprintf(format, args...)}
}

// Route is one method of a path.
type Route struct {
	Pattern    string     // as for http.ServeMux
	Permission Permission // required
	// Handle returns a [Response], or the body of a response with status 200. An error takes precedence over both.
	Handle func(*http.Request) (any, error)
	// Serve replaces Handle for a response that is not one JSON value.
	Serve http.Handler
}

// Permission returns an error unless the caller of a request may use a route. Package login has the permissions.
type Permission func(*http.Request) error

// Response is a result with a status other than 200, or with headers.
type Response struct {
	Status int
	Header http.Header
	Body   any // nil for none
}

// Style holds the differences between the released APIs.
type Style struct {
	// Fallback is the status of errors that are not an [Error]. The default is 500.
	Fallback int
	// MessageOnly omits error_code from error bodies.
	MessageOnly bool
	// Slow exempts handlers from the server's write timeout, which then starts when the response does.
	Slow bool
}

// Mount adds routes to a mux. Like the mux with a malformed pattern, it panics if a route declares no permission.
func (s Style) Mount(mux *http.ServeMux, routes ...Route) {
	for _, route := range routes {
		if route.Permission == nil {
			panic("route " + route.Pattern + " declares no permission")
		}
		mux.HandleFunc(route.Pattern, func(w http.ResponseWriter, r *http.Request) {
			if err := route.Permission(r); err != nil {
				s.Fail(w, err)
				return
			}
			if route.Serve != nil {
				route.Serve.ServeHTTP(w, r)
				return
			}
			if s.Slow {
				LiftTimeout(w)
			}
			result, err := route.Handle(r)
			if s.Slow {
				_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(WriteTimeout)) // see LiftTimeout
			}
			if err != nil {
				s.Fail(w, err)
				return
			}
			response, ok := result.(Response)
			if !ok {
				response = Response{Status: http.StatusOK, Body: result}
			}
			maps.Copy(w.Header(), response.Header)
			Write(w, response.Status, response.Body)
		})
	}
}

// LiftTimeout exempts a response from the server's write timeout, as a stream needs. The read timeout stays: it covers only
// the request.
func LiftTimeout(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // a writer without deadlines has none to lift
}

// Fail writes the response for an error.
func (s Style) Fail(w http.ResponseWriter, err error) {
	status := cmp.Or(s.Fallback, http.StatusInternalServerError)
	if known, ok := errors.AsType[*Error](err); ok {
		status = known.Status
		maps.Copy(w.Header(), known.Header)
	}
	body := map[string]any{"message": err.Error()}
	if !s.MessageOnly {
		body["error_code"] = status
	}
	Write(w, status, body)
}

// Write writes a response with a JSON body, or with none if body is nil. Bodies hold configurations and records, so a browser
// must neither store them nor run them as a script.
func Write(w http.ResponseWriter, status int, body any) {
	if body == nil {
		w.WriteHeader(status)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	_ = e.Encode(body) // fails only if the client has disconnected
}

// Buffer reads a body of at most limit bytes into memory, where [Read] finds it later. A handler that waits before it reads
// calls Buffer first, because the server's read timeout runs meanwhile.
func Buffer(r *http.Request, limit int64) error {
	text, err := readBody(r, limit)
	if err != nil {
		return err
	}
	r.Body = bufferedBody{bytes.NewReader(text), text}
	return nil
}

// bufferedBody is a request body that [Buffer] has read into memory.
type bufferedBody struct {
	*bytes.Reader
	text []byte
}

// Close implements io.Closer.
func (bufferedBody) Close() error { return nil }

// readBody consumes a body of at most limit bytes. It does not copy a body that is already buffered.
func readBody(r *http.Request, limit int64) (text []byte, err error) {
	if body, ok := r.Body.(bufferedBody); ok {
		text, r.Body = body.text[len(body.text)-body.Len():], http.NoBody
	} else if text, err = io.ReadAll(io.LimitReader(cmp.Or(r.Body, io.ReadCloser(http.NoBody)), limit+1)); err != nil {
		return nil, Errorf(http.StatusBadRequest, "read the request body: %v", err)
	}
	if int64(len(text)) > limit {
		return nil, Errorf(http.StatusRequestEntityTooLarge, "the request body is larger than %d bytes", limit)
	}
	return text, nil
}

// Read decodes a JSON body of at most limit bytes, whatever its content type. Numbers keep all their digits. An unknown field
// is an error, since it is usually a misspelled one.
func Read(r *http.Request, limit int64, into any) error {
	text, err := readBody(r, limit)
	if err != nil {
		return err
	}
	text, err = textfile.UTF8(text) // curl sends a file as the editor saved it
	if err != nil {
		return Errorf(http.StatusBadRequest, "the body cannot be read: %v", err)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	d.DisallowUnknownFields()
	err = d.Decode(into)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok && bytes.ContainsAny(text[max(0, syntax.Offset-1):syntax.Offset], "/#`") {
		return Errorf(http.StatusBadRequest, "the body has a comment at byte %d, which JSON does not allow; remove it", syntax.Offset)
	}
	if err != nil {
		return Errorf(http.StatusBadRequest, "invalid request body: %v", err)
	}
	return nil
}
