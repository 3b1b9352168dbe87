package database

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

var rewrite = flag.Bool("rewrite", false, "write docs/connect/jdbc-urls.md from the rules")

// config returns a configuration with a URL, and more keys given as name=value.
func config(url string, more ...string) plugin.Config {
	values := map[string]string{"connection.url": url}
	for _, pair := range more {
		name, value, _ := strings.Cut(pair, "=")
		values[name] = value
	}
	return plugin.NewConfig(Keys(), values)
}

func mustResolve(t *testing.T, url string, more ...string) target {
	t.Helper()
	to, p := resolve(config(url, more...), slog.New(slog.DiscardHandler))
	if err := p.err(); err != nil {
		t.Fatalf("%s: %v", url, err)
	}
	return to
}

// The files in testdata list the parameters of pgJDBC 42.7, Connector/J 9.1, MariaDB Connector/J 3.5 and xerial's driver.
func TestEachParameterHasOneRule(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{schemePostgres, schemeMySQL, schemeMariaDB, schemeSQLite} {
		rules, seen := rulesOf(scheme), map[string]bool{}
		for _, r := range rules {
			for name := range strings.FieldsSeq(strings.ReplaceAll(strings.ToLower(r.names), "/", " ")) {
				if seen[name] {
					t.Errorf("%s: %s has two rules", scheme, name)
				}
				seen[name] = true
			}
		}
		names, err := os.ReadFile(filepath.Join("testdata", scheme+".txt"))
		if err != nil {
			t.Fatal(err)
		}
		for name := range strings.FieldsSeq(string(names)) {
			if r, _ := findRule(rules, scheme, name); r == nil {
				t.Errorf("%s: %s has no rule", scheme, name)
			}
		}
	}
}

// A rule alone has no effect: the code that builds the connection has to read the parameter.
func TestSupportedParametersAreRead(t *testing.T) {
	t.Parallel()
	files := map[string]string{schemePostgres: "postgres_url.go", schemeMySQL: "mysql_url.go", schemeSQLite: "sqlite_url.go"}
	for scheme, file := range files {
		code, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range rulesOf(scheme) {
			for names := range strings.FieldsSeq(r.names) {
				name, _, _ := strings.Cut(names, "/")
				if r.effect == supported && r.names != sqlitePragmas && !strings.Contains(string(code), `"`+name+`"`) {
					t.Errorf("%s does not read %s", file, name)
				}
			}
		}
	}
}

func TestUnsupportedParametersAreReported(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{schemePostgres, schemeMySQL, schemeSQLite} {
		url := "jdbc:" + scheme + "://localhost/shop"
		for _, r := range slices.DeleteFunc(rulesOf(scheme), func(r rule) bool { return r.effect == supported }) {
			name := strings.Fields(r.names)[0]
			for _, c := range []plugin.Config{config(url + "?" + name + "=x"), config(url, "connection."+name+"=x")} {
				if name == "password" && c.Has("connection.password") { // the connector's own key
					continue
				}
				got := CheckURL(&plugin.Connector{Keys: Keys()}, c)
				if len(got) != 1 || got[0].Warning != (r.effect == ignored) || !strings.HasPrefix(got[0].Text, name+" ") {
					t.Errorf("%v: %+v", c.All(), got)
				}
			}
			for value := range strings.FieldsSeq(r.noopValues) {
				if got := CheckURL(&plugin.Connector{Keys: Keys()}, config(url+"?"+name+"="+value)); len(got) > 0 {
					t.Errorf("%s=%s: %+v", name, value, got)
				}
			}
		}
	}
}

const pageStart = `# JDBC URLs

<!-- Rendered from the rules in connect/connectors/internal/database by make docs. -->

The JDBC source and sink of [Connect](guide.md) accept the URLs of the Java drivers. Set a parameter in the URL, or in a key
such as ~connection.sslmode~ or ~hibernate.connection.sslmode~. If it is in both, the URL wins, except with ~jdbc:mysql:~.

A *rejected* parameter keeps the connector from starting, since ignoring it could weaken security or change results. All others that are not
*supported* are ignored with a warning, among them those for the drivers' tuning and diagnostics. *Silent* values cause no message.

A URL may list several hosts: ~//one:5432,two:5432/shop~. A task uses the first reachable, suitable host, and stays on it until it
restarts. With a ~replication:~ URL, only the primary is used.
`

func capitalized(text string) string { return strings.ToUpper(text[:1]) + text[1:] }

func describeRule(r rule) string {
	code := func(words string) string {
		return "`" + strings.Join(strings.Fields(strings.ReplaceAll(words, "/", " ")), "`, `") + "`"
	}
	text := r.text
	if r.effect != supported {
		text += "."
	}
	if r.noopValues != "" {
		text += " Silent: " + code(r.noopValues) + "."
	}
	return "- " + code(r.names) + ": " + text + "\n"
}

func TestReferencePage(t *testing.T) {
	t.Parallel()
	var page strings.Builder
	page.WriteString(strings.ReplaceAll(pageStart, "~", "`"))
	for _, part := range [][2]string{{"PostgreSQL", schemePostgres}, {"MySQL and MariaDB", schemeMySQL}, {"SQLite", schemeSQLite}} {
		fmt.Fprintf(&page, "\n## %s\n", part[0])
		for _, e := range []effect{supported, rejected, ignored} {
			fmt.Fprintf(&page, "\n**%s**\n\n", capitalized(string(e)))
			for _, r := range rulesOf(part[1]) {
				if r.effect == e && (e != ignored || !strings.Contains(r.text, "the Java driver")) {
					page.WriteString(describeRule(r))
				}
			}
		}
	}
	const path = "../../../../docs/connect/jdbc-urls.md"
	if *rewrite {
		if err := os.WriteFile(path, []byte(page.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != page.String() {
		t.Errorf("docs/connect/jdbc-urls.md is out of date; run make docs (%v)", err)
	}
}
