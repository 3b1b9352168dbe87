// Package sqldb reads PostgreSQL, MySQL, MariaDB and SQLite for a copy: their catalogs, and their rows as text. The connectors have
// their own code for that, so that a verification cannot share their faults.
package sqldb

import (
	"cmp"
	"errors"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"time"
)

// Kind is a family of databases.
type Kind int8

// The kinds. MySQL includes MariaDB.
const (
	PostgreSQL Kind = iota
	MySQL
	SQLite
)

// String returns the name of the product.
func (k Kind) String() string { return [...]string{"PostgreSQL", "MySQL", "SQLite"}[k] }

// Endpoint is a database, and how to log in to it.
type Endpoint struct {
	Kind           Kind
	Host, Port     string
	Database       string // for SQLite, the absolute path of the file
	User, Password string
	TLS            TLS
	ConnectTimeout time.Duration // in whole seconds; 0 for the default

	ChannelBinding, RequireAuth, Options string // of libpq
}

// TLS has libpq's parameters for encryption, which are used for MySQL too. An empty field has its default.
type TLS struct{ Mode, RootCert, Cert, Key string }

var errURL = errors.New("want postgres://USER@HOST:PORT/DATABASE, mysql://USER@HOST:PORT/DATABASE or sqlite:FILE; " +
	"special characters in a password must be percent-encoded")

// Parse reads a URL. Its errors do not quote the text, which may have a password.
func Parse(text string) (Endpoint, error) {
	text = strings.TrimPrefix(text, "jdbc:")
	scheme, rest, _ := strings.Cut(text, ":")
	e := Endpoint{Kind: PostgreSQL, Port: "5432"}
	switch strings.ToLower(scheme) {
	case "postgres", "postgresql":
	case "mysql", "mariadb":
		e = Endpoint{Kind: MySQL, Port: "3306"}
	case "sqlite", "sqlite3":
		return parseFile(strings.TrimPrefix(rest, "//"))
	default:
		return Endpoint{}, errURL
	}
	u, err := url.Parse(text)
	if err != nil || u.Fragment != "" || strings.Contains(u.EscapedPath()+u.RawQuery, "@") || strings.Contains(u.Host, ",") {
		return Endpoint{}, errURL
	}
	e.Host, e.Port, e.Database = cmp.Or(u.Hostname(), "localhost"), cmp.Or(u.Port(), e.Port), strings.TrimPrefix(u.Path, "/")
	if e.Database == "" {
		return Endpoint{}, errors.New("the URL names no database; add /DATABASE after the host")
	}
	e.User = u.User.Username()
	e.Password, _ = u.User.Password()
	parameters, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return Endpoint{}, errURL
	}
	return withParameters(e, parameters)
}

func parseFile(path string) (Endpoint, error) {
	if path == "" || strings.HasPrefix(path, ":memory:") || strings.Contains(path, "?") {
		return Endpoint{}, errors.New("want sqlite:FILE, without parameters")
	}
	path, err := filepath.Abs(path)
	return Endpoint{Kind: SQLite, Database: path}, err
}

// Address returns host:port.
func (e Endpoint) Address() string { return net.JoinHostPort(e.Host, e.Port) }

// String returns the URL without the login and the parameters.
func (e Endpoint) String() string {
	if e.Kind == SQLite {
		return "sqlite:" + e.Database
	}
	return [...]string{"postgres", "mysql"}[e.Kind] + "://" + e.Address() + "/" + url.PathEscape(e.Database)
}

// URL returns the URL without the password.
func (e Endpoint) URL() string {
	text := e.String()
	if e.User != "" {
		text = strings.Replace(text, "://", "://"+url.User(e.User).String()+"@", 1)
	}
	return strings.TrimSuffix(text+"?"+e.Query(), "?")
}
