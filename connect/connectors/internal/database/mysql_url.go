package database

import (
	"cmp"
	"context"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"database/sql/driver"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
)

// sessionStatement sets what the connectors rely on, regardless of the server's defaults and the URL. Without it the server could
// truncate or replace values that do not fit, turn an ID of 0 into the next auto-increment value or an empty string into NULL, show a
// source the same snapshot forever, or truncate results. Other SQL modes are kept, because a user's query may depend on them.
const sessionStatement = `SET time_zone = '+00:00', autocommit = 1, sql_select_limit = 18446744073709551615, sql_mode = CONCAT(
	REPLACE(REPLACE(@@sql_mode, 'EMPTY_STRING_IS_NULL', 'STRICT_ALL_TABLES'), 'ALLOW_INVALID_DATES', 'STRICT_ALL_TABLES'),
	',STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO')`

// sinkStatement keeps only the SQL modes that decide which values are valid. A sink runs no query of the user's, and restates columns
// from SHOW CREATE TABLE, whose quotes, escapes and attributes depend on the other modes. A replica takes the zero dates that its source has.
func sinkStatement(asReplica bool) string {
	var kept strings.Builder
	for mode := range strings.FieldsSeq(`STRICT_ALL_TABLES STRICT_TRANS_TABLES NO_AUTO_VALUE_ON_ZERO NO_ZERO_DATE NO_ZERO_IN_DATE
		ERROR_FOR_DIVISION_BY_ZERO NO_ENGINE_SUBSTITUTION TIME_TRUNCATE_FRACTIONAL TIME_ROUND_FRACTIONAL`) {
		if !asReplica || !strings.HasPrefix(mode, "NO_ZERO") {
			fmt.Fprintf(&kept, ", IF(FIND_IN_SET('%[1]s', @@sql_mode), '%[1]s', NULL)", mode)
		}
	}
	return "SET sql_quote_show_create = 1, sql_mode = CONCAT_WS(','" + kept.String() + ")"
}

const readOnlyStatement = "SET SESSION TRANSACTION READ ONLY"

// mysqlTarget translates the parameters of MySQL's and MariaDB's Connector/J.
func mysqlTarget(u *jdbcURL, p *params, log *slog.Logger) target {
	base := mysqlConfig(p, log)
	base.DBName = cmp.Or(u.database, p.get("dbname"))
	t := target{
		Dialect: mariadb{}, connections: 4, account: account{user: base.User, database: base.DBName},
		zeroIsNull: strings.EqualFold(strings.ReplaceAll(p.get("zeroDateTimeBehavior"), "_", ""), "convertToNull"),
	}
	mode := mysqlTLSMode(u.scheme, p)
	base.TLS = mysqlTLS(mode, p)
	base.AllowFallbackToPlaintext = mode == tlsPrefer
	base.AllowCleartextPasswords = mode != tlsPrefer && mode != tlsDisable // for PAM, LDAP and tokens
	setup, timeout := mysqlSetup(p), p.duration("connectTimeout", time.Millisecond, defaultConnectTimeout)
	// Connector/J writes only to the first host of a plain list: the others may be replicas.
	othersReadOnly := u.scheme == schemeMySQL && u.mode == "" && p.flag("failOverReadOnly", true)
	for i, h := range primaries(u) {
		c := &mysqlConnector{config: base.Clone(), setup: setup, timeout: timeout}
		if c.config.Addr = h.address("3306"); p.get("localSocket") != "" {
			c.config.Net, c.config.Addr = "unix", p.get("localSocket")
		}
		if i > 0 && othersReadOnly {
			c.setup = append(slices.Clone(setup), readOnlyStatement)
		}
		display := c.config.Addr + "/" + base.DBName
		t.routes = append(t.routes, route{display: display, connector: c})
		if mode == tlsPrefer { // old servers offer only versions or ciphers that Go does not have
			plain := &mysqlConnector{config: c.config.Clone(), setup: c.setup, timeout: timeout}
			plain.config.TLS = nil
			t.routes = append(t.routes, route{display: display + " without TLS", connector: plain, shouldTry: isHandshakeError})
		}
	}
	return t
}

// isHandshakeError reports whether a server was reached but the connection failed before it accepted or rejected the login.
func isHandshakeError(err error) bool {
	_, responded := errors.AsType[*mysql.MySQLError](err)
	op, failed := errors.AsType[*net.OpError](err)
	return !responded && (!failed || op.Op != "dial") && !errors.Is(err, context.DeadlineExceeded)
}

// primaries returns the hosts that may be used. The Java drivers use the replicas in a replication URL only for read-only
// connections, which the connectors never request.
func primaries(u *jdbcURL) []host {
	var hosts []host
	for i, h := range u.hosts {
		if h.role != "replica" && h.role != "slave" && (u.mode != "replication" || h.role != "" || i == 0) {
			hosts = append(hosts, h)
		}
	}
	if len(hosts) == 0 {
		return u.hosts
	}
	return hosts
}

func mysqlConfig(p *params, log *slog.Logger) *mysql.Config {
	c := mysql.NewConfig()
	c.User, c.Passwd, c.Net = p.get("user"), p.get("password"), "tcp"
	c.ClientFoundRows = true
	c.MaxAllowedPacket = 0 // use the server's value
	c.Logger = driverLog{log}
	c.ReadTimeout = p.duration("socketTimeout", time.Millisecond, 0)
	c.WriteTimeout = c.ReadTimeout
	c.ServerPubKey = serverKey(p)
	_ = c.Apply(mysql.EnableCompression(p.flag("useCompression", false))) // it cannot fail
	return c
}

func isWord(text string) bool {
	return text != "" && strings.Trim(strings.ToLower(text), "abcdefghijklmnopqrstuvwxyz0123456789_-") == ""
}

// serverKey registers the RSA key that encrypts the password on a connection without TLS, and returns its name for the
// driver. With "" the driver asks the server for its key.
func serverKey(p *params) string {
	path := p.get("serverRSAPublicKeyFile")
	if path == "" && p.flag("allowPublicKeyRetrieval", true) {
		return ""
	}
	key := &rsa.PublicKey{N: big.NewInt(1)} // encrypts nothing: a login that needs a key fails before it sends the password
	if path != "" {
		var err error
		if key, err = readPublicKey(path); err != nil {
			p.invalid("serverRSAPublicKeyFile", err)
			return ""
		}
	}
	sum := sha256.Sum256(key.N.Bytes())
	name := "weir-" + hex.EncodeToString(sum[:])
	mysql.RegisterServerPubKey(name, key)
	return name
}

func readPublicKey(path string) (*rsa.PublicKey, error) {
	raw, err := readFile(path)
	if err != nil {
		return nil, err
	}
	if block, _ := pem.Decode(raw); block != nil {
		parsed, _ := x509.ParsePKIXPublicKey(block.Bytes)
		if key, ok := parsed.(*rsa.PublicKey); ok {
			return key, nil
		}
	}
	return nil, fmt.Errorf("%s is not a public RSA key in PEM", path)
}

// mysqlTLSMode returns the level of TLS. Where the drivers differ, the scheme decides.
func mysqlTLSMode(scheme string, p *params) string {
	modes := map[string]string{
		"disabled": tlsDisable, "disable": tlsDisable, "false": tlsDisable, "0": tlsDisable, "preferred": tlsPrefer,
		"required": tlsRequire, "trust": tlsRequire, "verify_ca": tlsVerifyCA, "verify-ca": tlsVerifyCA,
		"verify_identity": tlsVerifyFull, "verify-full": tlsVerifyFull, "verify_full": tlsVerifyFull,
		"true": tlsVerifyFull, "1": tlsVerifyFull,
	}
	if value := strings.ToLower(strings.TrimSpace(p.get("sslMode"))); value != "" {
		if modes[value] == "" {
			p.invalid("sslMode", errors.New("want DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY"))
		}
		return cmp.Or(modes[value], tlsVerifyFull)
	}
	use := p.flag("useSSL", false)
	switch {
	case !use && p.has("useSSL"):
		return tlsDisable
	case use && (scheme == schemeMariaDB || p.values["useSSL"].name == "useSsl"): // only MariaDB's driver has that spelling
		return mariadbLegacyMode(p)
	case p.flag("verifyServerCertificate", false):
		return tlsVerifyCA
	case use || p.flag("requireSSL", false):
		return tlsRequire
	case scheme == schemeMariaDB:
		return tlsDisable
	}
	return tlsPrefer
}

func mariadbLegacyMode(p *params) string {
	switch {
	case p.flag("trustServerCertificate", false):
		return tlsRequire
	case p.flag("disableSslHostnameVerification", false):
		return tlsVerifyCA
	}
	return tlsVerifyFull
}

// mysqlTLS returns the configuration for a level of TLS, nil for none. The driver adds the name of the host.
func mysqlTLS(mode string, p *params) *tls.Config {
	if mode == tlsDisable {
		return nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	switch mode {
	case tlsVerifyFull:
		c.RootCAs = mysqlRoots(p)
	case tlsVerifyCA:
		c.RootCAs = mysqlRoots(p)
		verifyChainOnly(c)
	default:
		c.InsecureSkipVerify = true //nolint:gosec // the user's mode only encrypts
	}
	if store := p.get("clientCertificateKeyStoreUrl"); store != "" {
		var err error
		if c.Certificates, err = ReadKeyStore(store, p.get("clientCertificateKeyStorePassword"), p.get("keyPassword")); err != nil {
			p.invalid("clientCertificateKeyStoreUrl", err)
		}
	}
	for name, limit := range map[string]func(*tls.Config, string) error{"tlsVersions": limitVersions, "tlsCiphersuites": limitCiphers} {
		if list := p.get(name); list != "" {
			if err := limit(c, list); err != nil {
				p.invalid(name, err)
			}
		}
	}
	return c
}

// mysqlRoots returns the certificates to trust, nil for those of the system.
func mysqlRoots(p *params) *x509.CertPool {
	for _, name := range []string{"serverSslCert", "trustCertificateKeyStoreUrl"} {
		if location := p.get(name); location != "" {
			roots, err := ReadRoots(location, p.get("trustCertificateKeyStorePassword"))
			if err != nil {
				p.invalid(name, err)
			}
			return roots
		}
	}
	if !p.flag("fallbackToSystemTrustStore", true) {
		p.invalid("fallbackToSystemTrustStore", errors.New("no certificate is trusted; set trustCertificateKeyStoreUrl or serverSslCert"))
	}
	return nil
}

// mysqlSetup returns the statements that initialize each session.
func mysqlSetup(p *params) []string {
	var statements []string
	for _, item := range splitList(p.get("sessionVariables"), ",;") {
		if item = strings.TrimSpace(item); strings.HasPrefix(item, "@") {
			statements = append(statements, "SET "+item)
		} else if item != "" {
			statements = append(statements, "SET SESSION "+item)
		}
		if strings.Contains(strings.ToLower(item), "time_zone") {
			p.warn(p.values["sessionVariables"], "time_zone in sessionVariables has no effect: sessions run in UTC; set db.timezone")
		}
	}
	for _, statement := range splitList(p.get("initSql"), ";") {
		if strings.TrimSpace(statement) != "" {
			statements = append(statements, statement)
		}
	}
	if level := strings.ToUpper(strings.NewReplacer("-", " ", "_", " ").Replace(p.get("transactionIsolation"))); level != "" {
		level = strings.TrimPrefix(level, "TRANSACTION ")
		if !slices.Contains([]string{"READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"}, level) {
			p.invalid("transactionIsolation", errors.New("want READ-UNCOMMITTED, READ-COMMITTED, REPEATABLE-READ or SERIALIZABLE"))
		}
		statements = append(statements, "SET SESSION TRANSACTION ISOLATION LEVEL "+level)
	}
	collation := "utf8mb4_general_ci"
	if configured := strings.ToLower(p.get("connectionCollation")); strings.HasPrefix(configured, "utf8mb4_") && isWord(configured) {
		collation = configured
	} else if configured != "" {
		p.warn(p.values["connectionCollation"], "connectionCollation is ignored: want a collation of utf8mb4")
	}
	// A server may ignore the character set of the handshake.
	return append(statements, "SET NAMES utf8mb4 COLLATE "+collation, sessionStatement)
}

// mysqlConnector connects to one host and sets the session up.
type mysqlConnector struct {
	config  *mysql.Config
	setup   []string
	timeout time.Duration // for connecting and setup; 0 for none

	setupKey string // the key with the user's statements, if they are not in a URL
}

// Driver implements driver.Connector.
func (*mysqlConnector) Driver() driver.Driver { return mysql.MySQLDriver{} }

// Connect implements driver.Connector.
func (c *mysqlConnector) Connect(ctx context.Context) (driver.Conn, error) {
	if c.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.timeout)
		defer cancel()
	}
	connector, err := mysql.NewConnector(c.config)
	if err != nil {
		return nil, err
	}
	conn, err := connector.Connect(ctx)
	if err != nil && c.config.ServerPubKey != "" && strings.Contains(err.Error(), "crypto/rsa") {
		return nil, errors.New("the login needs TLS or the server's public key; " +
			"set sslMode=REQUIRED, serverRSAPublicKeyFile or allowPublicKeyRetrieval=true in connection.url")
	}
	if err != nil {
		return nil, err
	}
	execer, ok := conn.(driver.ExecerContext)
	if !ok {
		return nil, errors.Join(fmt.Errorf("the driver returned a %T", conn), conn.Close())
	}
	for _, statement := range c.setup {
		if _, err := execer.ExecContext(ctx, statement, nil); err != nil {
			err = fmt.Errorf("set up the session: %w; check %s", err, cmp.Or(c.setupKey, "sessionVariables and initSql in connection.url"))
			return nil, errors.Join(err, conn.Close())
		}
	}
	return conn, nil
}

// driverLog logs what the driver would print to standard error, which often includes the cause of an "invalid connection".
type driverLog struct{ log *slog.Logger }

// Print implements mysql.Logger.
func (l driverLog) Print(v ...any) {
	l.log.Warn("message from the database driver", slog.String("message", fmt.Sprint(v...)))
}
