package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// A session of the target must begin with the values that one of the same role has in the source, wherever those come from: the server,
// the database or the role. Where it would not, the value is set for the target's database alone, so the rest of its server stays as it is.

// settingsQuery names the settings that change what a statement does. It takes back what the copy's session has set, to show where their
// values come from.
const settingsQuery = `WITH known AS MATERIALIZED (
	SELECT name, CASE source WHEN 'session' THEN set_config(name, NULL, true) END FROM pg_settings
	WHERE lower(name) IN ('search_path', 'timezone', 'datestyle', 'intervalstyle',
		'bytea_output', 'extra_float_digits', 'default_text_search_config', 'default_transaction_isolation', 'transform_null_equals',
		'standard_conforming_strings', 'backslash_quote', 'array_nulls', 'xmloption', 'xmlbinary', 'timezone_abbreviations',
		'lc_monetary', 'lc_numeric', 'lc_time', 'session_replication_role')) SELECT string_agg(name, ' ') FROM known`

// layersQuery lists the values so that a later one overrides an earlier one. A role counts as a user of the database if it, or a role that
// it is a member of, has an object or a privilege there. The server's value is unknown if the copy's own role or URL hides it. Names with
// a dot are the application's. Its parameter is the result of settingsQuery.
const layersQuery = `WITH db AS (SELECT oid, datdba FROM pg_database WHERE datname = current_database()),
names AS (SELECT unnest(string_to_array(%s, ' ')) AS name),
holders AS MATERIALIZED (SELECT DISTINCT refobjid AS id FROM pg_shdepend, db WHERE refclassid = 1260 AND (dbid = db.oid OR classid = 1262 AND objid = db.oid))
SELECT json_build_object('roles', ARRAY(SELECT rolname FROM pg_roles), 'layers', json_agg(l ORDER BY rank),
	'users', ARRAY(SELECT rolname FROM pg_roles r, db WHERE r.oid = datdba OR rolname = session_user
		OR EXISTS (SELECT FROM holders WHERE id = r.oid OR NOT rolsuper AND pg_has_role(r.oid, id, 'MEMBER')))) FROM (
	SELECT 0 AS rank, '' AS role, name, reset_val AS value, false AS local FROM pg_settings JOIN names USING (name)
	WHERE source NOT IN ('client', 'user', 'database user', 'database')
	UNION ALL SELECT 1 + (setdatabase <> 0)::int, coalesce(rolname, ''), option_name, option_value, setdatabase <> 0
	FROM pg_db_role_setting LEFT JOIN pg_roles r ON r.oid = setrole CROSS JOIN db CROSS JOIN pg_options_to_table(setconfig)
	WHERE setdatabase IN (0, db.oid) AND (option_name IN (SELECT * FROM names)
		OR option_name LIKE '%%.%%' AND option_name NOT IN (SELECT name FROM pg_settings WHERE context <> 'user'))) l`

// settingKey is a setting for a role, or with "" for all that have no value of their own.
type settingKey struct{ Role, Name string }

type layer struct {
	settingKey
	Value string
	Local bool // it is set for this database alone
}

type sessionSettings struct {
	Roles  []string
	Users  []string // the roles that have to do with this database
	Layers []layer

	values map[settingKey]layer
}

func readSettings(ctx context.Context, db *sqldb.DB) (*sessionSettings, error) {
	s, text := &sessionSettings{values: map[settingKey]layer{}}, ""
	err := db.Exec(ctx, "BEGIN")
	if err == nil {
		text, err = db.Value(ctx, settingsQuery)
	}
	if err == nil {
		text, err = db.Value(ctx, fmt.Sprintf(layersQuery, literal(text)))
	}
	if err == nil {
		err = json.Unmarshal([]byte(text), s)
	}
	if err = errors.Join(err, db.Exec(ctx, "ROLLBACK")); err != nil {
		return nil, fmt.Errorf("read the settings of %s: %w", db.Endpoint, err)
	}
	for _, l := range s.Layers {
		s.values[l.settingKey] = l
	}
	return s, nil
}

// compareSettings lists the values that the target's sessions lack. Those of the database are first, and those of a role assume them.
func (x *comparison) compareSettings(ctx context.Context) {
	ours, sourceErr := readSettings(ctx, x.from)
	theirs, targetErr := readSettings(ctx, x.to)
	if err := errors.Join(sourceErr, targetErr); err != nil {
		x.err = err
		return
	}
	keys := slices.AppendSeq(slices.Collect(maps.Keys(ours.values)), maps.Keys(theirs.values))
	slices.SortFunc(keys, func(a, b settingKey) int { return cmp.Or(cmp.Compare(a.Role, b.Role), cmp.Compare(a.Name, b.Name)) })
	for _, key := range slices.Compact(keys) {
		common := ours.values[settingKey{"", key.Name}]
		want, have := cmp.Or(ours.values[key], common), theirs.values[key]
		if key.Role != "" {
			have = cmp.Or(have, common, theirs.values[settingKey{"", key.Name}])
		}
		isOnlyInTarget := key.Role != "" && !slices.Contains(ours.Roles, key.Role)
		if isOnlyInTarget || want == (layer{}) || have != (layer{}) && meaningOf(key.Name, want.Value) == meaningOf(key.Name, have.Value) {
			continue
		}
		// A server has roles for other databases too, and those are no reason to refuse.
		matters := key.Role == "" || ours.values[key].Local || slices.Contains(ours.Users, key.Role)
		if d := x.settingDifference(ctx, key, want.Value, theirs); matters || d.Obstacle == "" {
			x.differences = append(x.differences, d)
		}
	}
}

func (x *comparison) settingDifference(ctx context.Context, key settingKey, value string, theirs *sessionSettings) ddl.Difference {
	d := ddl.Difference{Object: ddl.Object{Kind: "database setting", Name: key.Name}, Phase: ddl.Cutover}
	alter := "ALTER DATABASE " + quote(x.to.Database)
	if key.Role != "" {
		d.Kind, d.Name, alter = "role setting", key.Role+"."+key.Name, "ALTER ROLE "+quote(key.Role)+" IN DATABASE "+quote(x.to.Database)
	}
	isSecret, statement := strings.Contains(key.Name, "."), assignment(alter, key.Name, value)
	switch {
	case key.Role != "" && !slices.Contains(theirs.Roles, key.Role):
		d.Obstacle = lacksRole(key.Role)
	case key.Name == "lc_monetary":
		d.Obstacle = x.rescalesMoney(ctx, value)
	}
	if d.Obstacle == "" {
		_, err := x.try(ctx, statement, "")
		if why := refusalOf(err, insufficientPrivilege, invalidParameterValue); why != "" {
			d.Obstacle = fmt.Sprintf("the target has another value, and refuses the source's (%s); set it there with %s SET", why, alter)
		}
	}
	if d.Obstacle != "" {
		return d
	}
	if old := theirs.values[key]; !old.Local {
		d.Undo = []string{alter + " RESET " + quote(key.Name)}
	} else if !isSecret {
		d.Undo = []string{assignment(alter, key.Name, old.Value)}
	}
	if d.Statements = []string{statement}; isSecret {
		d.Statements, d.Then = nil, x.secretly(statement)
	}
	return d
}

// assignment completes an ALTER DATABASE or an ALTER ROLE.
func assignment(alter, name, value string) string {
	if name == "search_path" { // as one literal, it would be one schema
		return "SELECT set_config('search_path', " + literal(value) + ", true); " + alter + " SET search_path FROM CURRENT"
	}
	return alter + " SET " + quote(name) + " = " + literal(value)
}

// meaningOf returns one text for the usual ways to write a value.
func meaningOf(name, value string) string {
	lower := strings.ToLower(strings.ReplaceAll(value, " ", ""))
	switch {
	case strings.Contains(name, "."):
		return value
	case name == "search_path":
		return strings.ReplaceAll(value, ", ", ",")
	case strings.HasPrefix(name, "lc_"):
		return languageOf(value)
	case name == "TimeZone" && slices.Contains([]string{"utc", "uct", "gmt", "universal", "zulu"}, strings.TrimPrefix(lower, "etc/")):
		return "utc"
	}
	return strings.TrimPrefix(lower, "pg_catalog.")
}

// rescalesMoney returns the obstacle to a locale in which the target's stored amounts would mean something else, or "".
func (x *comparison) rescalesMoney(ctx context.Context, locale string) string {
	if !slices.ContainsFunc(x.want.objects, func(o *object) bool { return strings.TrimPrefix(o.Base, "_") == "money" }) {
		return ""
	}
	const scale = "SELECT scale(1::money::numeric)"
	before, _ := x.try(ctx, "SET LOCAL lc_monetary TO DEFAULT", scale)
	if after, err := x.try(ctx, "SET LOCAL lc_monetary = "+literal(locale), scale); err != nil || after == before {
		return ""
	}
	return "amounts have another number of decimals in " + locale + ", so it would change the copied ones; set it in the target, and start another copy"
}
