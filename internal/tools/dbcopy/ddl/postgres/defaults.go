package postgres

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// Default privileges are the grants on the objects that a role creates later. Each entry is an [owned] with that role as its owner.
//
// They follow the objects: those of an owner whose objects stay with the copy's user become that user's, who will run the next migration.

// giveDefaults plans the default privileges. It lists those of a role that the copy's user may not change.
func (h *handover) giveDefaults(twins map[[2]string]*owned) (differences []ddl.Difference) {
	const withLargeObjects = 18
	for _, o := range h.ours.Defaults {
		creator, user := o.Owner, h.theirs.User
		if r := h.theirs.Roles[creator]; (r == nil || !r.Givable) && slices.Contains(h.owners, creator) {
			creator = user
		}
		if h.theirs.Roles[creator] == nil || o.Schema != "" && twins[[2]string{o.Schema, ""}] == nil ||
			o.What == "LARGE OBJECTS" && h.targetVersion < withLargeObjects {
			continue
		}
		o.twin = h.theirs.defaultsOf(creator, o)
		prefix := "ALTER DEFAULT PRIVILEGES FOR ROLE " + quote(creator) + " "
		if o.Schema != "" {
			prefix += "IN " + o.Schema + " "
		}
		surplus, lacking := h.align(o, o.twin)
		statements, undo := o.changes(prefix, surplus, lacking)
		if h.theirs.acts(user, creator) {
			h.statements, h.revocations = append(h.statements, statements...), append(h.revocations, undo...)
		} else if len(statements) > 0 {
			differences = append(differences, ddl.Difference{
				Object: ddl.Object{Kind: "default privileges", Name: creator}, Phase: ddl.Cutover,
				Obstacle: user + " may not change those of another role. Run there: " + strings.Join(statements, "; "),
			})
		}
	}
	return differences
}

// defaultsOf returns a role's entry for the schema and the kind of another. A missing one is added as PostgreSQL assumes it.
func (r *rights) defaultsOf(creator string, like *owned) *owned {
	for _, o := range r.Defaults {
		if o.Owner == creator && o.Schema == like.Schema && o.What == like.What {
			return o
		}
	}
	o := &owned{Owner: creator, Schema: like.Schema, What: like.What}
	if privilege := map[string]string{"FUNCTIONS": "EXECUTE", "TYPES": "USAGE"}[o.What]; privilege != "" && o.Schema == "" {
		o.Grants = []grant{{Privilege: privilege}}
	}
	r.Defaults = append(r.Defaults, o)
	return o
}
