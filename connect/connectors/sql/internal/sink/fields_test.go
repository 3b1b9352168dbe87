package sink

import "testing"

func TestAnExclusionExcludesOrIsRefused(t *testing.T) {
	t.Parallel()
	for _, entry := range []string{"ssn", "^ssn$", "(?:ssn|pin)", "t:(?:ssn|pin)", "s{2}n", "t.*:ssn"} {
		f := fieldFilter{exclude: fieldPatterns([]string{entry})}
		if !f.excludes("t", "ssn") || f.excludes("t", "name") || refuseFieldExclusions(entry) != "" {
			t.Errorf("%s does not exclude ssn alone", entry)
		}
	}
	for _, entry := range []string{"*_secret", "(?!id).*", "*:ssn"} {
		if refuseFieldExclusions("ssn,"+entry) == "" {
			t.Errorf("%s is accepted", entry)
		}
	}
}
