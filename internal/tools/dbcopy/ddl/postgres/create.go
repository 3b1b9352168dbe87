package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// create lists an object that the target lacks.
func (x *comparison) create(ctx context.Context, o *object) {
	switch {
	case x.comesWithOwner(ctx, o):
		x.plans[o] = x.plans[o.top()]
		return
	case o.Kind == ddl.Table:
		x.createTable(ctx, o)
		return
	case o.Kind == ddl.Column && o.ancestor() != nil: // ALTER TABLE passes it on
		x.plans[o] = x.planAfter(o, ddl.Open, o.needs)
		return
	}
	p := x.planAfter(o, x.phaseOf(ctx, o), o.needs)
	d := difference(o, p.phase)
	var statement string
	if o.Kind == typeKind && x.suitsDump(ctx, o) {
		p.fromDump, statement = true, x.entries(ctx, o)
	} else {
		statement, d.Obstacle = x.creation(ctx, o)
	}
	if occupant := x.have.relations[o.Relation]; occupant != nil && occupant.Kind == ddl.Table { // the sink may still write it
		p.phase = ddl.Cutover
	}
	d.Missing, d.Brings = true, o.owner == nil && x.grants[o.Object] == "" // one with grants is the same as before
	x.setStatements(o, &d, statement)
	x.submit(o, p, d)
}

// phaseOf returns the earliest phase for an object of the source.
func (x *comparison) phaseOf(ctx context.Context, o *object) ddl.Phase {
	isIndex := o.Ident != "" && o.Relation != ""
	switch top := o.top(); {
	case isIndex && top.Kind != ddl.Table: // a materialized view is filled in the cutover
		return ddl.Open
	case o.Kind == primaryKeyKind, o.Key != nil && slices.Equal(o.Key, x.keyOf(ctx, o.root())):
		return ddl.Loaded
	case !isIndex && top.twin == nil && o.Phase == ddl.Current: // it holds for all rows that a new table will get
		return ddl.Open
	case o.Kind == notNullKind && slices.Contains(x.keyOf(ctx, o.root()), o.owner.ownName()):
		return ddl.Loaded
	}
	return o.Phase
}

// keyOf returns the sorted columns by which change capture identifies the rows of a table.
func (x *comparison) keyOf(ctx context.Context, table *object) []string {
	if x.keys == nil {
		x.keys = map[sqldb.Name][]string{}
		catalog, err := x.from.Catalog(ctx)
		if err != nil {
			x.err = err
			return nil
		}
		for _, t := range catalog.Tables {
			x.keys[t.Name] = slices.Sorted(slices.Values(t.Key()))
		}
	}
	return x.keys[table.Table]
}

// creation returns the statements that create an object, or why the target cannot have it.
func (x *comparison) creation(ctx context.Context, o *object) (statements, obstacle string) {
	if statements = o.Create; o.Kind == ddl.Column {
		statements = addColumn(o)
	} else if statements == "" {
		statements = withoutBodyChecks(o, x.entries(ctx, o))
	}
	unknownRole := slices.IndexFunc(o.Roles, func(role string) bool { return !slices.Contains(x.have.Roles, role) })
	switch {
	case o.Obstacle != "":
		return "", o.Obstacle
	case statements == "" && x.dump.problem != "":
		return "", x.dump.problem
	case statements == "":
		return "", "pg_dump has not listed it; unless the source has just dropped it, create it yourself"
	case unknownRole >= 0:
		return "", lacksRole(o.Roles[unknownRole])
	case o.Kind == extensionKind && x.have.Extensions[o.Name] == "":
		return "", "it is not installed on the target's server; install its package there"
	}
	if o.Privileged && !x.have.Superuser {
		_, err := x.try(ctx, statements, "")
		if why := refusalOf(err, insufficientPrivilege); why != "" {
			return "", fmt.Sprintf("the target's user may not create it (%s); let a superuser create it, as pg_dump --schema-only shows it", why)
		}
	}
	return transaction(x.vacate(o), statements, x.grants[o.Object])[0], ""
}

func lacksRole(name string) string {
	return "the target's server lacks a role that it names. Run there: CREATE ROLE " + quote(name)
}

// Error codes of the server.
const (
	insufficientPrivilege = "42501"
	invalidParameterValue = "22023"
)

// refusalOf returns the server's message if an error has one of some codes, or "".
func refusalOf(err error, codes ...string) string {
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && slices.Contains(codes, refusal.Code) {
		return refusal.Message
	}
	return ""
}

// withoutBodyChecks lets a function be created before what its body uses, which is not in pg_depend.
func withoutBodyChecks(o *object, statement string) string {
	if statement == "" || o.Kind != "function" && o.Kind != "procedure" {
		return statement
	}
	return "SET LOCAL check_function_bodies = off;\n" + statement
}

// setStatements gives a difference the statements that create an object or replace it.
func (x *comparison) setStatements(o *object, d *ddl.Difference, statements ...string) {
	c, made, statements := x.Comparer, forms{source: o.Definition}, transaction(statements...)
	name := o.Object
	remember := func(context.Context) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.alike[name] = made
		return nil
	}
	if d.Statements, d.Then = statements, remember; o.Secret {
		run := c.secretly(statements[0])
		d.Statements, d.Then = nil, func(ctx context.Context) error {
			if err := run(ctx); err != nil {
				return err
			}
			return remember(ctx)
		}
	}
}

// secretly returns a step that runs a statement which may have a password. Those of a difference are shown in plans and errors.
func (c *Comparer) secretly(statement string) func(context.Context) error {
	return func(ctx context.Context) error {
		return c.connect(ctx, func(_, to *sqldb.DB) error { return errors.Unwrap(to.Exec(ctx, statement)) })
	}
}

func (x *comparison) archive(ctx context.Context) archive {
	if x.dump == nil {
		x.dump = x.dumpSource(ctx, x.from, x.want, x.quotesAll)
	}
	return x.dump.entries
}

// entries returns pg_dump's statements for an object, or "".
func (x *comparison) entries(ctx context.Context, o *object) string {
	entries := x.archive(ctx)[o.Address]
	if o.Kind == viewKind && len(entries) > 0 { // where pg_dump defers its query, the entry only has a placeholder
		return o.Alter
	}
	var statements []string
	for _, e := range entries {
		if e.kind != "SHELL TYPE" {
			statements = append(statements, e.statements)
		}
	}
	return transaction(statements...)[0]
}

// inlineParts returns the parts of a table or a type that its statement creates.
func (x *comparison) inlineParts(ctx context.Context, o *object) (parts []*object) {
	for _, part := range o.parts {
		if x.isInline(ctx, part) {
			parts = append(append(parts, part), x.inlineParts(ctx, part)...)
		}
	}
	return parts
}

func (x *comparison) isInline(ctx context.Context, o *object) bool {
	const separateAttachments = 14
	entries := x.archive(ctx)
	return o.Inline && len(entries[o.Address]) == 0 || o.Kind == partitionKind && entries != nil && x.dump.version < separateAttachments
}

func (x *comparison) comesWithOwner(ctx context.Context, o *object) bool {
	p := x.plans[o.top()]
	// pg_dump leaves it to the parent what a child's column has, or adds entries without an address.
	isInherited := o.owner != nil && o.owner.Inherited && !o.owner.Local && o.top().parent == nil
	return o.owner != nil && o.top().twin == nil && p != nil && p.fromDump && !isInherited && x.isInline(ctx, o)
}

// needsWithParts returns what must precede the statement for an object of the source.
func (x *comparison) needsWithParts(ctx context.Context, o *object) []*object {
	if o.Kind != ddl.Table && o.Kind != typeKind || o.leftOut || o.twin != nil && !x.outgrown[o] || len(o.parts) == 0 {
		return o.needs
	}
	parts := o.partsOf(ddl.Column)
	if x.archive(ctx) != nil {
		parts = x.inlineParts(ctx, o)
	}
	needs := slices.Clone(o.needs)
	for _, part := range parts {
		for _, other := range part.needs {
			if other.top() != o {
				needs = append(needs, other)
			}
		}
	}
	return needs
}

// withDomainParts adds the constraints of the domains that an object needs. The server takes none once a column has an array of one.
func withDomainParts(o *object, needs []*object) []*object {
	for _, other := range needs {
		if other.Kind == typeKind && other != o.top() {
			needs = slices.Concat(needs, other.parts)
		}
	}
	return needs
}

// suitsDump reports whether pg_dump's statement for a table or a type will work. Otherwise it is created bare, and its parts follow.
func (x *comparison) suitsDump(ctx context.Context, o *object) bool {
	isLate := func(other *object) bool {
		p := x.plans[other]
		return other.leftOut || other.twin == nil && p != nil && (p.blocker != nil || p.phase > ddl.Open)
	}
	return x.entries(ctx, o) != "" && !slices.ContainsFunc(x.inlineParts(ctx, o), isLate) && !slices.ContainsFunc(x.needsWithParts(ctx, o), isLate)
}

// formerPrefix begins the name of an object that has made room for another one, and will be dropped.
const formerPrefix = "weir_former_"

// vacate returns the statement that frees the name of an object, or "". A renamed table, for one, keeps the names of its indexes.
func (x *comparison) vacate(o *object) string {
	occupant := x.have.relations[o.Relation]
	if occupant == nil || occupant == o.twin || occupant.owner == nil && occupant.Object != o.Object && o.Kind != identityKind {
		return ""
	}
	return "ALTER TABLE IF EXISTS " + o.Relation + " RENAME TO " + formerName(occupant)
}

func formerName(o *object) string { return formerPrefix + strings.ReplaceAll(o.Address, "/", "_") }

func creations(objects []*object) (statements []string) {
	for _, o := range objects {
		statements = append(statements, o.Create)
	}
	return statements
}
