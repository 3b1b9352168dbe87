package postgres

import "testing"

func TestSpellingsOfOneValueAreEqual(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name, a, b string
		equal      bool
	}{
		{"TimeZone", "Etc/UTC", "GMT", true},
		{"TimeZone", "Etc/GMT+1", "UTC", false},
		{"DateStyle", "iso,mdy", "ISO, MDY", true},
		{"lc_time", "en_US.utf8", "en_US.UTF-8", true},
		{"lc_time", "C.UTF-8", "POSIX", true},
		{"default_text_search_config", "english", "pg_catalog.english", true},
		{"search_path", `"$user",public`, `"$user", public`, true},
		{"search_path", `"App"`, `"app"`, false},
		{"app.key", "a", "A", false},
	} {
		if got := meaningOf(x.name, x.a) == meaningOf(x.name, x.b); got != x.equal {
			t.Errorf("%s: %s equals %s: got %t", x.name, x.a, x.b, got)
		}
	}
}

func TestLocalesDifferByTheirRules(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		ours, theirs locale
		equal        bool
	}{
		{locale{Collation: "en_US.utf8"}, locale{Collation: "en_US.UTF-8"}, true},
		{locale{Collation: "en-US", ICU: true}, locale{Collation: "und", ICU: true}, true},
		{locale{Collation: "en-US", ICU: true}, locale{Collation: "en_US.UTF-8"}, false},
		{locale{Collation: "en_US.utf8", Order: "a,B"}, locale{Collation: "en_US.utf8", Order: "B,a"}, false},
	} {
		c := &comparison{want: &catalog{Locale: x.ours}, have: &catalog{Locale: x.theirs}}
		if c.compareLocales(); len(c.differences) == 0 != x.equal {
			t.Errorf("%+v and %+v: got %v", x.ours, x.theirs, c.differences)
		}
	}
}

func TestVersionsCompareByTheirNumbers(t *testing.T) {
	t.Parallel()
	for versions, want := range map[[2]string]bool{{"1.9", "1.10"}: true, {"1.10", "1.9"}: false, {"3.4.1", "3.4.1dev"}: false, {"1.4", "1.4-1"}: false} {
		if isOlder(versions[0], versions[1]) != want {
			t.Errorf("%v: want %t", versions, want)
		}
	}
}
