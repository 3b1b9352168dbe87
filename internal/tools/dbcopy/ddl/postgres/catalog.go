package postgres

import (
	"context"
	_ "embed" // for the queries
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

//go:embed objects.sql
var objectQueries string

// The kinds that the code treats in a way of their own, beside those of package ddl.
const (
	commentKind        = "comment"
	defaultKind        = "default"
	eventTriggerKind   = "event trigger"
	extensionKind      = "extension"
	forcedSecurityKind = "forced row security"
	foreignKeyKind     = "foreign key"
	identityKind       = "identity"
	inheritanceKind    = "inheritance"
	materializedKind   = "materialized view"
	notNullKind        = "not null"
	partitionKind      = "partition" // the attachment of a table to its parent
	primaryKeyKind     = "primary key"
	rowSecurityKind    = "row security"
	sequenceKind       = "sequence"
	sequenceOwnerKind  = "sequence owner"
	typeKind           = "type"
	viewKind           = "view"
)

// object is something in a catalog that can differ by itself, such as a table, a column, its default or a comment. objects.sql fills
// the exported fields. Names in statements are quoted and qualified.
type object struct {
	ddl.Object
	Address string   // "" for a mere property of its owner
	Owner   string   // the address of the object that it is part of, and is dropped with
	Needs   []string // addresses, beside those in pg_depend

	// Two objects are equal if their definitions are. The server may print the same expression in several ways, so those in the
	// definition are listed, with the FROM item in which they are valid.
	Definition  string
	Expressions []string
	From        string

	Create     string // "" if only pg_dump knows it
	Overwrites bool   // Create also replaces another form of it
	Alter      string // replaces another form whose signature is the beginning of its own
	Signature  []string
	Drop       string
	Grants     string // restores the owner and the privileges that Drop loses

	Phase, DropPhase ddl.Phase
	Inline           bool     // pg_dump's statement for its table or type has it, unless it has an entry of its own
	Implied          bool     // it is never the user's own, since it changes what its owner does
	Disturbs         bool     // it rejects rows that the source has
	Acts             bool     // it acts when the sink writes, unless that is a replica
	Privileged       bool     // not every owner of a database may create it
	Secret           bool     // its statement may have a password
	Roles            []string // that it names
	Obstacle         string   // why it can be neither created nor compared

	Quoted   string // the name of a table or a type
	Ident    string // the unqualified name of a column, an index or a constraint
	Relation string // the name that it takes among tables, indexes, views and sequences

	// Of tables.
	Table      sqldb.Name
	Bound      string
	Unreadable bool
	// Of columns. Their definition is only the clause that generates them.
	Type, Base       string
	Modifier         int
	OldRows          string // the literal for the rows that are older than the column
	Inherited, Local bool
	// Of indexes.
	Key    []string // the columns that it makes unique, sorted
	Parent string   // the index that it is a partition of
	// Of types.
	Schema     string // quoted
	Labels     []string
	Attributes []attribute
	// Of extensions.
	Version string
	// Of materialized views.
	Populated bool

	owner             *object
	parts             []*object
	needs, dependents []*object // an object needs its owner
	parent            *object   // of a partition
	dividesTable      bool      // a column is in the partition key

	twin    *object // its counterpart in the other catalog
	leftOut bool    // of the selection
}

type attribute struct{ Ident, Type string }

// top returns the table, view or type that an object is part of, or else the object.
func (o *object) top() *object {
	for o.owner != nil {
		o = o.owner
	}
	return o
}

// root is [object.top], but goes on from a partition to the table that the copy knows.
func (o *object) root() *object {
	for o = o.top(); o.parent != nil; {
		o = o.parent
	}
	return o
}

// isIn reports whether an object is dropped with another, as its part or partition.
func (o *object) isIn(other *object) bool {
	return o != nil && (o == other || o.owner.isIn(other) || o.parent.isIn(other))
}

func (o *object) partsOf(kind string) []*object {
	return slices.DeleteFunc(slices.Clone(o.parts), func(p *object) bool { return p.Kind != kind })
}

func (o *object) part(kind string) *object {
	if i := slices.IndexFunc(o.parts, func(p *object) bool { return p.Kind == kind }); i >= 0 {
		return o.parts[i]
	}
	return nil
}

// ancestor returns the column that a column is inherited from, or nil.
func (o *object) ancestor() *object {
	for _, other := range o.needs {
		if o.Inherited && other.Kind == ddl.Column && other.owner != o.owner && !other.leftOut {
			return other
		}
	}
	return nil
}

// ownName returns the name of a column without that of its table.
func (o *object) ownName() string { return o.Name[len(o.owner.Name)+1:] }

func (o *object) isGenerated() bool { return o.Kind == ddl.Column && o.Definition != "" }

func (o *object) holdsValues() bool {
	return o.Kind == ddl.Table || o.Kind == ddl.Column && !o.isGenerated()
}

func (o *object) need(other *object) {
	if other != nil && other != o && !slices.Contains(o.needs, other) {
		o.needs, other.dependents = append(o.needs, other), append(other.dependents, o)
	}
}

// catalog has the objects of a database, without those of extensions and Weir's own.
type catalog struct {
	Version    int // the major one
	Superuser  bool
	Roles      []string
	Extensions map[string]string // the versions that the server would create
	Locale     locale
	Escapes    bool // its sessions begin without standard_conforming_strings

	digest    string
	objects   []*object
	byName    map[ddl.Object]*object
	byAddress map[string]*object
	relations map[string]*object
	aliases   map[string]alias
}

// alias leads from a row of a catalog that is not an object, such as the row type of a table, to the one that it stands for.
type alias struct {
	address     string
	isExtension bool
}

const aboutQuery = `SELECT json_build_object('version', current_setting('server_version_num')::int / 10000,
	'superuser', current_setting('is_superuser')::bool, 'roles', ARRAY(SELECT rolname FROM pg_roles),
	'extensions', (SELECT json_object_agg(name, default_version) FROM pg_available_extensions),
	'locale', json_build_object('encoding', getdatabaseencoding(), 'icu', to_jsonb(d) ->> 'datlocprovider' = 'i',
		'collation', concat_ws(' ', coalesce(own, datcollate), to_jsonb(d) ->> 'daticurules'), 'ctype', coalesce(own, datctype),
		'order', (SELECT string_agg(t, ',' ORDER BY t) FROM unnest('{a,A,b,B,ab,a b,a-b,a_b,a c,a-a,aB,_a,1-1,11,2,10,ch,d,aa,z}'::text[]) t),
		'upper', CASE getdatabaseencoding() WHEN 'UTF8' THEN upper(convert_from(decode('c39fc3a469', 'hex'), 'UTF8') COLLATE "default") END),
	'escapes', (SELECT reset_val = 'off' FROM pg_settings WHERE name = 'standard_conforming_strings'))
	FROM pg_database d CROSS JOIN LATERAL (SELECT CASE WHEN to_jsonb(d) ->> 'datlocprovider' <> 'c'
		THEN coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale') END) l(own)
	WHERE datname = current_database()`

// A sequence that a column owns does not need that column, which usually needs the sequence.
const dependenciesQuery = `SELECT concat_ws('/', classid::bigint, objid, nullif(objsubid, 0)),
	concat_ws('/', refclassid::bigint, refobjid, nullif(refobjsubid, 0)), deptype FROM pg_depend
	WHERE objid >= 16384 AND NOT (classid = 1259 AND deptype = 'a' AND objid IN (SELECT seqrelid FROM pg_sequence))`

func readCatalog(ctx context.Context, db *sqldb.DB, settings string, selection sqldb.Selection) (c *catalog, err error) {
	err = db.Yielding(ctx, func() (err error) {
		if c, err = readSnapshot(ctx, db, "SET LOCAL lock_timeout = '50ms'; "+settings, selection); err != nil {
			_ = db.Exec(ctx, "ROLLBACK") // a broken connection has none open
		}
		return err
	})
	return c, err
}

// readSnapshot reads a database in one snapshot. After an error, its transaction is still open.
func readSnapshot(ctx context.Context, db *sqldb.DB, settings string, selection sqldb.Selection) (_ *catalog, err error) {
	// The planner's estimates are far too low after many tables were created, and its nested loops then take minutes.
	if err := db.Exec(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ; SET LOCAL enable_nestloop = off; "+settings); err != nil {
		return nil, err
	}
	c := &catalog{aliases: map[string]alias{}}
	about, err := db.Value(ctx, aboutQuery)
	if err == nil {
		err = json.Unmarshal([]byte(about), c)
	}
	if err == nil {
		c.digest, err = db.Value(ctx, digestQuery)
	}
	for _, query := range queriesFor(c.Version) {
		if err != nil {
			break
		}
		err = db.Each(ctx, query, func(row [][]byte) error {
			o := new(object)
			c.objects = append(c.objects, o)
			return json.Unmarshal(row[0], o)
		})
	}
	var dependencies [][]string
	if err == nil {
		dependencies, err = db.Rows(ctx, dependenciesQuery)
	}
	if err == nil {
		err = db.Exec(ctx, "COMMIT")
	}
	if err != nil {
		return nil, fmt.Errorf("read the catalog of %s: %w", db.Endpoint, err)
	}
	c.link(dependencies, selection)
	return c, nil
}

// queriesFor returns the queries of objects.sql for a version of the server. Their rows are JSON.
func queriesFor(version int) (queries []string) {
	choice := regexp.MustCompile(`@(\d+)\{([^}]*)\}\{([^}]*)\}`)
	blocks := strings.Split(choice.ReplaceAllStringFunc(objectQueries, func(text string) string {
		parts := choice.FindStringSubmatch(text)
		if since, _ := strconv.Atoi(parts[1]); version >= since {
			return parts[2]
		}
		return parts[3]
	}), "\n\n")
	for _, block := range blocks[1:] {
		queries = append(queries, blocks[0]+"\nSELECT to_json(x) FROM (\n"+block+"\n) x")
	}
	return queries
}

// link connects the objects, and removes those whose owner is not among them.
func (c *catalog) link(dependencies [][]string, selection sqldb.Selection) {
	for _, d := range dependencies {
		if d[2] == "i" || d[2] == "e" {
			c.aliases[d[0]] = alias{d[1], d[2] == "e"}
		}
	}
	c.index()
	for _, o := range c.objects {
		if o.Owner != "" {
			o.owner = c.find(o.Owner, false)
		}
	}
	c.remove(func(o *object) bool { return o.top().Owner != "" || sqldb.IsInternal(o.top().Table.Table) })
	for _, o := range c.objects {
		if o.need(o.owner); o.owner != nil {
			o.owner.parts = append(o.owner.parts, o)
		}
		for _, address := range o.Needs {
			o.need(c.find(address, true))
		}
	}
	for _, d := range dependencies {
		c.addDependency(d[0], d[1], d[2] == "i")
	}
	for _, o := range c.objects {
		c.linkToParent(o)
	}
	c.leaveOut(selection)
	c.remove(isInheritedNotNull)
	for _, o := range c.objects {
		o.needNotNulls()
	}
}

func (c *catalog) addDependency(address, needed string, isInternal bool) {
	from, to := c.find(address, false), c.find(needed, true)
	if from == nil || to == nil {
		return
	}
	if isInternal && from.Kind == ddl.Column && from.Address == address {
		from.dividesTable = true
	}
	if !to.isIn(from) {
		from.need(to)
	}
}

// isInheritedNotNull reports whether an object is a NOT NULL that ALTER TABLE passes on from a parent.
func isInheritedNotNull(o *object) bool {
	return o.Kind == notNullKind && o.owner.ancestor() != nil && o.owner.ancestor().part(notNullKind) != nil
}

func (c *catalog) remove(isGone func(*object) bool) {
	c.objects = slices.DeleteFunc(c.objects, isGone)
	c.index()
}

func (c *catalog) index() {
	c.byName, c.byAddress, c.relations = make(map[ddl.Object]*object, len(c.objects)), make(map[string]*object, len(c.objects)), map[string]*object{}
	for _, o := range c.objects {
		c.byName[o.Object], c.byAddress[o.Address], c.relations[o.Relation] = o, o, o
	}
	delete(c.byAddress, "")
	delete(c.relations, "")
}

// find returns the object that an address stands for, or nil. That of an extension's member is the extension, if at all.
func (c *catalog) find(address string, orExtension bool) *object {
	for {
		if o := c.byAddress[address]; o != nil {
			return o
		}
		switch a, ok := c.aliases[address]; {
		case ok && (orExtension || !a.isExtension):
			address = a.address
		case strings.Count(address, "/") == 2: // a column of a view or a type
			address = address[:strings.LastIndexByte(address, '/')]
		default:
			return nil
		}
	}
}

// linkToParent connects a partition or a child, and its columns, to the parent. It ignores the other kinds of objects.
func (c *catalog) linkToParent(o *object) {
	if o.Kind != partitionKind && o.Kind != inheritanceKind || len(o.needs) < 2 { // the parent may be an extension's
		return
	}
	child, parent := o.owner, o.needs[1]
	if o.Kind == partitionKind && parent.Kind == ddl.Table {
		child.parent = parent
	}
	for _, column := range child.partsOf(ddl.Column) {
		column.need(c.byName[ddl.Object{Kind: ddl.Column, Name: parent.Name + "." + column.ownName()}])
	}
}

// needNotNulls adds dependencies that pg_depend lacks.
func (o *object) needNotNulls() {
	if o.Kind != identityKind && o.Kind != primaryKeyKind {
		return
	}
	for _, column := range o.needs {
		if notNull := column.part(notNullKind); notNull != nil && !isInheritedNotNull(notNull) {
			o.need(notNull)
		}
	}
}

// sorted returns the objects so that each follows those that it needs, and otherwise in the order of the catalog. In a cycle, the first
// object is last.
func (c *catalog) sorted(needs func(*object) []*object) []*object {
	order, seen := make([]*object, 0, len(c.objects)), make(map[*object]bool, len(c.objects))
	var visit func(*object)
	visit = func(o *object) {
		if seen[o] {
			return
		}
		seen[o] = true
		for _, other := range needs(o) {
			visit(other)
		}
		order = append(order, o)
	}
	for _, o := range c.objects {
		visit(o)
	}
	return order
}

func needsOf(o *object) []*object { return o.needs }
