package console

import (
	"cmp"
	"flag"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/conformance/rig/browser"
)

// The pages of every console, and those that show a part of the demo.
const (
	listPages = "/,/apps,/why,/topics,/groups,/stores,/sql,/connectors,/copies,/schemas,/delays,/dead-letters,/mirrors,/backups,/cluster,/cluster/1"
	demoPages = "/apps/pv-uv,/why/pv-uv,/topics/signups,/groups/archive,/stores/pv-uv/per-minute,/connectors/stats-sink,/schemas/signups-value"
)

var (
	pages  = flag.String("pages", "", "the pages of the screenshots; by default all")
	views  = flag.String("views", "light-1280,dark-1280,light-800,dark-800", "the themes and widths of the screenshots")
	empty  = flag.Bool("empty", false, "take the screenshots without the demo")
	atURL  = flag.String("url", "", "take the screenshots of a running console")
	clicks = flag.String("click", "", "the texts of elements to click before a screenshot")
)

func TestScreenshots(t *testing.T) {
	if os.Getenv("CONFORMANCE_SHOTS") == "" {
		t.Skip("CONFORMANCE_SHOTS is not set")
	}
	url, all := *atURL, listPages+","+demoPages
	switch {
	case url != "":
	case *empty:
		url, all = startDev(t).url, listPages
	default:
		url = startDev(t, "--demo").url
	}
	b := browser.New(t)
	if *atURL == "" && !*empty {
		b.Open(url)
		b.Await(`document.querySelectorAll(".edge-rate.flowing").length > 5`) // the console measures only while it is open
		time.Sleep(5 * time.Second)
	}
	for page := range strings.SplitSeq(cmp.Or(*pages, all), ",") {
		b.Open(url + "/#" + page)
		awaitLoaded(b)
		for _, text := range strings.FieldsFunc(*clicks, func(r rune) bool { return r == ',' }) {
			b.ClickText("main :is(a, button, summary, td), dialog button", text)
		}
		time.Sleep(time.Second) // for requests that depend on the first ones
		awaitLoaded(b)
		name := cmp.Or(strings.Trim(regexp.MustCompile(`\W+`).ReplaceAllString(page, "-"), "-"), "flow")
		for view := range strings.SplitSeq(*views, ",") {
			scheme, pixels, _ := strings.Cut(view, "-")
			width, err := strconv.ParseInt(pixels, 10, 64)
			if err != nil {
				t.Fatalf("-views: %v", err)
			}
			b.SetView(width, 800, scheme)
			time.Sleep(200 * time.Millisecond) // charts redraw
			b.Screenshot(name + "-" + view)
		}
		b.CheckAccessibility(page)
		checkLog(t, b)
	}
}
