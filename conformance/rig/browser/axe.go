package browser

import (
	"os"

	"github.com/weirstream/weir/internal/testing/testkit"
)

// CheckAccessibility reports each serious or critical finding of axe-core on the current page as an error of the test. It does
// nothing unless $AXE_CORE names the file axe.min.js of the npm package axe-core.
func (b *Browser) CheckAccessibility(view string) {
	b.t.Helper()
	file := os.Getenv("AXE_CORE")
	if file == "" {
		if os.Getenv("TEST_STRICT") == "1" { // in other runs, a skip would lose the rest of the test
			testkit.SkipMissing(b.t, "AXE_CORE is not set to the file axe.min.js")
		}
		return
	}
	if !Eval[bool](b, `"axe" in window`) {
		script, err := os.ReadFile(file)
		if err != nil {
			b.t.Fatal(err)
		}
		Eval[bool](b, string(script)+"\n;true")
	}
	// Without preload, axe-core requests no style sheets, which the content security policy would report.
	for _, finding := range Eval[[]string](b, `axe.run({resultTypes: ["violations"], preload: false}).then(result => result.violations
		.filter(v => v.impact === "serious" || v.impact === "critical")
		.map(v => v.id + ": " + v.help + v.nodes.slice(0, 3).map(n => "\n" + n.html.slice(0, 200) + "\n" + n.failureSummary).join("")))`) {
		b.t.Errorf("%s: %s", view, finding)
	}
}
