package sqldb

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A parameter of a URL is obeyed, listed as harmless, or refused by name. The names are those of libpq, the clients of MySQL, and the
// drivers whose URLs hosting services hand out. They are compared in lower case, without hyphens and underscores.

// harmlessParameters concern a client's pool, its sockets, its name, or how it presents values. The sessions of a copy fix those themselves.
const harmlessParameters = `applicationname fallbackapplicationname programname connectionattributes
	keepalives keepalivesidle keepalivesinterval keepalivescount tcpkeepalive tcpusertimeout sockettimeout logintimeout readtimeout writetimeout timeout
	clientencoding charset characterencoding charactersetresults useunicode collation connectioncollation encoding
	parsetime loc timezone servertimezone connectiontimezone zerodatetimebehavior tinyint1isbit
	reconnect autoreconnect pool connectionlimit pooltimeout poolmaxconns poolminconns statementcachesize preparethreshold
	interpolateparams multistatements allowmultiqueries rewritebatchedstatements rewritebatchedinserts useserverprepstmts cacheprepstmts
	sslnegotiation uselibpqcompat supa`

// harmlessValues has the parameters that change nothing with certain values.
func harmlessValues() map[string][]string {
	return map[string][]string{
		"gssencmode": {"disable", "prefer"}, "targetsessionattrs": {"any", "read-write", "primary"}, "sslsni": {"1"}, "sslcompression": {"0"},
		"schema": {"public"}, "allowpublickeyretrieval": {"true"}, "pgbouncer": {"false"},
	}
}

func adviceOn(key string) string {
	switch key {
	case "pgbouncer":
		return "a copy needs sessions of its own, so use the direct address of the server"
	case "host", "hostaddr", "port", "dbname", "unixsocket", "socket", "cloudsqlinstance", "socketfactory":
		return "write the host, the port and the database before the question mark, and give a proxy a TCP port"
	case "schema", "currentschema", "searchpath":
		return "choose the schemas with --table and --target-name"
	}
	return "want sslmode, sslrootcert and connect_timeout, or for PostgreSQL sslcert, sslkey, channel_binding, require_auth and options"
}

// tlsModes are in the order of their strength.
func tlsModes() []string {
	return []string{"", "disable", "prefer", "require", "verify-ca", "verify-full"}
}

// tlsParameters has the parameters that ask for a mode of TLS, with the mode for each value.
func tlsParameters() map[string]map[string]string {
	return map[string]map[string]string{
		"sslmode": {
			"": "", "disable": "disable", "disabled": "disable", "allow": "prefer", "prefer": "prefer", "preferred": "prefer", "require": "require",
			"required": "require", "no-verify": "require", "verify-ca": "verify-ca", "verify-full": "verify-full", "verify-identity": "verify-full",
		},
		"ssl": {
			"false": "disable", "0": "disable", "require": "require", "true": "verify-full", "1": "verify-full",
			`{"rejectunauthorized":false}`: "require", `{"rejectunauthorized":true}`: "verify-full",
		},
		"tls":                     {"false": "disable", "preferred": "prefer", "skip-verify": "require", "true": "verify-full"},
		"sslaccept":               {"accept-invalid-certs": "require", "strict": "verify-full"},
		"usessl":                  {"false": "disable", "true": "require"},
		"requiressl":              {"false": "", "0": "", "true": "require", "1": "require"},
		"verifyservercertificate": {"false": "", "true": "verify-ca"},
	}
}

func withParameters(e Endpoint, parameters url.Values) (_ Endpoint, err error) {
	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		for _, value := range parameters[name] {
			if err := setParameter(&e, name, value); err != nil {
				return e, err
			}
		}
	}
	if !slices.Contains([]string{"", "disable", "prefer", "require"}, e.ChannelBinding) {
		return e, errors.New("channel_binding: want disable, prefer or require")
	}
	for _, file := range []*string{&e.TLS.RootCert, &e.TLS.Cert, &e.TLS.Key} {
		if *file != "" && *file != "system" && err == nil {
			*file, err = filepath.Abs(*file)
		}
	}
	return e, err
}

// setParameter applies a parameter. Of several modes of TLS, the strongest holds.
func setParameter(e *Endpoint, name, value string) error {
	key := strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(name))
	word := strings.NewReplacer("_", "-", " ", "").Replace(strings.ToLower(value))
	fields := map[string]*string{"user": &e.User, "password": &e.Password, "sslrootcert": &e.TLS.RootCert, "sslca": &e.TLS.RootCert}
	if e.Kind == PostgreSQL {
		maps.Copy(fields, map[string]*string{
			"sslcert": &e.TLS.Cert, "sslkey": &e.TLS.Key, "channelbinding": &e.ChannelBinding, "requireauth": &e.RequireAuth, "options": &e.Options,
		})
	}
	switch modes := tlsParameters()[key]; {
	case fields[key] != nil:
		*fields[key] = value
	case modes != nil:
		mode, ok := modes[word]
		if !ok {
			return fmt.Errorf("%.30s: want sslmode with disable, prefer, require, verify-ca or verify-full", name)
		}
		if slices.Index(tlsModes(), mode) > slices.Index(tlsModes(), e.TLS.Mode) {
			e.TLS.Mode = mode
		}
	case key == "connecttimeout":
		return setTimeout(e, name, value)
	case !slices.Contains(strings.Fields(harmlessParameters), key) && !slices.Contains(harmlessValues()[key], word):
		return fmt.Errorf("the parameter %.30s is not supported; %s", name, adviceOn(key))
	}
	return nil
}

func setTimeout(e *Endpoint, name, value string) error {
	n, err := strconv.ParseUint(value, 10, 31)
	if err != nil {
		return fmt.Errorf("%.30s: want a whole number", name)
	}
	if e.ConnectTimeout = time.Duration(n) * time.Second; e.Kind == MySQL && strings.EqualFold(name, "connectTimeout") { // of Java and Node.js
		e.ConnectTimeout = (time.Duration(n)*time.Millisecond + time.Second - 1).Truncate(time.Second)
	}
	return nil
}

func (e Endpoint) timeout() time.Duration { return cmp.Or(e.ConnectTimeout, connectTimeout) }

// Query returns the parameters that are set, as libpq reads them.
func (e Endpoint) Query() string {
	values := url.Values{}
	for name, value := range map[string]string{
		"sslmode": e.TLS.Mode, "sslrootcert": e.TLS.RootCert, "sslcert": e.TLS.Cert, "sslkey": e.TLS.Key,
		"channel_binding": e.ChannelBinding, "require_auth": e.RequireAuth, "options": e.Options,
	} {
		if value != "" {
			values.Set(name, value)
		}
	}
	if e.ConnectTimeout > 0 {
		values.Set("connect_timeout", strconv.Itoa(int(e.ConnectTimeout/time.Second)))
	}
	return strings.ReplaceAll(values.Encode(), "+", "%20") // there, a plus is not a space
}
