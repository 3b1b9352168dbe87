package sqldb

import (
	"strings"
	"testing"
)

func TestParametersOfHostedDatabases(t *testing.T) {
	const pg, my = "postgres://u@h/d?", "mysql://u@h/d?"
	for url, want := range map[string]string{
		pg + "sslmode=require&channel_binding=require":                   "channel_binding=require&sslmode=require",
		pg + "options=endpoint%3Dep-1+-c+role%3Dr&connect_timeout=10":    "connect_timeout=10&options=endpoint%3Dep-1%20-c%20role%3Dr",
		pg + "application_name=app&supa=base-pooler.x&schema=public":     "",
		pg + "sslmode=verify-full&sslrootcert=system&gssencmode=disable": "sslmode=verify-full&sslrootcert=system",
		pg + "sslmode=no-verify":                                         "sslmode=require",
		pg + "ssl=true&sslmode=prefer":                                   "sslmode=verify-full",
		my + "ssl-mode=VERIFY_IDENTITY&charset=utf8mb4":                  "sslmode=verify-full",
		my + `ssl={"rejectUnauthorized":true}`:                           "sslmode=verify-full",
		my + "sslaccept=strict&reconnect=true":                           "sslmode=verify-full",
		my + "useSSL=true&requireSSL=false&serverTimezone=UTC":           "sslmode=require",
		my + "tls=skip-verify&parseTime=true&connectTimeout=1500":        "connect_timeout=2&sslmode=require",
	} {
		e, err := Parse(url)
		if err != nil || e.Query() != want {
			t.Errorf("%s: got %q, %v; want %q", url, e.Query(), err, want)
		}
		if again, err := Parse(e.URL()); err != nil || again != e {
			t.Errorf("%s does not read back: %v", e.URL(), err)
		}
	}
	for _, url := range []string{
		pg + "pgbouncer=true", pg + "host=/cloudsql/x", pg + "gssencmode=require", pg + "schema=app", pg + "sslpassword=secret", pg + "sslmode=secret",
		pg + "channel_binding=secret", pg + "connect_timeout=-1", my + "channel_binding=require", my + "sslcert=a.pem", my + "tls=custom",
	} {
		_, parameter, _ := strings.Cut(url, "?")
		name, _, _ := strings.Cut(parameter, "=")
		if _, err := Parse(url); err == nil || !strings.Contains(err.Error(), name) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want a refusal with the name and without the value", url, err)
		}
	}
}
