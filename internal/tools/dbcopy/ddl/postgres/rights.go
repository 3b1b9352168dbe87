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
// every object its owner and its privileges, as far as the target has the roles. It lists what the copy's user may not give to those.

//go:embed rights.sql
var rightsQuery string

// rights are the roles of a server, and who owns and may use the objects of one database.
type rights struct {
	User     string
	Roles    map[string]*role
	Objects  []*owned
	Defaults []*owned // see [handover.giveDefaults]
	Database *owned
}

type role struct {
	Super, Bypasses bool
	Login           bool
	Givable         bool     // the copy's user can make it an owner, and still acts as the owner then
	Groups          []string // whose privileges it inherits
	Becomes         []string // by SET ROLE
	Starts          string   // the role that its sessions in this database set by themselves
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
	isBrought  bool    // the copy has created its twin
	revoked    []grant // by the statements, and so from its columns too
	twin       *owned  // in the target
	twinColumn *owned  // likewise, for a column
}

type grant struct {
	Role      string // "" for PUBLIC
	Privilege string
	Passes    bool // it stands for the grant option alone, so the privilege is another grant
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
	for _, o := range slices.Concat(r.Objects, r.Defaults, []*owned{r.Database}) {
		for _, g := range o.Grants {
			if g.Passes {
				o.Grants = append(o.Grants, grant{Role: g.Role, Privilege: g.Privilege})
			}
		}
	}
	return r, nil
}

// acts reports whether a role has the privileges of another.
func (r *rights) acts(name, as string) bool {
	return name == as || r.Roles[name].Super || slices.Contains(r.Roles[name].Groups, as)
}

// isGranted reports whether some grants give a role a privilege, directly, through a group or through PUBLIC.
func (r *rights) isGranted(grants []grant, g grant) bool {
	return slices.ContainsFunc(grants, func(held grant) bool {
		return held.Privilege == g.Privilege && held.Passes == g.Passes && (held.Role == "" || g.Role != "" && r.acts(g.Role, held.Role))
	})
}

// isRestricted reports whether the policies of a table apply to a role.
func (r *rights) isRestricted(name, owner string, forced bool) bool {
	return !r.Roles[name].Bypasses && (forced || !r.acts(name, owner))
}

// handover plans the statements. It keeps the target's rights as they will be after those.
type handover struct {
	ours, theirs  *rights
	owners        []string // of the source's objects
	sourceVersion int
	targetVersion int
	statements    []string

	revocations, returns []string // take them back

	obstacles []ddl.Difference // what the copy's user may not give or revoke
}

// ownersAndPrivileges lists how the target's privileges differ, and the objects that will show other rows because they run as another role.
func (x *comparison) ownersAndPrivileges(ctx context.Context) ([]ddl.Difference, error) {
	ours, sourceErr := x.readRights(ctx, x.from)
	theirs, targetErr := x.readRights(ctx, x.to)
	facts, ledgerErr := ddl.CreatedByCopies(ctx, x.to)
	if err := errors.Join(sourceErr, targetErr, ledgerErr); err != nil {
		return nil, err
	}
	h := &handover{ours: ours, theirs: theirs, sourceVersion: x.want.Version, targetVersion: x.have.Version}
	twins, owners := map[[2]string]*owned{}, map[string]bool{}
	for _, o := range theirs.Objects {
		twins[[2]string{o.What, o.Column}] = o
	}
	ours.Objects = slices.DeleteFunc(ours.Objects, func(o *owned) bool {
		o.object, o.twin = x.want.find(o.Address, false), twins[[2]string{o.What, ""}]
		return o.object == nil || o.object.leftOut || o.object.twin == nil || o.twin == nil
	})
	h.addBareColumns()
	for _, o := range ours.Objects {
		o.isBrought = facts[o.object.root().Object].Created
		h.supplyOwner(o)
		owners[o.Owner] = true
	}
	h.owners = slices.Sorted(maps.Keys(owners))
	for _, o := range ours.Objects {
		if o.Column == "" {
			h.give(o, twins[[2]string{o.Schema, ""}])
			h.grant(o.object.Name, o, o.twin)
		} else {
			o.twinColumn = cmp.Or(twins[[2]string{o.What, o.Column}], &owned{})
			h.grant(o.object.Name, o, o.twinColumn)
		}
	}
	h.grantDatabase(x.from.Database)
	x.targetRights = theirs
	unchangeable := h.giveDefaults(twins)
	return slices.Concat(h.difference(x.from.Database), h.obstacles, unchangeable, h.missingMemberships(), h.missingStarts(x.to.Database), h.otherRows()), nil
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

// give changes the owner of an object, unless the user has chosen one. Only a superuser can give it to a role that may not create it, so
// that role gets the privilege for the time of the statement.
func (h *handover) give(o, schema *owned) {
	user, owner := h.theirs.User, h.theirs.Roles[o.Owner]
	if o.twin.Owner != user || o.Owner == user || owner == nil {
		return
	} else if !owner.Givable {
		h.listOwner(o, "GRANT "+quote(o.Owner)+" TO "+quote(user))
		return
	}
	statement := "ALTER " + o.What + " OWNER TO " + quote(o.Owner)
	if schema != nil && !h.mayCreateIn(schema, o.Owner) {
		lend := "GRANT CREATE ON " + schema.What + " TO " + quote(o.Owner)
		if !h.theirs.acts(user, schema.Owner) {
			h.listOwner(o, lend)
			return
		}
		statement = lend + "; " + statement + "; REVOKE CREATE ON " + schema.What + " FROM " + quote(o.Owner)
	}
	h.statements, h.returns = append(h.statements, statement), append(h.returns, "ALTER "+o.What+" OWNER TO "+quote(user))
	o.twin.Owner = o.Owner
	for i, g := range o.twin.Grants {
		if g.Role == user {
			o.twin.Grants[i].Role = o.Owner
		}
	}
}

// mayCreateIn reports whether the copy's user can make a role the owner of something in a schema of the target.
func (h *handover) mayCreateIn(schema *owned, name string) bool {
	return h.theirs.Roles[h.theirs.User].Super || h.theirs.acts(name, schema.Owner) || h.theirs.isGranted(schema.Grants, grant{Role: name, Privilege: "CREATE"})
}

// listOwner lists a role that could alter and drop an object only in the source. The user of the target's URL stands for that of the
// source's, and for a superuser, which a hosted server does not offer.
func (h *handover) listOwner(o *owned, remedy string) {
	if o.Owner == h.ours.User || o.Owner == databaseOwner || h.ours.Roles[o.Owner].Super || h.theirs.acts(o.Owner, o.twin.Owner) {
		return
	}
	object := ddl.Object{Kind: "owner", Name: o.Owner}
	if !slices.ContainsFunc(h.obstacles, func(d ddl.Difference) bool { return d.Object == object }) {
		h.obstacles = append(h.obstacles, ddl.Difference{Object: object, Phase: ddl.Cutover, Obstacle: fmt.Sprintf(
			"%s may not give it objects such as %s, so it could not alter them. Run there: %s", h.theirs.User, o.object.Object, remedy)})
	}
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
