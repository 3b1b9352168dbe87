package httpsource

import (
	"bytes"
	"cmp"
	"errors"
	"hash/crc32"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

// logInterval is the time between two log lines about failed requests, which anyone can send.
const logInterval = 10 * time.Second

// handler turns HTTP requests into queued ones, and responds with their outcomes.
type handler struct {
	*settings

	queue    *queue
	budget   budget
	log      *slog.Logger
	loggedAt atomic.Int64 // in Unix nanoseconds
}

// receipt is the response to a request whose events are committed.
type receipt struct {
	Events    int  `json:"events"`
	Duplicate bool `json:"duplicate,omitzero"` // an earlier request with the same key has stored them
}

// ServeHTTP implements http.Handler.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	memory := share{budget: &h.budget}
	defer memory.release()
	err := h.checkRoute(r, w.Header())
	if err == nil && r.Method == http.MethodOptions {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	var body []byte
	var c claim
	if err == nil {
		body, c, err = h.receive(r, &memory)
	}
	if err != nil {
		w.Header().Set("Connection", "close") // or the server would wait for the rest of the body before it responds
		h.fail(w, r, err)
		return
	}
	stored, err := h.store(r, body, c, &memory)
	if err != nil {
		h.fail(w, r, err)
		return
	}
	rest.Write(w, http.StatusOK, stored)
}

func (h *handler) checkRoute(r *http.Request, response http.Header) error {
	switch err := h.origins.allow(r, response); {
	case err != nil:
		return err
	case r.URL.Path != h.path:
		return rest.Errorf(http.StatusNotFound, "no events are taken at %.100q; see the connector's http.path", r.URL.Path)
	case r.Method != http.MethodPost && r.Method != http.MethodOptions:
		return &rest.Error{Status: http.StatusMethodNotAllowed, Text: "send events with POST", Header: http.Header{"Allow": {"POST, OPTIONS"}}}
	}
	return nil
}

// receive returns the body of a sender that has logged in.
func (h *handler) receive(r *http.Request, memory *share) (body []byte, c claim, err error) {
	if c, err = h.login.checkHeaders(r.Header, time.Now()); err != nil {
		return nil, c, err
	}
	if err := memory.grow(requestOverhead); err != nil {
		return nil, c, err
	}
	if body, err = memory.readBody(r, h.maxBody); err != nil {
		return nil, c, err
	}
	return body, c, h.login.checkBody(c, body)
}

// store queues the events of a body, and waits for their commit. It goes on if the sender hangs up, as a closing page may.
func (h *handler) store(r *http.Request, body []byte, c claim, memory *share) (receipt, error) {
	own, err := h.newRequest(r, body, c)
	if err != nil || len(own.events) == 0 {
		return receipt{}, err
	}
	if err := memory.grow(own.weight - int64(len(body))); err != nil {
		return receipt{}, err
	}
	first, err := h.queue.add(own)
	stored := receipt{Events: len(own.events), Duplicate: first != own}
	if first == nil {
		return stored, err
	}
	timeout := time.NewTimer(commitTimeout)
	defer timeout.Stop()
	select {
	case <-first.done:
		return stored, first.err
	case <-timeout.C:
		err := unconfirmed("Kafka has not confirmed the commit in time")
		h.queue.abandon(own, err)
		return stored, err
	}
}

func (h *handler) newRequest(r *http.Request, body []byte, c claim) (*request, error) {
	text, size := body, len(body)
	if encoded, isForm := bytes.CutPrefix(body, []byte("payload=")); isForm && h.login.scheme == github { // its default content type
		payload, err := url.QueryUnescape(string(encoded))
		if err != nil {
			return nil, rest.Errorf(http.StatusBadRequest, "the form is malformed: %v", err)
		}
		text, size = []byte(payload), size+len(payload)
	}
	events, err := splitEvents(text)
	if err != nil {
		return nil, err
	}
	if isCloudEvent(r.Header) && (len(events) != 1 || !bytes.HasSuffix(bytes.TrimSpace(text), []byte("}"))) {
		return nil, rest.Errorf(http.StatusBadRequest, "the data of this CloudEvent is not one JSON object; send it in structured mode")
	}
	headers, headerBytes := h.headersOf(r)
	return &request{
		events: events, headers: headers, key: h.keyOf(r, body, c), weight: int64(size + len(events)*(eventOverhead+headerBytes)),
	}, h.fields.fill(events)
}

// headersOf returns the record headers for a request, and their size. Their prefix keeps a sender from forging Weir's own.
func (h *handler) headersOf(r *http.Request) (headers []plugin.Header, size int) {
	add := func(name, value string) {
		headers, size = append(headers, plugin.Header{Name: name, Value: textValue(value)}), size+len(name)+len(value)
	}
	if client := h.proxies.client(r); client.IsValid() {
		add("http.client", client.String())
	}
	for _, name := range withAttributes(h.headers, r.Header) {
		values := r.Header.Values(name)
		if strings.EqualFold(name, "Host") { // net/http moves it out of the headers
			values = []string{r.Host}
		}
		if len(values) > 0 {
			add("http.header."+strings.ToLower(name), strings.Join(values, ", "))
		}
	}
	return headers, size
}

// keyOf returns the idempotency key of a request, or nil.
func (h *handler) keyOf(r *http.Request, body []byte, c claim) *entry {
	key := c.deliveryID
	switch {
	case h.login.scheme == stripe:
		key, _ = findField(body, "id")
	case !h.login.isSigned():
		key = strings.Trim(r.Header.Get(h.keyHeader), `"`) // the draft has quotes, and most senders have none
		key = cmp.Or(key, cloudEventID(r.Header))
	}
	if key == "" || h.window == 0 {
		return nil
	}
	e := &entry{key: digestOf([]byte(key))}
	if !h.login.isSigned() {
		e.body = crc32.ChecksumIEEE(body)
	}
	return e
}

// fail responds with an error. It also logs some, since nobody sees the response to a beacon.
func (h *handler) fail(w http.ResponseWriter, r *http.Request, err error) {
	now, last := time.Now().UnixNano(), h.loggedAt.Load()
	if known, ok := errors.AsType[*rest.Error](err); ok && r.Method != http.MethodGet && now-last >= int64(logInterval) && h.loggedAt.CompareAndSwap(last, now) {
		h.log.Warn("a request has failed; further ones are not logged for ten seconds",
			slog.Int("status", known.Status), slog.String("client", h.proxies.client(r).String()), slog.Any("error", err))
	}
	rest.Style{}.Fail(w, err)
}
