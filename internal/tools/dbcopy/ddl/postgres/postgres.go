// Package postgres compares the catalogs of two PostgreSQL databases.
//
// Both catalogs are read with the same queries, as small objects with the dependencies between them. So a comparison needs no pg_dump, and
// the servers may be of different versions. What the target lacks is created by its entry in pg_dump's archive, unless the server itself
// prints a statement for it. A change first drops the objects that are in its way, and the next comparison finds them missing.
package postgres

import (
	"context"
	_ "embed" // for the digest
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

//go:embed digest.sql
var digestQuery string

// Comparer is a [ddl.Finisher] and a [ddl.Sealer] for copies whose tables keep their names.
type Comparer struct {
	source, target *sqldb.DB
	selection      sqldb.Selection
	installDirs    []string

	mu       sync.Mutex // held during a comparison
	lastDump *dump
	alike    map[ddl.Object]forms
	grants   map[ddl.Object]string // of the objects that the target has had, in case they are dropped and created again

	// Contents leaves these for Seal.
	watches []watch
	sealing []ddl.Difference
}

// New returns a comparer. It uses the connection to the source for digests, and opens others for the rest.
func New(source, target *sqldb.DB, selection sqldb.Selection) *Comparer {
	return &Comparer{
		source: source, target: target, selection: selection, installDirs: installDirs(),
		alike: map[ddl.Object]forms{}, grants: map[ddl.Object]string{},
	}
}

// SearchOnlyPath makes the comparer look for pg_dump only on the PATH. It is for tests.
func (c *Comparer) SearchOnlyPath() { c.installDirs = nil }

// Digest implements [ddl.Comparer].
func (c *Comparer) Digest(ctx context.Context) (string, error) {
	digest, err := c.source.Value(ctx, digestQuery)
	if err != nil {
		return "", fmt.Errorf("look for migrations in %s: %w", c.source.Endpoint, err)
	}
	return digest, nil
}

// Compare implements [ddl.Comparer].
func (c *Comparer) Compare(ctx context.Context) (result *ddl.Comparison, err error) {
	err = c.compare(ctx, func(x *comparison) error {
		result = &ddl.Comparison{Objects: x.objects(), Differences: x.differences}
		return nil
	})
	return result, err
}

// compare compares the catalogs, and calls use while the connections are open.
func (c *Comparer) compare(ctx context.Context, use func(*comparison) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.connect(ctx, func(from, to *sqldb.DB) error {
		x := &comparison{Comparer: c, from: from, to: to, plans: map[*object]*plan{}, outgrown: map[*object]bool{}}
		if err := x.read(ctx); err != nil {
			return err
		}
		if x.run(ctx); x.err != nil || ctx.Err() != nil {
			return errors.Join(x.err, ctx.Err())
		}
		return use(x)
	})
}

func (c *Comparer) connect(ctx context.Context, use func(from, to *sqldb.DB) error) error {
	from, err := c.source.Clone(ctx)
	if err != nil {
		return err
	}
	defer from.Close(ctx)
	to, err := c.target.Clone(ctx)
	if err != nil {
		return err
	}
	defer to.Close(ctx)
	return use(from, to)
}

// read reads both catalogs. Each version has other keywords, so between two versions all names are quoted.
func (x *comparison) read(ctx context.Context) error {
	const versionQuery = "SELECT current_setting('server_version_num')::int / 10000"
	ours, sourceErr := x.from.Value(ctx, versionQuery)
	theirs, targetErr := x.to.Value(ctx, versionQuery)
	if err := errors.Join(sourceErr, targetErr); err != nil {
		return err
	}
	x.quotesAll = ours != theirs
	var reading sync.WaitGroup
	reading.Go(func() { x.want, sourceErr = readCatalog(ctx, x.from, x.settings(), x.selection) })
	x.have, targetErr = readCatalog(ctx, x.to, x.settings(), x.selection)
	reading.Wait()
	if err := errors.Join(sourceErr, targetErr); err != nil || !x.quotesAll {
		return err
	}
	for _, o := range slices.Concat(x.want.objects, x.have.objects) {
		o.unquoteJSON()
	}
	return nil
}

// settings makes a transaction print the same text in any database.
func (x *comparison) settings() string {
	return fmt.Sprintf("SET LOCAL search_path = ''; SET LOCAL standard_conforming_strings = on; SET LOCAL quote_all_identifiers = %t", x.quotesAll)
}

func quote(name string) string   { return sqldb.PostgreSQL.Quote(name) }
func literal(text string) string { return sqldb.PostgreSQL.Text(text) }

// transaction returns the statements of a difference that succeed or fail together.
func transaction(statements ...string) []string {
	var kept []string
	for _, statement := range statements {
		if statement = strings.TrimRight(statement, "; \n"); statement != "" {
			kept = append(kept, statement)
		}
	}
	return []string{strings.Join(kept, ";\n")}
}

// block returns a DO statement.
func block(body string) string {
	tag := "$weir$"
	for strings.Contains(body, tag) {
		tag = tag[:len(tag)-1] + "_$"
	}
	return "DO " + tag + " BEGIN " + body + "; END " + tag
}
