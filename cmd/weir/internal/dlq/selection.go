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

// selection is the set of dead letters that a command applies to.
type selection struct {
	topics, letters, states                     []string
	kind, group, component, origin, text, after string
	since, until                                string
	all                                         bool
}

// addFlags adds the filter flags.
func (s *selection) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.kind, "kind", "", "only this kind of failure: a name from weir dlq groups, or a prefix of one")
	cmd.Flags().StringVar(&s.group, "group", "", "only dead letters that are replayed to this consumer group")
	cmd.Flags().StringVar(&s.component, "component", "", "only dead letters from this group, application or connector")
	cmd.Flags().StringVar(&s.origin, "origin", "", "only dead letters whose records came from this topic")
	cmd.Flags().StringVar(&s.text, "text", "", "only dead letters with this text in key, value, headers or message")
	cmd.Flags().StringVar(&s.since, "since", "", "only dead letters written since this time: 24h, or 2026-01-02T15:04:05Z")
	cmd.Flags().StringVar(&s.until, "until", "", "only dead letters written before this time")
	cmd.Flags().StringSliceVar(&s.states, "state", nil,
		"only these states: open, quarantined, replayed, resolved, edited, or all (default: open and quarantined)")
}

// addChangeFlags adds the flags of commands that change dead letters.
func (s *selection) addChangeFlags(cmd *cobra.Command) {
	s.addFlags(cmd)
	cmd.Flags().BoolVar(&s.all, "all", false, "select the dead letters of all topics")
}

// addArgs adds a command's arguments, which are topics or dead letter names.
func (s *selection) addArgs(names []string) {
	for _, name := range names {
		if strings.Contains(name, "/") {
			s.letters = append(s.letters, name)
		} else {
			s.topics = append(s.topics, name)
		}
	}
}

// topicsToRead returns the topics that contain the selected dead letters.
func (s *selection) topicsToRead() []string {
	topics := slices.Clone(s.topics)
	for _, l := range s.letters {
		topic, _, _ := strings.Cut(l, "/")
		topics = append(topics, topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// checkExplicit requires either arguments or --all, so that a command cannot change all dead letters by accident.
func (s *selection) checkExplicit() error {
	if s.all == (len(s.topics)+len(s.letters) > 0) {
		return cli.Usagef("specify either topics or dead letters, or --all to select everything")
	}
	return nil
}

// parseTime parses a duration before now or a timestamp, and returns Unix milliseconds.
func parseTime(flag, text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	if ago, err := time.ParseDuration(text); err == nil && ago > 0 {
		return time.Now().Add(-ago).UnixMilli(), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return 0, cli.Usagef("%s %s: want a duration such as 24h, or a timestamp such as 2026-01-02T15:04:05Z", flag, text)
	}
	return at.UnixMilli(), nil
}

// query returns the selection as the URL query of a read request.
func (s *selection) query() (url.Values, error) {
	q := url.Values{"topic": s.topics, "letter": s.letters, "state": s.states}
	since, err := parseTime("--since", s.since)
	if err != nil {
		return nil, err
	}
	until, err := parseTime("--until", s.until)
	if err != nil {
		return nil, err
	}
	for name, value := range map[string]string{"kind": s.kind, "group": s.group, "component": s.component, "origin": s.origin, "text": s.text, "after": s.after} {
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

// filter returns the selection as the filter in the body of a change request.
func (s *selection) filter() (map[string]any, error) {
	since, err := parseTime("--since", s.since)
	if err != nil {
		return nil, err
	}
	until, err := parseTime("--until", s.until)
	if err != nil {
		return nil, err
	}
	return map[string]any{
		"topics": s.topics, "letters": s.letters, "states": s.states, "kind": s.kind, "group": s.group, "component": s.component,
		"origin": s.origin, "text": s.text, "since_ms": since, "until_ms": until,
	}, nil
}
