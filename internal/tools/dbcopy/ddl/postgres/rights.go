package postgres

import (
	"cmp"
	"context"
	_ "embed" // for the query
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// A SECURITY DEFINER routine and a view, also a materialized one, lend their owner's rights, and a foreign key is checked with those of its
// table's owner. Giving only such an object to its owner would break it, since the owner could not read the tables. So the cutover gives
// every object its owner and its privileges, as far as the target has the roles and the copy's user may. The rest stays that user's.

//go:embed rights.sql
var rightsQuery string

// rights are the roles of a server, and who owns and may use the objects of one database.
type rights struct {
	User     string
	Roles    map[string]*role
	Objects  []*owned
	Defaults []*owned // see [handover.giveDefaults]
}

type role struct {
	Super, Bypasses bool
	Givable         bool     // the copy's user can make it an owner, and still acts as the owner then
	Groups          []string // whose privileges it inherits
	Becomes         []string // by SET ROLE
}

type owned struct {
	Address, Owner  string
	What, Schema    string // as GRANT names them
	Column          string // if it stands for the privileges on one column
	Lends           bool   // it runs with its owner's rights
	Secured, Forced bool   // by row security
	Grants          []grant
	Policies        []string // the roles that they name

	object     *object // in the source's catalog
	twin       *owned  // in the target
	twinColumn *owned  // likewise, for a column
}

type grant struct {
	Role      string // "" for PUBLIC
	Privilege string
	Passes    bool
}

func (x *comparison) readRights(ctx context.Context, db *sqldb.DB) (*rights, error) {
	r, text := new(rights), ""
	err := db.Exec(ctx, "BEGIN; SET LOCAL enable_nestloop = off; "+x.settings())
	if err == nil {
		text, err = db.Value(ctx, rightsQuery)
	}
	if err == nil {
		err = json.Unmarshal([]byte(text), r)
	}
	if err = errors.Join(err, db.Exec(ctx, "ROLLBACK")); err != nil {
		return nil, fmt.Errorf("read the owners and privileges in %s: %w", db.Endpoint, err)
	}
	return r, nil
}

// acts reports whether a role has the privileges of another.
func (r *rights) acts(name, as string) bool {
	return name == as || r.Roles[name].Super || slices.Contains(r.Roles[name].Groups, as)
}

// isRestricted reports whether the policies of a table apply to a role.
func (r *rights) isRestricted(name, owner string, forced bool) bool {
	return !r.Roles[name].Bypasses && (forced || !r.acts(name, owner))
}

// handover plans the statements. It keeps the target's rights as they will be after those.
type handover struct {
	ours, theirs  *rights
	owners        []string // of the source's objects
	targetVersion int
	statements    []string

	revocations, returns []string // take them back
}

// ownersAndPrivileges lists what the target's roles lack, and the objects that will show other rows because they run as another role.
func (x *comparison) ownersAndPrivileges(ctx context.Context) ([]ddl.Difference, error) {
	ours, sourceErr := x.readRights(ctx, x.from)
	theirs, targetErr := x.readRights(ctx, x.to)
	if err := errors.Join(sourceErr, targetErr); err != nil {
		return nil, err
	}
	h := &handover{ours: ours, theirs: theirs, targetVersion: x.have.Version}
	twins, owners := map[[2]string]*owned{}, map[string]bool{}
	for _, o := range theirs.Objects {
		twins[[2]string{o.What, o.Column}] = o
	}
	ours.Objects = slices.DeleteFunc(ours.Objects, func(o *owned) bool {
		o.object, o.twin = x.want.find(o.Address, false), twins[[2]string{o.What, ""}]
		return o.object == nil || o.object.leftOut || o.object.twin == nil || o.twin == nil
	})
	for _, o := range ours.Objects {
		h.supplyOwner(o)
		owners[o.Owner] = true
	}
	h.owners = slices.Sorted(maps.Keys(owners))
	for _, o := range ours.Objects {
		if o.Column == "" {
			h.give(o, twins[[2]string{o.Schema, ""}])
			h.grant(o, o.twin)
		} else {
			o.twinColumn = cmp.Or(twins[[2]string{o.What, o.Column}], &owned{})
			h.grant(o, o.twinColumn)
		}
	}
	x.targetRights = theirs
	unchangeable := h.giveDefaults(twins)
	return slices.Concat(h.difference(x.from.Database), unchangeable, h.missingMemberships(), h.otherRows()), nil
}

// supplyOwner creates a missing role, without a login, rather than let its routine or its view on a secured table run as a superuser.
func (h *handover) supplyOwner(o *owned) {
	ours := h.ours.Roles[o.Owner]
	if !o.Lends || h.theirs.Roles[o.Owner] != nil || ours.Super || !h.theirs.Roles[h.theirs.User].Super || o.twin.Owner != h.theirs.User {
		return
	}
	if !o.object.isRoutine() && !slices.ContainsFunc(h.ours.Objects, func(table *owned) bool { return table.Secured && o.mayRead(table) }) {
		return
	}
	create := "CREATE ROLE " + quote(o.Owner) + " NOLOGIN"
	if ours.Bypasses {
		create += " BYPASSRLS"
	}
	h.statements, h.theirs.Roles[o.Owner] = append(h.statements, create), &role{Bypasses: ours.Bypasses, Givable: true}
}

// mayRead reports whether a view or a routine may read a table with its owner's rights. The catalog does not know what a routine reads.
func (o *owned) mayRead(table *owned) bool {
	if o.object.Kind == materializedKind {
		return o.object.mayQuery(table.object)
	}
	return o.object.isRoutine() || slices.ContainsFunc(o.object.needs, func(other *object) bool { return other.top() == table.object })
}

// give changes the owner of an object, unless the user has chosen one. Only a superuser can give it to a role that may not create it.
func (h *handover) give(o, schema *owned) {
	user, owner := h.theirs.User, h.theirs.Roles[o.Owner]
	if o.twin.Owner != user || o.Owner == user || owner == nil || !owner.Givable {
		return
	}
	mayCreate := func(g grant) bool { return g.Privilege == "CREATE" && (g.Role == "" || h.theirs.acts(o.Owner, g.Role)) }
	if schema != nil && !h.theirs.Roles[user].Super && !h.theirs.acts(o.Owner, schema.Owner) && !slices.ContainsFunc(schema.Grants, mayCreate) {
		return
	}
	h.statements, h.returns = append(h.statements, "ALTER "+o.What+" OWNER TO "+quote(o.Owner)), append(h.returns, "ALTER "+o.What+" OWNER TO "+quote(user))
	o.twin.Owner = o.Owner
	o.twin.Grants = slices.DeleteFunc(o.twin.Grants, func(g grant) bool { return g.Role == user })
}

// withHeirs returns a role and the owners that have its privileges only in the source. Memberships belong to the server, so those get the
// privileges directly. So does the owner of the source's database.
func (h *handover) withHeirs(name string) []string {
	roles := []string{name}
	heirs := h.owners
	if name == databaseOwner {
		heirs = slices.DeleteFunc(slices.Collect(maps.Keys(h.ours.Roles)), func(r string) bool { return h.ours.Roles[r].Super })
	}
	for _, owner := range heirs {
		if name != "" && h.ours.acts(owner, name) && h.theirs.Roles[owner] != nil && !h.theirs.acts(owner, name) {
			roles = append(roles, owner)
		}
	}
	return roles
}

// grant gives an object its privileges, if the copy's user may.
func (h *handover) grant(o, theirs *owned) {
	if h.theirs.acts(h.theirs.User, o.twin.Owner) {
		statements, undo := h.align("", o, theirs)
		h.statements, h.revocations = append(h.statements, statements...), append(h.revocations, undo...)
	}
}

// align returns the statements that add the privileges that the target lacks, and that remove those which PostgreSQL gives to everybody
// unasked, if the source has done so. Any other privilege of the target is the user's.
func (h *handover) align(prefix string, o, theirs *owned) (statements, undo []string) {
	const withMaintain = 17
	lacking := map[grant][]string{}
	for _, g := range o.Grants {
		for _, g.Role = range h.withHeirs(g.Role) {
			isNeeded := g.Role == "" || h.theirs.Roles[g.Role] != nil && !h.theirs.acts(g.Role, o.twin.Owner)
			if isNeeded && !slices.Contains(theirs.Grants, g) && (g.Privilege != "MAINTAIN" || h.targetVersion >= withMaintain) {
				key, privilege := grant{Role: g.Role, Passes: g.Passes}, g.Privilege
				if o.Column != "" {
					privilege += " (" + o.Column + ")"
				}
				theirs.Grants, lacking[key] = append(theirs.Grants, g), append(lacking[key], privilege)
			}
		}
	}
	for g, privileges := range lacking {
		what, whom := strings.Join(privileges, ", ")+" ON "+o.What, grantee(g.Role)
		statements = append(statements, prefix+"GRANT "+what+" TO "+whom+map[bool]string{true: " WITH GRANT OPTION"}[g.Passes])
		undo = append(undo, prefix+"REVOKE "+what+" FROM "+whom)
	}
	theirs.Grants = slices.DeleteFunc(theirs.Grants, func(g grant) bool {
		isRevoked := g.Role == "" && o.startsOpen() && !slices.Contains(o.Grants, g)
		if what := g.Privilege + " ON " + o.What; isRevoked {
			statements, undo = append(statements, prefix+"REVOKE "+what+" FROM PUBLIC"), append(undo, prefix+"GRANT "+what+" TO PUBLIC")
		}
		return isRevoked
	})
	return statements, undo
}

// startsOpen reports whether PUBLIC has privileges on such an object without a GRANT.
func (o *owned) startsOpen() bool {
	kind, name, _ := strings.Cut(o.What, " ")
	return kind == "ROUTINE" || kind == "TYPE" || kind == "SCHEMA" && strings.Trim(name, `"`) == "public" ||
		o.Schema == "" && (kind == "FUNCTIONS" || kind == "TYPES")
}

func grantee(role string) string {
	if role == "" {
		return "PUBLIC"
	}
	return quote(role)
}

// difference returns the statements in transactions that have room for their locks. They are taken back with the cutover, since a sequence
// that a migration adds must have the owner of its table.
func (h *handover) difference(database string) []ddl.Difference {
	if len(h.statements) == 0 {
		return nil
	}
	d := ddl.Difference{Object: ddl.Object{Kind: "owners and privileges", Name: database}, Phase: ddl.Cutover}
	for some := range slices.Chunk(h.statements, objectsPerStep) {
		d.Statements = append(d.Statements, transaction(some...)...)
	}
	for some := range slices.Chunk(slices.Concat(h.revocations, h.returns), objectsPerStep) {
		for i, statement := range some { // the role may not have been created yet
			some[i] = block(statement + "; EXCEPTION WHEN undefined_object THEN NULL")
		}
		d.Undo = append(d.Undo, transaction(some...)...)
	}
	return []ddl.Difference{d}
}

// otherRows lists the routines and views to which row security applies in only one of the databases.
func (h *handover) otherRows() (differences []ddl.Difference) {
	secured := slices.DeleteFunc(slices.Clone(h.ours.Objects), func(o *owned) bool { return !o.Secured })
	for _, o := range h.ours.Objects {
		i := slices.IndexFunc(secured, func(table *owned) bool {
			return o.Lends && o.mayRead(table) &&
				h.ours.isRestricted(o.Owner, table.Owner, table.Forced) != h.theirs.isRestricted(o.twin.Owner, table.twin.Owner, table.Forced)
		})
		if i >= 0 {
			differences = append(differences, ddl.Difference{Object: o.object.Object, Phase: ddl.Cutover, Obstacle: fmt.Sprintf(
				"it runs as %s in the source and as %s in the target, and the row security of %s applies to only one of them; "+
					"create the role %[1]s in the target as it is in the source, and grant it to %[4]s", o.Owner, o.twin.Owner, secured[i].object.Name, h.theirs.User)})
		}
	}
	return differences
}

// largeObjectRightsQuery lists the owner of some large objects, with "" as the privilege, and what others may do with them.
const largeObjectRightsQuery = `SELECT oid, pg_get_userbyid(lomowner), '' FROM pg_largeobject_metadata WHERE oid IN (%s)
	UNION ALL SELECT oid, CASE grantee WHEN 0 THEN '' ELSE pg_get_userbyid(grantee) END, privilege_type
	FROM pg_largeobject_metadata, aclexplode(nullif(lomacl, '{}')) WHERE oid IN (%[1]s) AND grantee <> lomowner`

// forLargeObjects returns the statements that give new large objects of the target their owners and privileges.
func (r *rights) forLargeObjects(ctx context.Context, from *sqldb.DB, ids string) (string, error) {
	rows, err := from.Rows(ctx, fmt.Sprintf(largeObjectRightsQuery, ids))
	var statements strings.Builder
	for _, row := range rows {
		switch id, name, privilege := row[0], row[1], row[2]; {
		case name == r.User, name != "" && r.Roles[name] == nil:
		case privilege == "" && r.Roles[name].Givable:
			fmt.Fprintf(&statements, "ALTER LARGE OBJECT %s OWNER TO %s; ", id, quote(name))
		default:
			fmt.Fprintf(&statements, "GRANT %s ON LARGE OBJECT %s TO %s; ", cmp.Or(privilege, "ALL"), id, grantee(name))
		}
	}
	return statements.String(), err
}
