package database

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"

	_ "modernc.org/sqlite" // the driver "sqlite"

	"github.com/weirstream/weir/connect/plugin"
)

func TestURLRoutes(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]string{
		"jdbc:postgresql://a/shop":                                                       "a:5432/shop",
		"jdbc:postgresql:shop":                                                           "localhost:5432/shop",
		"postgres://me:p%40ss@a:1/my%20shop":                                             "a:1/my shop",
		"jdbc:postgresql://a:1/me@home":                                                  "a:1/me@home",
		"jdbc:postgresql://a:1,[::1],[::2]:3/shop":                                       "a:1/shop [::1]:5432/shop [::2]:3/shop",
		"jdbc:postgresql://a,b/shop?targetServerType=preferPrimary":                      "a:5432/shop b:5432/shop a:5432/shop b:5432/shop",
		"jdbc:postgresql://a/shop?PGHOST=b,c&PGPORT=2&PGDBNAME=other":                    "b:2/other c:2/other",
		"jdbc:mysql://a/shop":                                                            "a:3306/shop a:3306/shop without TLS",
		"jdbc:mariadb:sequential://a,b:2/?database=shop":                                 "a:3306/shop b:2/shop",
		"jdbc:mariadb:replication://a,b/shop":                                            "a:3306/shop",
		"jdbc:mariadb://address=(host=a)(type=replica),address=(host=b)(port=2)/shop":    "b:2/shop",
		"jdbc:mysql:loadbalance://(host=a,port=1),(host=b,port=2)/shop?sslMode=REQUIRED": "a:1/shop b:2/shop",
		"jdbc:mariadb://localhost/shop?localSocket=/run/db":                              "/run/db/shop",
		"jdbc:sqlite:file:///data/my%20shop.db?mode=ro":                                  "/data/my shop.db",
	} {
		var got []string
		for _, r := range mustResolve(t, url).routes {
			got = append(got, r.display)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %q, want %s", url, got, want)
		}
	}
}

func TestURLProblems(t *testing.T) {
	t.Parallel()
	const pg, my = "jdbc:postgresql://a/shop?", "jdbc:mysql://a/shop?"
	sink := &plugin.Connector{Keys: append(Keys(), DriverKey())}
	sink.Sink = func(context.Context, plugin.Task) (plugin.Sink, error) { return nil, nil }
	for _, c := range []struct{ url, key, want string }{
		{"jdbc:oracle:thin:@a", "", "error: not for a supported database"},
		{"jdbc:mysql:other://a/shop", "", "error: want a URL"},
		{"jdbc:mysql://(host=a,sslMode=REQUIRED)/shop", "", "error: go after the ?"},
		{"jdbc:sqlite::memory:", "", "error: in memory"},
		{"jdbc:sqlite:x?open_mode=ro", "", "error: want a number"},
		{"jdbc:sqlite:x?open_mode=1", "", "error: a sink writes"},
		{"jdbc:sqlite:x?journal_mode=OFF", "", "warning: a crash"},
		{"jdbc:sqlite:x?cache_size=1;2", "", "warning: want a word"},
		{pg + "readOnly=true", "", "error: a sink writes"},
		{pg + "ssl=ture", "", "error: want true or false"},
		{pg + "sslmode=verify", "", "error: want one of"},
		{pg + "sslfactory=my.Factory", "", "error: want one of"},
		{pg + "sslfactory=" + factorySingleCert + "&sslfactoryarg=classpath:a.crt", "", "error: name a file"},
		{pg + "requireAuth=nothing", "", "error: require_auth"},
		{pg + "sslrootcert=/missing", "", "error: no such file"},
		{pg + "sslkey=/missing.p12", "", "error: no such file"},
		{pg + "currentschema=x", "", "warning: no such parameter"},
		{pg + "socketTimeout=soon", "", "warning: want a number"},
		{pg, "connection.sslmod=require", "warning: no such parameter"},
		{pg, "hibernate.connection.gssEncMode=require", "error: no GSS"},
		{my + "sslMode=on", "", "error: want DISABLED"},
		{my + "sslMode=VERIFY_CA&trustCertificateKeyStoreUrl=file:url_test.go", "", "error: want certificates"},
		{my + "sslMode=VERIFY_CA&serverSslCert=-----BEGIN", "", "error: not a certificate"},
		{my + "sslMode=VERIFY_CA&fallbackToSystemTrustStore=false", "", "error: no certificate is trusted"},
		{my + "keyStore=url_test.go", "", "error: keyStore: read"},
		{my + "tlsVersions=TLSv1", "", "error: want TLSv1.2"},
		{my + "tlsCiphersuites=NULL", "", "error: none of the cipher suites"},
		{my + "serverRSAPublicKeyFile=url_test.go", "", "error: not a public RSA key"},
		{my + "transactionIsolation=none", "", "error: want READ-UNCOMMITTED"},
		{my + "connectionCollation=latin1_bin", "", "warning: utf8mb4"},
		{my + "sessionVariables=time_zone='UTC'", "", "warning: db.timezone"},
	} {
		level, text, _ := strings.Cut(c.want, ": ")
		got := CheckURL(sink, config(c.url, c.key))
		if len(got) != 1 || got[0].Warning != (level == "warning") || !strings.Contains(got[0].Text, text) {
			t.Errorf("%s %s: %+v, want %s", c.url, c.key, got, c.want)
		}
	}
}

// The server of this test hangs up, so each URL that can be read ends in an error of its driver.
func TestErrorsHaveNoPassword(t *testing.T) {
	t.Parallel()
	host := listen(t, func(net.Conn) {})
	_, port, _ := net.SplitHostPort(host)
	for _, scheme := range []string{schemePostgres, schemeMySQL, schemeMariaDB} {
		for _, form := range []string{
			"me:s3cret@H/shop", "me:s3cret%zz@H/shop", "me:s3cret/x@H/shop", "127.0.0.1:" + port + "/s3cret@H/shop", "me:s3cret?x@H/shop",
			"me:s3cret#x@H/shop", "me:s3cret@H:x/shop", "H/shop?password=s3cret", "H/shop?password=x&s3cret", "H/shop?password=s3cret%",
			"H/shop;user=me;password=s3cret", "H/shop&password=s3cret", "H;password=s3cret", "H/shop?user=me;password=s3cret",
			"H/shop?sslmode=require?password=s3cret", "H/shop?password=s3cret&sslrootcert=/missing", "H/shop?sslpassword=s3cret",
			"(host=H,password=s3cret)/shop",
		} {
			c := config("jdbc:" + scheme + "://" + strings.ReplaceAll(form, "H", host))
			_, err := Open(t.Context(), c)
			if output := fmt.Sprint(err, CheckURL(&plugin.Connector{Keys: Keys()}, c)); err == nil || strings.Contains(output, "s3cret") {
				t.Errorf("%s %s: %s", scheme, form, output)
			}
		}
	}
}

func TestTimeoutsWithUnresponsiveServer(t *testing.T) {
	t.Parallel()
	host := listen(t, func(net.Conn) { <-t.Context().Done() })
	for url, want := range map[string]string{
		"postgresql://H/shop?connectTimeout=0.02": "timeout", "postgresql://H/shop?loginTimeout=0.02": "timeout",
		"postgresql://H/shop?socketTimeout=0.02": "raise socketTimeout",
		"mysql://H/shop?connectTimeout=20":       "connect to", "mysql://H/shop?socketTimeout=20": "connect to",
	} {
		ctx, cancel := context.WithTimeout(t.Context(), defaultConnectTimeout/2)
		_, err := Open(ctx, config(strings.Replace(url, "H", host, 1)))
		if err == nil || ctx.Err() != nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", url, err)
		}
		cancel()
	}
}

func TestSQLiteParameters(t *testing.T) {
	t.Parallel()
	url := "jdbc:sqlite:" + filepath.Join(t.TempDir(), "shop.db")
	if _, err := Open(t.Context(), config(url+"?open_mode=2")); err == nil {
		t.Error("open_mode=2 created the file")
	}
	for _, c := range []struct {
		query, pragmas string
		writes         bool
	}{
		{"", "10000 1 delete", true},
		{"open_mode=1", "10000 1 delete", false},
		{"mode=ro", "10000 1 delete", false},
		{"query_only=true", "10000 1 delete", false},
		{"busy_timeout=5&foreign_keys=false&journal_mode=WAL", "5 0 wal", true},
	} {
		db, err := Open(t.Context(), config(url+"?"+c.query))
		if err != nil {
			t.Fatal(err)
		}
		var got string
		err = db.QueryRow(`SELECT timeout || ' ' || foreign_keys || ' ' || journal_mode
			FROM pragma_busy_timeout, pragma_foreign_keys, pragma_journal_mode`).Scan(&got)
		if err != nil || got != c.pragmas {
			t.Errorf("%s: %q, %v, want %q", c.query, got, err, c.pragmas)
		}
		if _, err := db.Exec("PRAGMA user_version = 1"); (err == nil) != c.writes {
			t.Errorf("%s: writing gives %v", c.query, err)
		}
		db.Close()
	}
}
