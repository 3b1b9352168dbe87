package postgres

import (
	"context"
	"fmt"
	"regexp"
	"strings"
)

// forms are two definitions that are known to mean the same.
type forms struct {
	source, target string
	hasTarget      bool // otherwise the target has just been given the source's
}

// isEqual reports whether an object has the definition of its twin.
//
// The text of an expression changes on its way through a dump: x IN ('a') on a varchar has its cast outside of the array at first, and
// inside afterwards. Versions also differ in how they print a view. So where only expressions differ, the target parses and prints both.
// Whatever the target has made of a definition is equal to it too, which covers what cannot be tried, such as the body of a function.
func (x *comparison) isEqual(ctx context.Context, o *object) bool {
	theirs := o.twin
	known, isKnown := x.alike[o.Object]
	if delete(x.alike, o.Object); o.Definition == theirs.Definition {
		return true
	}
	equal := isKnown && known.source == o.Definition && (!known.hasTarget || known.target == theirs.Definition) ||
		len(o.Expressions) > 0 && o.frame() == theirs.frame() && x.printsAlike(ctx, o, theirs)
	if equal {
		x.alike[o.Object] = forms{o.Definition, theirs.Definition, true}
	}
	return equal
}

// quoted matches a name, a string, or all from the body of a routine on.
var quoted = regexp.MustCompile(`(?s)(?:"[^"]*")+|'[^']*'|\$\w*\$.*`)

// unquoteJSON gives the texts that are compared one spelling of json. Since version 17 it is a keyword, and that type is printed without
// quotes even if all names have them. Every version reads it without them, also as the name of a column.
func (o *object) unquoteJSON() {
	unquote := func(text *string) {
		if !strings.Contains(*text, `"json"`) {
			return
		}
		*text = quoted.ReplaceAllStringFunc(*text, func(token string) string {
			if token == `"json"` {
				return "json"
			}
			return token
		})
	}
	if unquote(&o.Type); o.Kind != commentKind {
		unquote(&o.Definition)
	}
	for _, texts := range [][]string{o.Expressions, o.Signature} {
		for i := range texts {
			unquote(&texts[i])
		}
	}
	for i := range o.Attributes {
		unquote(&o.Attributes[i].Type)
	}
}

// frame returns a definition without its expressions.
func (o *object) frame() string {
	text := o.Definition
	for _, expression := range o.Expressions {
		text = strings.Replace(text, expression, "\x00", 1)
	}
	return text
}

func (x *comparison) printsAlike(ctx context.Context, ours, theirs *object) bool {
	view := func(name string, o *object) string {
		return fmt.Sprintf("CREATE TEMP VIEW %s AS SELECT ROW(%s) IS NULL AS probe", name, strings.Join(o.Expressions, ", "))
	}
	from := ""
	if theirs.From != "" {
		from = " FROM " + theirs.From
	}
	same, _ := x.try(ctx, view("weir_ours", ours)+from+"; "+view("weir_theirs", theirs)+from, // what the target cannot parse is not what it has
		"SELECT pg_get_viewdef('weir_ours'::regclass) = pg_get_viewdef('weir_theirs'::regclass)")
	return same == "t"
}

// try runs statements in the target, then a query unless it is "", and takes all of it back.
func (x *comparison) try(ctx context.Context, statements, query string) (value string, err error) {
	if err = x.to.Exec(ctx, "BEGIN; "+x.settings(), statements); err == nil && query != "" {
		value, err = x.to.Value(ctx, query)
	}
	if rollbackErr := x.to.Exec(ctx, "ROLLBACK"); rollbackErr != nil {
		x.err = rollbackErr
	}
	return value, err
}

const asReplica = "SET LOCAL session_replication_role = replica"

// writesAsReplica reports whether the target's user can keep triggers and foreign keys from acting.
func (x *comparison) writesAsReplica(ctx context.Context) bool {
	if x.mayReplicate == nil {
		_, err := x.try(ctx, asReplica, "")
		x.mayReplicate = new(err == nil)
	}
	return *x.mayReplicate
}
