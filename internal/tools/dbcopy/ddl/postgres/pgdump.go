package postgres

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// installDirs returns patterns for the directories in which packages put PostgreSQL's programs without adding them to the PATH.
func installDirs() []string {
	return []string{
		"/usr/lib/postgresql/*/bin", "/usr/pgsql-*/bin", "/usr/lib/postgresql*/bin", "/usr/libexec/postgresql*", "/usr/local/pgsql/bin",
		"/opt/homebrew/opt/postgresql*/bin", "/opt/homebrew/opt/libpq/bin", "/usr/local/opt/postgresql*/bin", "/usr/local/opt/libpq/bin",
		"/Applications/Postgres.app/Contents/Versions/*/bin", "/Library/PostgreSQL/*/bin", `C:\Program Files\PostgreSQL\*\bin`,
	}
}

// dumper is a pg_dump program.
type dumper struct {
	path    string
	version int // the major one
}

// findDumpers returns the programs that can read a server. The oldest is first, since its statements suit the most targets.
func findDumpers(ctx context.Context, patterns []string, server int) (found []dumper) {
	dirs := filepath.SplitList(os.Getenv("PATH"))
	for _, pattern := range patterns {
		matches, _ := filepath.Glob(pattern) // the patterns are valid
		dirs = append(dirs, matches...)
	}
	seen, version := map[string]bool{}, regexp.MustCompile(`\(PostgreSQL\) (\d+)`)
	for _, dir := range dirs {
		path, err := exec.LookPath(filepath.Join(dir, "pg_dump"))
		if err != nil || !filepath.IsAbs(path) {
			continue
		}
		file, _ := filepath.EvalSymlinks(path)
		if seen[file] {
			continue
		}
		seen[file] = true
		out, _ := exec.CommandContext(ctx, path, "--version").Output() //nolint:gosec // the user has installed it
		if match := version.FindSubmatch(out); match != nil {
			if major, _ := strconv.Atoi(string(match[1])); major >= server {
				found = append(found, dumper{path, major})
			}
		}
	}
	slices.SortStableFunc(found, func(a, b dumper) int { return cmp.Compare(a.version, b.version) })
	return found
}

// dump returns the schema of a database. The password is in the environment, which other users cannot read.
func (d dumper) dump(ctx context.Context, e sqldb.Endpoint, application string, escapes bool, options []string) (archive, error) {
	address, parameters, _ := strings.Cut(e.URL(), "?")
	if escapes { // it would double the backslashes. A pooler may refuse options, so the others get none.
		values, _ := url.ParseQuery(parameters)
		values.Set("options", cmp.Or(values.Get("options"), os.Getenv("PGOPTIONS"))+" -c standard_conforming_strings=on")
		parameters = values.Encode()
	}
	if parameters != "" { // libpq does not take a plus for a space
		address += "?" + strings.ReplaceAll(parameters, "+", "%20")
	}
	cmd := exec.CommandContext(ctx, d.path, append([]string{ //nolint:gosec // no shell is involved
		"--format=custom", "--schema-only", "--no-owner", "--no-privileges", "--no-publications", "--no-subscriptions", "--no-comments",
		"--no-security-labels", "--no-tablespaces", "--encoding=UTF8", "--lock-wait-timeout=60s", "--no-password", "--dbname=" + address,
	}, options...)...)
	var complaints bytes.Buffer
	cmd.Env, cmd.Stderr = append(os.Environ(), "PGAPPNAME="+application), &complaints
	if e.Password != "" {
		cmd.Env = append(cmd.Env, "PGPASSWORD="+e.Password)
	}
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%w: %.400s", err, strings.Join(strings.Fields(complaints.String()), " "))
	}
	return readArchive(out)
}

// dump is the source's schema at one time, or the reason why there is none.
type dump struct {
	digest  string
	entries archive
	version int // of pg_dump
	problem string
}

// dumpSource runs pg_dump, unless the source's catalog is that of the last run.
func (c *Comparer) dumpSource(ctx context.Context, from *sqldb.DB, source *catalog, quotesAll bool) *dump {
	if last := c.lastDump; last != nil && last.digest == source.digest && last.problem == "" {
		return last
	}
	var options []string
	if quotesAll {
		options = append(options, "--quote-all-identifiers")
	}
	for _, o := range source.objects {
		if o.Unreadable { // pg_dump could not lock it
			options = append(options, "--exclude-table="+sqldb.PostgreSQL.Qualified(o.Table))
		}
	}
	const orLoad = ", or load pg_dump --schema-only of the source into the target"
	d := &dump{digest: source.digest, problem: fmt.Sprintf("there is no pg_dump of version %d or later; put one on the PATH%s", source.Version, orLoad)}
	for _, program := range findDumpers(ctx, c.installDirs, source.Version) {
		var entries archive
		err := from.YieldingProgram(ctx, func(application string) (err error) {
			entries, err = program.dump(ctx, c.source.Endpoint, application, source.Escapes, options)
			return err
		})
		if err == nil {
			d.entries, d.version, d.problem = entries, program.version, ""
			break
		}
		d.problem = fmt.Sprintf("%s has failed (%v); correct that%s", program.path, err, orLoad)
	}
	c.lastDump = d
	return d
}
