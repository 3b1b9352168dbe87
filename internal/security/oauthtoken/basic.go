package oauthtoken

import (
	"encoding/base64"
	"net/http"
	"net/url"
)

// Basic puts a client's id and secret into the Authorization header. RFC 6749, 2.3.1 asks to form-encode them first, but
// many endpoints do not decode them. The zero value starts without the encoding.
type Basic struct {
	Encoded bool // the form to try first
	Fixed   bool // a key chooses the form, so the other is not tried
}

// Send calls send, which returns the status of the response, or 0 if there is none. After a refusal it calls send with the
// other form, if that differs, and keeps that form if it is accepted.
func (b *Basic) Send(id, secret string, send func(authorization string) (status int)) {
	first, other := basic(id, secret, b.Encoded), basic(id, secret, !b.Encoded)
	status := send(first)
	refused := status == http.StatusBadRequest || status == http.StatusUnauthorized || status == http.StatusForbidden
	if refused && !b.Fixed && other != first && send(other) == http.StatusOK {
		b.Encoded = !b.Encoded
	}
}

func basic(id, secret string, encoded bool) string {
	if encoded {
		id, secret = url.QueryEscape(id), url.QueryEscape(secret)
	}
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(id+":"+secret))
}
