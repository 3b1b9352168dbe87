package postgres

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// Memberships belong to the server, which has other databases, so the copy creates none. It lists one that the target lacks only if that
// would cost its member something in this database. An owner, a superuser and a role with grants of its own thus need none.

type membership struct{ group, member string }

// missingMemberships needs the target's privileges as they will be after the statements.
func (h *handover) missingMemberships() (differences []ddl.Difference) {
	lacking, needed := h.lackingMembers(), map[membership]bool{}
	for _, o := range slices.Concat(h.ours.Objects, h.ours.Defaults) {
		if o.twin == nil {
			continue
		}
		for _, g := range slices.Concat(o.Grants, o.impliedGrants()) {
			for _, member := range lacking[g.Role] {
				if !h.ours.acts(member, g.Role) || !h.holds(member, g, o) { // no grant replaces SET ROLE
					needed[membership{g.Role, member}] = true
				}
			}
		}
	}
	for m := range needed {
		// The member may belong to another one, whose GRANT serves both.
		if !slices.ContainsFunc(h.theirs.Roles[m.member].Groups, func(other string) bool { return other != m.member && needed[membership{m.group, other}] }) {
			differences = append(differences, ddl.Difference{
				Object: ddl.Object{Kind: "membership", Name: m.group + "." + m.member}, Phase: ddl.Cutover,
				Obstacle: m.member + " has privileges in this database through " + m.group + ", but only in the source. Run there: " + h.join(m),
			})
		}
	}
	slices.SortFunc(differences, func(a, b ddl.Difference) int { return cmp.Compare(a.Name, b.Name) })
	return differences
}

// missingStarts lists the roles whose sessions become another one only in the source, if that has something in this database. Like a
// membership, the copy does not set that: its own later sessions would lose their privileges.
func (h *handover) missingStarts(database string) (differences []ddl.Difference) {
	for _, name := range slices.Sorted(maps.Keys(h.ours.Roles)) {
		group, theirs := h.ours.Roles[name].Starts, h.theirs.Roles[name]
		hasRights := func(o *owned) bool {
			return o.Owner == group || slices.ContainsFunc(slices.Concat(o.Grants, o.impliedGrants()), func(g grant) bool { return g.Role == group })
		}
		if theirs == nil || h.theirs.Roles[group] == nil || group == cmp.Or(theirs.Starts, name) ||
			!slices.ContainsFunc(slices.Concat(h.ours.Objects, h.ours.Defaults), hasRights) {
			continue
		}
		advice, statement := "Run there: ", "ALTER ROLE "+quote(name)+" IN DATABASE "+quote(database)+" SET role = "+quote(group)
		if name == h.theirs.User {
			advice = "The copy needs its own privileges, so accept this, and run there after finish: "
		}
		differences = append(differences, ddl.Difference{
			Object: ddl.Object{Kind: "role setting", Name: name + ".role"}, Phase: ddl.Cutover,
			Obstacle: "the sessions of " + name + " act as " + group + ", but only in the source. " + advice + statement,
		})
	}
	return differences
}

// lackingMembers returns the roles of both servers that inherit from a group, or may become it, only in the source.
func (h *handover) lackingMembers() map[string][]string {
	lacking := map[string][]string{}
	for name, ours := range h.ours.Roles {
		theirs := h.theirs.Roles[name]
		if theirs == nil || theirs.Super {
			continue
		}
		for _, group := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(ours.Groups, ours.Becomes)))) {
			isMember := h.theirs.acts(name, group) || !h.ours.acts(name, group) && slices.Contains(theirs.Becomes, group)
			if !isMember && group != databaseOwner && (h.theirs.Roles[group] != nil || !strings.HasPrefix(group, "pg_")) {
				lacking[group] = append(lacking[group], name)
			}
		}
	}
	return lacking
}

// databaseOwner has no members that could be granted.
const databaseOwner = "pg_database_owner"

// impliedGrants returns what roles may do with an object besides its grants. What no GRANT on it could replace has no privilege.
func (o *owned) impliedGrants() (grants []grant) {
	for _, name := range o.Policies {
		grants = append(grants, grant{Role: name})
	}
	if o.object == nil || o.Schema == "" || o.Column != "" {
		return grants
	}
	if strings.HasPrefix(o.What, "TABLE ") {
		grants = append(grants, grant{Role: "pg_read_all_data", Privilege: "SELECT"})
		for _, privilege := range []string{"INSERT", "UPDATE", "DELETE"} {
			grants = append(grants, grant{Role: "pg_write_all_data", Privilege: privilege})
		}
	}
	return append(grants, grant{Role: o.Owner})
}

// holds reports whether a role has a privilege in the target in any way.
func (h *handover) holds(name string, g grant, o *owned) bool {
	if slices.Contains(o.Policies, g.Role) && h.theirs.isRestricted(name, o.twin.Owner, o.Forced) {
		return false
	} else if g.Privilege == "MAINTAIN" { // an older target has none, and the other privileges decide
		return true
	}
	grants := o.twin.Grants
	if o.twinColumn != nil {
		grants = slices.Concat(grants, o.twinColumn.Grants)
	}
	return h.theirs.acts(name, o.twin.Owner) || slices.ContainsFunc(grants, func(theirs grant) bool {
		return theirs.Privilege == g.Privilege && (theirs.Role == "" || h.theirs.acts(name, theirs.Role))
	})
}

// join returns the statements for a membership.
func (h *handover) join(m membership) string {
	const withInheritOption = 16
	statement := "GRANT " + quote(m.group) + " TO " + quote(m.member)
	switch {
	case h.theirs.Roles[m.group] == nil:
		return "CREATE ROLE " + quote(m.group) + "; " + statement
	case !slices.Contains(h.theirs.Roles[m.member].Becomes, m.group):
		return statement
	case h.targetVersion >= withInheritOption:
		return statement + " WITH INHERIT TRUE"
	}
	return "ALTER ROLE " + quote(m.member) + " INHERIT"
}
