package sqldb

import (
	"context"
	"regexp"
	"slices"
	"strings"
)

// Grants are the privileges of a session of MySQL on one database, with those of its active roles.
type Grants struct {
	Account string // as GRANT names it

	global, database, revoked []string
	tables                    map[string][]string
}

// Grants reads the session's privileges.
func (db *DB) Grants(ctx context.Context, database string) (Grants, error) {
	account, err := db.Value(ctx, "SELECT current_user()")
	if err != nil {
		return Grants{}, err
	}
	rows, err := db.Rows(ctx, "SHOW GRANTS")
	return parseGrants(account, database, slices.Concat(rows...)), err
}

// ListsRoutines reports whether the session sees all routines of its database, if not their bodies.
func (db *DB) ListsRoutines(ctx context.Context, g Grants) bool {
	_, hidden := db.Rows(ctx, "SELECT 1 FROM mysql.proc LIMIT 0")
	return hidden == nil || g.HasGlobal("SELECT", "SHOW_ROUTINE") ||
		slices.ContainsFunc([]string{"EXECUTE", "ALTER ROUTINE", "SHOW CREATE ROUTINE"}, func(p string) bool { return g.Has(p, "") })
}

func parseGrants(account, database string, statements []string) Grants {
	const name = "(\\*|`(?:[^`]|``)*`)"
	at := max(strings.LastIndexByte(account, '@'), 0)
	g := Grants{Account: MySQL.Quote(account[:at]) + "@" + MySQL.Quote(strings.TrimPrefix(account[at:], "@")), tables: map[string][]string{}}
	grant := regexp.MustCompile(`(?s)^(GRANT|REVOKE) (.*?) ON ` + name + `\.` + name + ` (?:TO|FROM) `)
	unquote := func(name string) string { return strings.ReplaceAll(name[1:len(name)-1], "``", "`") }
	for _, statement := range statements {
		m := grant.FindStringSubmatch(statement)
		if m == nil { // a role, or a privilege on a routine
			continue
		}
		switch privileges := strings.Split(strings.ReplaceAll(m[2], ", ", ","), ","); {
		case m[3] == "*":
			g.global = append(g.global, privileges...)
		case m[4] != "*" && unquote(m[3]) == database:
			g.tables[unquote(m[4])] = append(g.tables[unquote(m[4])], privileges...)
		case m[4] != "*" || !isLike(database, unquote(m[3])):
		case m[1] == "REVOKE":
			g.revoked = append(g.revoked, privileges...)
		default:
			g.database = append(g.database, privileges...)
		}
	}
	return g
}

func isLike(name, pattern string) bool {
	expression := strings.NewReplacer(`\\_`, "_", `\\%`, "%", "_", ".", "%", ".*").Replace(regexp.QuoteMeta(strings.ToValidUTF8(pattern, "_")))
	matches, _ := regexp.MatchString("^(?s:"+expression+")$", name)
	return matches
}

func includes(held []string, privilege string) bool {
	return slices.Contains(held, privilege) || slices.Contains(held, "ALL PRIVILEGES")
}

// Has reports whether the session has a privilege on a table, or for "" on the whole database.
func (g Grants) Has(privilege, table string) bool {
	return g.HasGlobal(privilege) && !includes(g.revoked, privilege) || includes(g.database, privilege) || includes(g.tables[table], privilege)
}

// HasGlobal reports whether the session has one of some privileges on the whole server.
func (g Grants) HasGlobal(privileges ...string) bool {
	return slices.ContainsFunc(privileges, func(privilege string) bool { return includes(g.global, privilege) })
}
