// Package accesslog parses the access logs of web servers for package logfile. It detects the format of each line:
//
//   - Apache and nginx: common and combined, optionally with a leading virtual host, or with X-Forwarded-For as the address.
//   - Caddy and Traefik: their JSON.
//   - nginx as JSON: a log_format that uses nginx's variable names. It needs time_iso8601, time_local or msec; remote_addr; and
//     request or request_uri.
//   - CloudFront and IIS: the W3C format with its #Fields line.
//   - AWS: the logs of Classic and Application Load Balancers.
//   - Any of these after a syslog prefix (RFC 3164 or RFC 5424).
package accesslog

import (
	"errors"

	"github.com/weirstream/weir/logfile"
	"github.com/weirstream/weir/logfile/internal/formats"
)

// Formats lists the supported formats, for error messages.
const Formats = "the common or combined format, with or without a virtual host or syslog prefix; JSON of Caddy, nginx or Traefik; " +
	"W3C logs of CloudFront or IIS; logs of AWS load balancers"

// Parse is a [logfile.Config.Parse]. The record has the page as key, the client's address as value, and the time of the request.
//
// A page is the request target up to "?". That of "OPTIONS *" is "/*", so no page is "*". Every request is a record, whatever its status
// code, unless its page and address have more than 128 KiB.
func Parse(l *logfile.Line) (logfile.Record, error) {
	r, err := formats.Parse(l.Text, &l.Columns)
	switch {
	case errors.Is(err, formats.ErrDirective):
		return logfile.Record{}, logfile.ErrSkip
	case err != nil:
		return logfile.Record{}, err
	case r.Time.IsZero(): // the record would get the present time
		return logfile.Record{}, errors.New("its time is before 1970")
	}
	return logfile.Record{Key: []byte(r.Page), Value: []byte(r.Visitor), Time: r.Time, Complete: !r.MayGoOn}, nil
}
