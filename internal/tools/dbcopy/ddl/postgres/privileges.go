package postgres

import (
	"maps"
	"slices"
	"strings"
)

// After the cutover, each role holds on an object what it holds in the source, and no more. The target's owner also stands for the source's.
// Only the user's own grants stay besides: see [handover.isUsers].

const withMaintain = 17 // the version that has this privilege

// grant gives an object its privileges, if the copy's user may.
func (h *handover) grant(o, theirs *owned) {
	if h.theirs.acts(h.theirs.User, o.twin.Owner) {
		statements, undo := h.align("", o, theirs)
		h.statements, h.revocations = append(h.statements, statements...), append(h.revocations, undo...)
	}
}

// align returns the statements that give the target's object the privileges of the source's, and those that take them back.
func (h *handover) align(prefix string, o, theirs *owned) (statements, undo []string) {
	var surplus, lacking []grant
	theirs.Grants = slices.DeleteFunc(theirs.Grants, func(g grant) bool {
		isSurplus := !h.isEntitled(o, g) && !h.isUsers(o, g)
		if isSurplus {
			surplus = append(surplus, g)
		}
		return isSurplus || slices.Contains(o.twin.revoked, g)
	})
	for _, g := range o.Grants {
		for _, g.Role = range h.withHeirs(o, g.Role) {
			if h.needs(o, g) && !slices.Contains(theirs.Grants, g) {
				theirs.Grants, lacking = append(theirs.Grants, g), append(lacking, g)
			}
		}
	}
	if o.object != nil && o.Column == "" {
		theirs.revoked = surplus
	}
	restore, revoke := o.statements(prefix, surplus)
	give, takeBack := o.statements(prefix, lacking)
	return append(revoke, give...), append(takeBack, restore...)
}

// statements returns a GRANT and a REVOKE for each role of some grants.
func (o *owned) statements(prefix string, grants []grant) (give, revoke []string) {
	privileges := map[grant][]string{}
	for _, g := range grants {
		key := grant{Role: g.Role, Passes: g.Passes}
		if o.Column != "" {
			g.Privilege += " (" + o.Column + ")"
		}
		privileges[key] = append(privileges[key], g.Privilege)
	}
	for g, list := range privileges {
		what, whom, with, only := strings.Join(list, ", ")+" ON "+o.What, grantee(g.Role), "", ""
		if g.Passes {
			with, only = " WITH GRANT OPTION", "GRANT OPTION FOR "
		}
		give, revoke = append(give, prefix+"GRANT "+what+" TO "+whom+with), append(revoke, prefix+"REVOKE "+only+what+" FROM "+whom+" CASCADE")
	}
	return give, revoke
}

// needs reports whether a grant of the source can and must be given. The owner has all privileges on the database and on future objects.
func (h *handover) needs(o *owned, g grant) bool {
	if g.Privilege == "MAINTAIN" && h.targetVersion < withMaintain {
		return false
	}
	r := h.theirs.Roles[g.Role]
	return g.Role == "" || r != nil && !r.Super && (o.object != nil || !h.theirs.acts(g.Role, o.twin.Owner))
}

// isEntitled reports whether the role of a grant in the target has that privilege in the source, in any way.
func (h *handover) isEntitled(o *owned, g grant) bool {
	holds := func(name string) bool {
		r := h.ours.Roles[name]
		return r != nil && r.Super || slices.ContainsFunc(slices.Concat(o.Grants, o.impliedGrants()), func(ours grant) bool {
			return ours.Privilege == g.Privilege && ours.Passes == g.Passes && (ours.Role == "" || r != nil && h.ours.acts(name, ours.Role))
		})
	}
	return holds(g.Role) || g.Role == o.twin.Owner && (holds(o.Owner) || g.Privilege == "MAINTAIN" && h.sourceVersion < withMaintain)
}

// isUsers reports whether a grant in the target is the user's own. On what the target had before the copy, those are all that PostgreSQL
// does not give unasked. On what the copy has brought, they are those to a role that the source lacks, unless default privileges give them.
func (h *handover) isUsers(o *owned, g grant) bool {
	switch {
	case g.Role == o.twin.Owner:
		return false
	case !o.isBrought:
		return g.Role != "" || !o.startsOpen(g.Privilege)
	}
	return g.Role != "" && h.ours.Roles[g.Role] == nil &&
		!slices.ContainsFunc(h.theirs.Defaults, func(d *owned) bool { return d.Owner == h.theirs.User && slices.Contains(d.Grants, g) })
}

// startsOpen reports whether PUBLIC has a privilege on such an object without a GRANT.
func (o *owned) startsOpen(privilege string) bool {
	kind, name, _ := strings.Cut(o.What, " ")
	return kind == "ROUTINE" || kind == "TYPE" || kind == "SCHEMA" && strings.Trim(name, `"`) == "public" || privilege == "TEMPORARY" ||
		o.Schema == "" && (kind == "FUNCTIONS" || kind == "TYPES")
}

// withHeirs returns a role and the owners that have its privileges only in the source. Memberships belong to the server, so those get the
// privileges directly. So does any role with those on the database, or those of its owner.
func (h *handover) withHeirs(o *owned, name string) []string {
	roles := []string{name}
	heirs := h.owners
	if name == databaseOwner || o == h.ours.Database {
		heirs = slices.DeleteFunc(slices.Collect(maps.Keys(h.ours.Roles)), func(r string) bool { return h.ours.Roles[r].Super })
	}
	for _, owner := range heirs {
		if name != "" && h.ours.acts(owner, name) && h.theirs.Roles[owner] != nil && !h.theirs.acts(owner, name) {
			roles = append(roles, owner)
		}
	}
	return roles
}

// addBareColumns adds the columns of the source that have grants only in the target.
func (h *handover) addBareColumns() {
	known := map[[2]string]*owned{}
	for _, o := range h.ours.Objects {
		known[[2]string{o.What, o.Column}] = o
	}
	for _, theirs := range h.theirs.Objects {
		if table := known[[2]string{theirs.What, ""}]; table != nil && known[[2]string{theirs.What, theirs.Column}] == nil {
			h.ours.Objects = append(h.ours.Objects, &owned{
				What: table.What, Schema: table.Schema, Column: theirs.Column, Owner: table.Owner, object: table.object, twin: table.twin,
			})
		}
	}
}

func grantee(role string) string {
	if role == "" {
		return "PUBLIC"
	}
	return quote(role)
}
