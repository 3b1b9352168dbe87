package files

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/logtest"
	"github.com/weirstream/weir/logfile/internal/formats"
	"github.com/weirstream/weir/logfile/internal/lines"
)

var (
	request, requests  = logtest.Request, logtest.Requests
	write, gzipped     = logtest.Write, logtest.Gzipped
	readFile, appendTo = logtest.ReadFile, logtest.AppendTo
)

const maxViews = 20_000

// accessLog makes records with the page as key and the visitor as value.
var accessLog = lines.Format{Containers: true, Parse: func(text []byte, columns *[]string) (lines.Record, error) {
	r, err := formats.Parse(text, columns)
	if errors.Is(err, formats.ErrDirective) {
		err = lines.ErrSkip
	}
	return lines.Record{Key: []byte(r.Page), Value: []byte(r.Visitor), Time: r.Time, Complete: !r.MayGoOn}, err
}}

var wholeLines = lines.Format{Parse: func(text []byte, _ *[]string) (lines.Record, error) { return lines.Record{Value: text}, nil }}

// referenceRequests returns the time, visitor and page of each line, sorted. It shares no code with the package.
func referenceRequests(log string) (all []string) {
	for line := range strings.Lines(log) {
		words := strings.Fields(line)
		page, _, _ := strings.Cut(words[6], "?")
		all = append(all, strings.Trim(words[3]+" "+words[4], "[]")+" "+words[0]+" "+page)
	}
	slices.Sort(all)
	return all
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
