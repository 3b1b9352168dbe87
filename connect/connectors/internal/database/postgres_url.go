package database

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/internal/config/textfile"
	"github.com/weirstream/weir/internal/env"
)

// postgresTarget translates the parameters of pgJDBC.
func postgresTarget(u *jdbcURL, p *params, log *slog.Logger) target {
	t := target{Dialect: postgres{}, connections: 4, account: account{user: p.get("user"), database: cmp.Or(p.get("PGDBNAME"), u.database)}}
	t.schema = firstSchema(p.get("currentSchema"))
	settings := postgresSettings(p)
	if p.flag("readOnly", false) {
		mode := p.choice("readOnlyMode", "ignore", "transaction", "always")
		if t.readOnly = mode != "ignore"; mode == "always" {
			settings.Set("default_transaction_read_only", "on")
		}
	}
	adjustTLS := postgresTLS(p, settings)
	timeout := cmp.Or(p.duration("loginTimeout", time.Second, 0), p.duration("connectTimeout", time.Second, defaultConnectTimeout))
	readTimeout, notices := p.duration("socketTimeout", time.Second, 0), &noticeLog{log: log}
	hosts := postgresHosts(u, p)
	for _, wanted := range serverTypes(p) {
		settings.Set("target_session_attrs", wanted)
		for _, h := range hosts {
			// The password is not in this URL, because pgx quotes it in errors. pgx does not read + as a space.
			dsn := url.URL{Scheme: "postgres", Host: h.address("5432"), Path: "/" + t.database}
			dsn.RawQuery = strings.ReplaceAll(settings.Encode(), "+", "%20")
			c, err := pgx.ParseConfig(dsn.String())
			if err != nil {
				read := func(name string) ([]byte, error) { return env.ReadFile(env.RealFS(), name) }
				cause := textfile.CheckCertificates(read, settings.Get("sslrootcert"))
				p.fail(param{key: "connection.url"}, cmp.Or(cause, errors.Unwrap(err), err).Error())
				return t
			}
			c.Password, c.ConnectTimeout, c.OnNotice = cmp.Or(p.get("password"), c.Password), timeout, notices.add
			c.DialFunc = withReadTimeout(c.DialFunc, readTimeout)
			adjustTLS(c.TLSConfig)
			for _, fallback := range c.Fallbacks {
				adjustTLS(fallback.TLSConfig)
			}
			t.routes = append(t.routes, route{display: dsn.Host + dsn.Path, connector: newPostgresConnector(c, t.readOnly)})
		}
	}
	return t
}

// firstSchema returns the first name of a search path. The server reads one without quotes in lower case.
func firstSchema(path string) string {
	if name, _, quoted := cutQuoted(strings.TrimSpace(path)); quoted {
		return name
	}
	name, _, _ := strings.Cut(path, ",")
	return strings.ToLower(strings.TrimSpace(name))
}

// postgresHosts returns the hosts of the URL, unless parameters name others.
func postgresHosts(u *jdbcURL, p *params) []host {
	hosts := u.hosts
	if p.has("PGHOST") {
		hosts = nil
		for name := range strings.SplitSeq(p.get("PGHOST"), ",") {
			hosts = append(hosts, host{name: strings.Trim(name, "[]"), port: u.hosts[0].port})
		}
	}
	if p.has("PGPORT") {
		ports := strings.Split(p.get("PGPORT"), ",")
		for i := range hosts {
			hosts[i].port = ports[min(i, len(ports)-1)]
		}
	}
	return hosts
}

// postgresSettings returns the parameters that libpq, and so pgx, has under another name.
func postgresSettings(p *params) url.Values {
	settings := url.Values{"application_name": {"weir-connect"}}
	for name, setting := range map[string]string{
		"user": "user", "currentSchema": "search_path", "ApplicationName": "application_name", "options": "options",
		"channelBinding": "channel_binding", "requireAuth": "require_auth", "sslrootcert": "sslrootcert",
	} {
		if value := p.get(name); value != "" {
			settings.Set(setting, value)
		}
	}
	if negotiation := p.choice("sslNegotiation", "postgres", "direct"); negotiation != "" {
		settings.Set("sslnegotiation", negotiation)
	}
	return settings
}

// serverTypes returns the values of libpq's target_session_attrs that are tried, each on all hosts before the next.
func serverTypes(p *params) []string {
	switch wanted := p.choice("targetServerType", "any", "primary", "master", "secondary", "slave", "preferSecondary", "preferSlave",
		"preferPrimary", "standby", "prefer-standby", "read-write", "read-only"); wanted {
	case "primary", "master":
		return []string{"primary"}
	case "secondary", "slave":
		return []string{"standby"}
	case "prefersecondary", "preferslave", "prefer-standby":
		return []string{"standby", "any"}
	case "preferprimary":
		return []string{"primary", "any"}
	default:
		return []string{cmp.Or(wanted, "any")}
	}
}

// The sslfactory classes that ship with pgJDBC.
const (
	factoryLibPQ         = "org.postgresql.ssl.LibPQFactory"
	factoryOldLibPQ      = "org.postgresql.ssl.jdbc4.LibPQFactory"
	factoryNonValidating = "org.postgresql.ssl.NonValidatingFactory"
	factoryJava          = "org.postgresql.ssl.DefaultJavaSSLFactory"
	factorySingleCert    = "org.postgresql.ssl.SingleCertValidatingFactory"
)

// postgresTLS adds the TLS mode to settings. It returns a function that adds what pgx's settings cannot express to a TLS
// configuration: keys in Java's formats, and the checks of an sslfactory.
func postgresTLS(p *params, settings url.Values) func(*tls.Config) {
	p.choice("sslfactory", factoryLibPQ, factoryOldLibPQ, factoryNonValidating, factoryJava, factorySingleCert)
	factory := strings.TrimSpace(p.get("sslfactory"))
	mode := p.choice("sslmode", tlsDisable, "allow", tlsPrefer, tlsRequire, tlsVerifyCA, tlsVerifyFull)
	switch ssl := strings.ToLower(strings.TrimSpace(p.get("ssl"))); {
	case mode != "":
	case slices.Contains([]string{tlsDisable, "allow", tlsPrefer, tlsRequire, tlsVerifyCA, tlsVerifyFull}, ssl):
		mode = ssl // some providers write ssl=require, which pgJDBC accepts
	case p.flag("ssl", false):
		if mode = tlsVerifyFull; factory == factoryNonValidating {
			mode = tlsRequire
		}
	}
	if mode != "" {
		settings.Set("sslmode", mode)
	}
	if mode == tlsDisable {
		settings.Del("sslrootcert")
		return func(*tls.Config) {}
	}
	clientCerts := postgresCertificate(p)
	trust := factoryTrust(p, factory)
	return func(c *tls.Config) {
		if c == nil {
			return
		}
		if clientCerts != nil {
			c.Certificates = clientCerts
		}
		trust(c)
	}
}

// factoryTrust returns a function that adds the checks of an sslfactory. Two of them check the chain in every mode.
func factoryTrust(p *params, factory string) func(*tls.Config) {
	if !strings.EqualFold(factory, factoryJava) && !strings.EqualFold(factory, factorySingleCert) {
		return func(*tls.Config) {}
	}
	var roots *x509.CertPool
	if strings.EqualFold(factory, factorySingleCert) {
		var err error
		if roots, err = ReadRoots(p.get("sslfactoryarg"), ""); err != nil {
			p.invalid("sslfactory", fmt.Errorf("sslfactoryarg: %w", err))
		}
	}
	return func(c *tls.Config) {
		if c.RootCAs = cmp.Or(roots, c.RootCAs); c.InsecureSkipVerify {
			c.VerifyPeerCertificate = nil
			verifyChainOnly(c)
		}
	}
}

// postgresCertificate returns the client's certificate, or nil if the parameters name none.
func postgresCertificate(p *params) []tls.Certificate {
	cert, key := p.get("sslcert"), p.get("sslkey")
	if cert == "" && key == "" {
		return nil
	}
	home, _ := os.UserHomeDir() // without one, the error names the file that is missing
	var clientCerts []tls.Certificate
	var err error
	if strings.HasSuffix(key, ".p12") || strings.HasSuffix(key, ".pfx") {
		clientCerts, err = ReadKeyStore(key, p.get("sslpassword"), "")
	} else {
		clientCerts, err = readKeyPair(cmp.Or(cert, filepath.Join(home, ".postgresql", "postgresql.crt")),
			cmp.Or(key, filepath.Join(home, ".postgresql", "postgresql.pk8")))
	}
	if err != nil {
		p.fail(param{key: "connection.url"}, "sslcert and sslkey: "+err.Error())
	}
	return clientCerts
}
