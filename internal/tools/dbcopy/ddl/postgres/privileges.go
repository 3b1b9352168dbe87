package postgres

import (
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// After the cutover, each role holds on an object what it holds in the source, and no more. The target's owner also stands for the source's.
// Only the user's own grants stay besides: see [handover.isUsers].

const (
	withMaintain = 17 // the version that has this privilege
	connect      = "CONNECT"
)

// grantDatabase gives the database its privileges. The copy's user needs further sessions, so it keeps CONNECT. A database that is closed
// to PUBLIC stays closed to the strangers on its server, and admits the source's logins by name.
func (h *handover) grantDatabase(name string) {
	ours, theirs, everyone := h.ours.Database, h.theirs.Database, grant{Privilege: connect}
	ours.What, ours.twin = theirs.What, theirs
	ours.Grants = append(ours.Grants, grant{Role: h.theirs.User, Privilege: connect})
	if slices.Contains(ours.Grants, everyone) && !slices.Contains(theirs.Grants, everyone) {
		ours.Grants = slices.DeleteFunc(ours.Grants, func(g grant) bool { return g == everyone })
		for _, login := range slices.Sorted(maps.Keys(h.ours.Roles)) {
			if h.ours.Roles[login].Login {
				ours.Grants = append(ours.Grants, grant{Role: login, Privilege: connect})
			}
		}
	}
	h.grant(name, ours, theirs)
}

// grant gives an object its privileges. If the copy's user may not, it lists those that change what a role can do.
func (h *handover) grant(name string, o, theirs *owned) {
	surplus, lacking := h.align(o, theirs)
	if h.theirs.acts(h.theirs.User, o.twin.Owner) {
		statements, undo := o.changes("", surplus, lacking)
		h.statements, h.revocations = append(h.statements, statements...), append(h.revocations, undo...)
		return
	}
	held := slices.Concat(theirs.Grants[:len(theirs.Grants)-len(lacking)], o.impliedGrants())
	if o.Column != "" {
		held = append(held, o.twin.Grants...)
	}
	lacking = slices.DeleteFunc(lacking, func(g grant) bool {
		isOfSuperuser := g.Role == o.Owner && h.ours.Roles[o.Owner].Super && g.Role != h.theirs.User // the target's owner stands for it
		return isOfSuperuser || g.Role != "" && h.theirs.acts(g.Role, o.twin.Owner) || h.theirs.isGranted(held, g)
	})
	surplus = slices.DeleteFunc(slices.Clone(surplus), func(g grant) bool { return g.Role != "" && h.theirs.Roles[g.Role].Super })
	if statements, _ := o.changes("", surplus, lacking); len(statements) > 0 {
		h.obstacles = append(h.obstacles, ddl.Difference{
			Object: ddl.Object{Kind: "privileges on", Name: name}, Phase: ddl.Cutover,
			Obstacle: "only its owner, " + o.twin.Owner + ", may change them. Run there: " + strings.Join(statements, "; "),
		})
	}
}

// align gives the grants of the target's object those of the source's. It returns the ones that it has removed and appended.
func (h *handover) align(o, theirs *owned) (surplus, lacking []grant) {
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
	return surplus, lacking
}

// changes returns the statements that revoke and give some grants, and those that take them back.
func (o *owned) changes(prefix string, surplus, lacking []grant) (statements, undo []string) {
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
		return g.Privilege == connect // the copy's user may have it only as that role's member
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
		privilege == connect || o.Schema == "" && (kind == "FUNCTIONS" || kind == "TYPES")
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
