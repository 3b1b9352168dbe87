package delay

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

// call sends a request to a delay service and decodes the response into to. An error response that carries a result
// is decoded as well, and is not returned as an error.
func (c *commands) call(ctx context.Context, method, path string, body, to any) error {
	client := c.api
	client.URL, client.Timeout = c.url, requestTimeout
	client.Advice = "start one with: weir delay run" + c.listenFlag() + ", or specify another with --url"
	_, err := client.Call(ctx, method, path, body, to)
	if apiErr, ok := errors.AsType[*rest.Error](err); ok {
		var result struct {
			Result string `json:"result"` // the record's final state, if the change came too late
		}
		if json.Unmarshal(apiErr.Body, &result) == nil && result.Result != "" {
			return json.Unmarshal(apiErr.Body, to)
		}
	}
	return err
}

// listenFlag returns the --listen flag that would start a service at --url, or "" if none is needed.
func (c *commands) listenFlag() string {
	target, err := url.Parse(c.url)
	if err == nil && target.Scheme == "https" && target.Port() != "" {
		return " --listen https://" + target.Host
	}
	if err != nil || target.Port() == "" || target.Host == Address {
		return ""
	}
	return " --listen " + target.Host
}

// requestTimeout bounds a request. It is longer than the time that the service waits for its partitions.
const requestTimeout = 30 * time.Second

func recordPath(id, suffix string) string { return "/delay/messages/" + rest.Segment(id) + suffix }

// checkIDs rejects empty record IDs.
func (c *commands) checkIDs(ids ...string) error {
	if slices.Contains(ids, "") {
		return cli.Usagef(`the id must not be empty`)
	}
	return nil
}

// changeRecord requests a change to one record, and returns an error unless the result is want.
func (c *commands) changeRecord(ctx context.Context, method, path string, body any, want string) error {
	var got struct {
		Result string `json:"result"`
	}
	if err := c.call(ctx, method, path, body, &got); err != nil {
		return err
	}
	switch got.Result {
	case want:
		return nil
	case "sent":
		return errors.New("the record was already sent")
	case "cancelled":
		return errors.New("the record was cancelled")
	default:
		return errors.New("no pending record has this id")
	}
}

func (c *commands) changeCommand(verb, short, method, suffix, done string) *cobra.Command {
	return &cobra.Command{
		Use: verb + " ID...", Short: short, Args: argRange(1, 1000),
		Long: short + ". A record's id is the value of its delay.id header.",
		RunE: func(cmd *cobra.Command, ids []string) error {
			if err := c.checkIDs(ids...); err != nil {
				return err
			}
			results := map[string]error{}
			for _, id := range ids {
				results[id] = c.changeRecord(cmd.Context(), method, recordPath(id, suffix), nil, done)
			}
			return c.cli.Report(done, results)
		},
	}
}

func (c *commands) move() *cobra.Command {
	return &cobra.Command{
		Use: "move ID WHEN", Short: "Reschedule a pending record", Args: argRange(2, 2),
		Example: "  weir delay move order-7 10m\n  weir delay move order-7 2027-01-02T15:04:05Z",
		RunE: func(cmd *cobra.Command, given []string) error {
			if err := c.checkIDs(given[0]); err != nil {
				return err
			}
			to := map[string]int64{}
			if wait, err := time.ParseDuration(given[1]); err == nil {
				to["ms"] = wait.Milliseconds()
			} else if at, err := time.Parse(time.RFC3339, given[1]); err == nil {
				to["until"] = at.UnixMilli()
			} else {
				return cli.Usagef("%s: want a time: a delay such as 90s or 10m, or a timestamp such as 2027-01-02T15:04:05Z", given[1])
			}
			return c.cli.Report("moved", map[string]error{given[0]: c.changeRecord(cmd.Context(), http.MethodPatch, recordPath(given[0], ""), to, "moved")})
		},
	}
}

func (c *commands) stateCommand(verb, short, done string) *cobra.Command {
	return &cobra.Command{
		Use: verb, Short: short, Args: argRange(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var got struct {
				Result string `json:"result"`
			}
			if err := c.call(cmd.Context(), http.MethodPost, "/delay/"+verb, nil, &got); err != nil {
				return err
			}
			return c.cli.Print(got, []string{"RESULT"}, [][]string{{done}})
		},
	}
}

// pendingRecord is a record that has not been sent yet.
type pendingRecord struct {
	ID     string `json:"id,omitempty"`
	Due    int64  `json:"due"`
	Target string `json:"target"`
	Tier   string `json:"tier"`
	Place  string `json:"place"`
	Key    string `json:"key,omitempty"`
	Value  string `json:"value"`
	Bytes  int    `json:"bytes"`
	// Headers excludes the delay queue's own headers.
	Headers map[string]string `json:"headers,omitempty"`
}

// formatTime formats a Unix time in milliseconds, or returns "-" for 0.
func formatTime(ms int64) string {
	if ms == 0 {
		return "-"
	}
	return time.UnixMilli(ms).Format("2006-01-02 15:04:05.000")
}

func (c *commands) printAll(value any, list []pendingRecord) error {
	rows := [][]string{}
	for i := range list {
		m := &list[i]
		text := m.Value
		if runes := []rune(text); len(runes) > 40 {
			text = string(runes[:40]) + "..."
		}
		rows = append(rows, []string{m.ID, formatTime(m.Due), m.Target, m.Key, text})
	}
	return c.cli.Print(value, []string{"ID", "DUE", "TARGET", "KEY", "VALUE"}, rows)
}

func (c *commands) list() *cobra.Command {
	var target, from, to string
	var limit int
	cmd := &cobra.Command{
		Use: "list", Short: "List pending records, earliest due first", Args: argRange(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if limit < 1 {
				return cli.Usagef("--limit %d: want at least 1", limit)
			}
			query := url.Values{"limit": {strconv.Itoa(limit)}, "target": {target}}
			for name, text := range map[string]string{"from": from, "to": to} {
				if text == "" {
					continue
				}
				when, err := time.Parse(time.RFC3339, text)
				if err != nil {
					return cli.Usagef("--%s %s: want a time such as 2027-01-02T15:04:05Z", name, text)
				}
				query.Set(name, strconv.FormatInt(when.UnixMilli(), 10))
			}
			var got struct {
				Messages []pendingRecord `json:"messages"`
				Missing  []int           `json:"missing,omitempty"`
			}
			if err := c.call(cmd.Context(), http.MethodGet, "/delay/messages?"+query.Encode(), nil, &got); err != nil {
				return err
			}
			if len(got.Missing) > 0 {
				c.cli.Noticef("no service currently owns partitions %v; their pending records are not included\n", got.Missing)
			}
			return c.printAll(got, got.Messages)
		},
	}
	cmd.Flags().StringVar(&target, "target", "", "only records for this target topic")
	cmd.Flags().StringVar(&from, "from", "", "only records due at this time or later")
	cmd.Flags().StringVar(&to, "to", "", "only records due before this time")
	cmd.Flags().IntVarP(&limit, "limit", "n", 20, "maximum number of records")
	return cmd
}

func (c *commands) show() *cobra.Command {
	return &cobra.Command{
		Use: "show [ID]", Short: "Show the backlog of each tier, or one record", Args: argRange(0, 1),
		RunE: func(cmd *cobra.Command, ids []string) error {
			if len(ids) > 0 {
				if err := c.checkIDs(ids...); err != nil {
					return err
				}
				var m pendingRecord
				if err := c.call(cmd.Context(), http.MethodGet, recordPath(ids[0], ""), nil, &m); err != nil {
					return err
				}
				return c.printAll(m, []pendingRecord{m})
			}
			var all struct {
				Paused bool  `json:"paused"`
				Next   int64 `json:"next,omitempty"`
				Tiers  []struct {
					Topic   string `json:"topic"`
					Waiting int64  `json:"waiting"`
					Bytes   int64  `json:"bytes"`
					Held    int64  `json:"held"`
					Delay   int64  `json:"delay.ms"`
					Target  string `json:"target,omitempty"`
				} `json:"tiers"`
				Late struct {
					P50 int64 `json:"p50"`
					P99 int64 `json:"p99"`
				} `json:"late.ms"`
				Missing  []int    `json:"missing,omitempty"`
				Warnings []string `json:"warnings,omitempty"`
			}
			if err := c.call(cmd.Context(), http.MethodGet, "/delay", nil, &all); err != nil {
				return err
			}
			for _, text := range all.Warnings {
				c.cli.Noticef("%s\n", text)
			}
			rows := [][]string{}
			for _, t := range all.Tiers {
				rows = append(rows, []string{t.Topic, strconv.FormatInt(t.Waiting, 10), strconv.FormatInt(t.Bytes, 10), t.Target})
			}
			if all.Paused {
				c.cli.Noticef("paused; resume with: %s delay resume%s\n", os.Args[0], urlFlag(c.url))
			}
			if len(all.Missing) > 0 {
				c.cli.Noticef("no service currently owns partitions %v; their pending records are not included\n", all.Missing)
			}
			return c.cli.Print(all, []string{"TIER", "WAITING", "BYTES", "DEFAULT TARGET"}, rows)
		},
	}
}
