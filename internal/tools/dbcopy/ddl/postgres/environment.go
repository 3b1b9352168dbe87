package postgres

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// locale is how a database treats text, which is fixed when it is created.
type locale struct {
	Encoding  string
	ICU       bool
	Collation string
	Order     string // some texts, sorted
	Ctype     string // the locale that knows the letters
	Upper     string // some letters beyond ASCII in upper case, if the encoding is UTF8
}

// languageOf returns a locale's name without its encoding. All that sort by code points are c.
func languageOf(locale string) string {
	name, _, _ := strings.Cut(strings.ToLower(locale), ".")
	return strings.NewReplacer("-", "_", "posix", "c", "pg_unicode_fast", "c").Replace(name)
}

// rules names the order of a locale. English has no rules of its own in ICU.
func (l locale) rules() string {
	switch name := languageOf(l.Collation); {
	case !l.ICU:
		return name
	case name == "en", name == "en_us":
		return "icu und"
	default:
		return "icu " + name
	}
}

// compareLocales reports a target that treats text differently. Names alone do not show that: musl, and glibc before and after 2.28, have
// three orders for en_US.
func (x *comparison) compareLocales() {
	ours, theirs := x.want.Locale, x.have.Locale
	report := func(kind, name, how string) {
		x.differences = append(x.differences, ddl.Difference{
			Object: ddl.Object{Kind: kind, Name: name}, Phase: ddl.Cutover, Obstacle: how + "; copy into a database that was created like the source",
		})
	}
	if ours.Encoding != theirs.Encoding {
		report("database encoding", ours.Encoding, "the target has "+theirs.Encoding+", so it takes other characters, and counts their bytes differently")
	}
	if ours.rules() != theirs.rules() || ours.Order != theirs.Order {
		library := map[bool]string{false: "its system", true: "ICU"}
		report("database collation", ours.Collation, fmt.Sprintf("the target sorts text by %s of %s, which is not the order of %s of %s in the source",
			theirs.Collation, library[theirs.ICU], ours.Collation, library[ours.ICU]))
	}
	isASCII := func(l locale) bool { return l.Ctype == "C" || l.Ctype == "POSIX" }
	if isASCII(ours) != isASCII(theirs) || ours.Encoding == theirs.Encoding && ours.Upper != theirs.Upper {
		report("database character type", ours.Ctype, "the target has "+theirs.Ctype+", so upper and ILIKE treat letters beyond ASCII differently")
	}
}

// compareExtensions reports those that are older in the target, and so may lack what a statement uses. A newer one is what pg_dump gives too.
func (x *comparison) compareExtensions() {
	for _, o := range x.want.objects {
		offered := x.have.Extensions[o.Name]
		if o.Kind != extensionKind || offered == "" {
			continue
		}
		version := offered
		if o.twin != nil {
			version = o.twin.Version
		}
		if !isOlder(version, o.Version) {
			continue
		}
		d := ddl.Difference{Object: ddl.Object{Kind: "extension version", Name: o.Name}}
		if isOlder(offered, o.Version) {
			d.Obstacle = fmt.Sprintf("the source has %s, and the target's server only %s; install a newer package there", o.Version, offered)
		} else {
			d.Statements = []string{"ALTER EXTENSION " + quote(o.Name) + " UPDATE"}
		}
		x.differences = slices.Insert(x.differences, 0, d) // the source's objects may need it
	}
}

// isOlder compares the numbers in two versions, as far as both go.
func isOlder(a, b string) bool {
	numbers := func(version string) (all []int) {
		for part := range strings.FieldsFuncSeq(version, func(r rune) bool { return r < '0' || r > '9' }) {
			n, _ := strconv.Atoi(part)
			all = append(all, n)
		}
		return all
	}
	ours, theirs := numbers(a), numbers(b)
	n := min(len(ours), len(theirs))
	return slices.Compare(ours[:n], theirs[:n]) < 0
}
