package dlq

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// choice is which letters a command is about.
type choice struct {
	topics, letters, states                     []string
	kind, group, component, origin, text, after string
	since, until                                string
	all                                         bool
}

// flags adds those that choose letters.
func (f *choice) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.kind, "kind", "", "only letters of this kind of failure: a name that weir dlq groups shows, or its first characters")
	cmd.Flags().StringVar(&f.group, "group", "", "only letters that this consumer group takes back")
	cmd.Flags().StringVar(&f.component, "component", "", "only letters of this group, application or connector")
	cmd.Flags().StringVar(&f.origin, "origin", "", "only letters whose records came from this topic")
	cmd.Flags().StringVar(&f.text, "text", "", "only letters with this text in key, value, headers or message")
	cmd.Flags().StringVar(&f.since, "since", "", "only letters written since then: 24h, or 2026-01-02T15:04:05Z")
	cmd.Flags().StringVar(&f.until, "until", "", "only letters written before then")
	cmd.Flags().StringSliceVar(&f.states, "state", nil, "only letters in these states: open, quarantined, replayed, resolved, edited, or all; without it open and quarantined")
}

// actFlags are those of commands that change letters.
func (f *choice) actFlags(cmd *cobra.Command) {
	f.flags(cmd)
	cmd.Flags().BoolVar(&f.all, "all", false, "the letters of all topics")
}

// name takes the topics and letters that a command was given.
func (f *choice) name(names []string) {
	for _, name := range names {
		if strings.Contains(name, "/") {
			f.letters = append(f.letters, name)
		} else {
			f.topics = append(f.topics, name)
		}
	}
}

// read returns the topics that have to be read.
func (f *choice) read() []string {
	topics := slices.Clone(f.topics)
	for _, l := range f.letters {
		topic, _, _ := strings.Cut(l, "/")
		topics = append(topics, topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// some refuses to change all letters by accident.
func (f *choice) some() error {
	if f.all == (len(f.topics)+len(f.letters) > 0) {
		return cli.Usagef("name topics or letters, or take all letters with --all")
	}
	return nil
}

// moment reads a point of time: how long ago, or a date.
func moment(flag, text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	if ago, err := time.ParseDuration(text); err == nil && ago > 0 {
		return time.Now().Add(-ago).UnixMilli(), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return 0, cli.Usagef("%s %s: want a time ago such as 24h, or a date such as 2026-01-02T15:04:05Z", flag, text)
	}
	return at.UnixMilli(), nil
}

// query is the choice for questions.
func (f *choice) query() (url.Values, error) {
	q := url.Values{"topic": f.topics, "letter": f.letters, "state": f.states}
	since, err := moment("--since", f.since)
	if err != nil {
		return nil, err
	}
	until, err := moment("--until", f.until)
	if err != nil {
		return nil, err
	}
	for name, value := range map[string]string{"kind": f.kind, "group": f.group, "component": f.component, "origin": f.origin, "text": f.text, "after": f.after} {
		if value != "" {
			q.Set(name, value)
		}
	}
	for name, at := range map[string]int64{"since_ms": since, "until_ms": until} {
		if at != 0 {
			q.Set(name, fmt.Sprint(at))
		}
	}
	return q, nil
}

// filter is the choice for changes.
func (f *choice) filter() (map[string]any, error) {
	since, err := moment("--since", f.since)
	if err != nil {
		return nil, err
	}
	until, err := moment("--until", f.until)
	if err != nil {
		return nil, err
	}
	return map[string]any{
		"topics": f.topics, "letters": f.letters, "states": f.states, "kind": f.kind, "group": f.group, "component": f.component,
		"origin": f.origin, "text": f.text, "since_ms": since, "until_ms": until,
	}, nil
}
