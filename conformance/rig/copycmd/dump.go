package copycmd

import (
	"net/url"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
)

// incidental matches the parts of a dump that are not of the schema: its comments, psql's commands, and owners in MySQL.
var incidental = regexp.MustCompile("(?m)^(--|\\\\).*$|DEFINER=`[^`]*`@`[^`]*`")

// dumpSchema returns the lines that the server's own tool writes for a database.
func dumpSchema(t *testing.T, address string) []string {
	t.Helper()
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	name := u.Path[1:]
	args := []string{rig.PostgresBin() + "pg_dump", "--schema-only", "--no-owner", "--no-privileges", "--encoding=UTF8", address}
	if u.Scheme == "mysql" {
		args = []string{"mariadb-dump", "--no-defaults", "--no-data", "--routines", "--events", "-h", u.Hostname(), "-P", u.Port(), "-u", u.User.Username(), name}
	}
	var complaints strings.Builder
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, &complaints)
	}
	text := strings.ReplaceAll(incidental.ReplaceAllString(string(out), ""), "`"+name+"`", "`database`")
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}

// CheckSchemasEqual compares the schema dumps of two databases of one kind, apart from owners and grants. Each of edits changes the
// lines of the source's.
func CheckSchemasEqual(t *testing.T, source, target string, edits ...func(line string) string) {
	t.Helper()
	want, got := dumpSchema(t, source), dumpSchema(t, target)
	for _, edit := range edits {
		for i, line := range want {
			want[i] = edit(line)
		}
	}
	if slices.Equal(want, got) {
		return
	}
	at := 0
	for at < min(len(want), len(got)) && want[at] == got[at] {
		at++
	}
	around := func(lines []string) string { return strings.Join(lines[max(at-3, 0):min(at+5, len(lines))], "\n") }
	t.Fatalf("the schemas differ. The source has:\n%s\n\nThe target has:\n%s", around(want), around(got))
}
