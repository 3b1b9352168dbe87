package role_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/security/acl/role"
)

func TestRoleRejectsWrongParameters(t *testing.T) {
	t.Parallel()
	r, err := role.Named("weir-consumer")
	if err != nil {
		t.Fatal(err)
	}
	for want, values := range map[string]map[string][]string{
		"needs --group":    {"topic": {"t"}},
		"takes no --from":  {"topic": {"t"}, "group": {"g"}, "from": {"f"}},
		"cannot end in *":  {"topic": {"t"}, "group": {"g*"}},
		"--group is empty": {"topic": {"t"}, "group": {""}},
	} {
		if _, err := r.ACLs("User:app", values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", values, err, want)
		}
	}
}

// section returns the part of the manual that describes a role.
func section(r *role.Role) string {
	var text strings.Builder
	fmt.Fprintf(&text, "## %s\n\nFor %s: `%s`\n", r.Name, r.Client, r.Usage())
	for _, p := range r.Parameters() {
		if values := r.Defaults[p]; len(values) > 0 {
			fmt.Fprintf(&text, "\nThe default of `--%s` is `%s`.\n", p, strings.Join(values, ","))
		}
	}
	text.WriteString("\n| resource | name | operations | purpose |\n|---|---|---|---|\n")
	for _, n := range r.Needs {
		fmt.Fprintf(&text, "| %s | `%s` | %s | %s |\n", n.Type, n.Name,
			strings.ReplaceAll(strings.Trim(fmt.Sprint(n.Operations), "[]"), " ", ", "), n.Purpose)
	}
	return text.String() + "\n"
}

func TestManualListsTheRoles(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../../docs/security/roles.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range role.All() {
		if want := section(&r); !strings.Contains(string(page)+"\n", want) {
			t.Errorf("docs/security/roles.md lacks this section:\n%s", want)
		}
	}
}
