package dlq

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/dlqheaders"
)

// letterRow is what lists say of a letter.
type letterRow struct {
	Letter  string          `json:"letter"`
	Time    int64           `json:"time_ms"`
	State   string          `json:"state"`
	Class   string          `json:"class"`
	Message string          `json:"message"`
	Key     json.RawMessage `json:"key"`
	Origin  struct {
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
		Offset    int64  `json:"offset"`
	} `json:"origin"`
}

func (l *letterRow) cells() []string {
	from := l.Origin.Topic
	if from != "" && l.Origin.Partition >= 0 {
		from = fmt.Sprintf("%s/%d/%d", l.Origin.Topic, l.Origin.Partition, l.Origin.Offset)
	}
	return []string{l.Letter, stamp(l.Time), l.State, from, plain(l.Key), title(l.Class, l.Message)}
}

func letterHeader() []string { return []string{"LETTER", "TIME", "STATE", "FROM", "KEY", "WHY"} }

// title names a failure in a table. It is computed here because an older server does not send it.
func title(class, message string) string {
	return short(dlqheaders.Error{Class: class, Message: message}.Title(), 80)
}

func stamp(ms int64) string {
	if ms <= 0 {
		return "-"
	}
	return time.UnixMilli(ms).UTC().Format(time.DateTime)
}

// plain shows bytes as the API gives them.
func plain(raw json.RawMessage) string {
	var text *string
	if json.Unmarshal(raw, &text) == nil {
		if text == nil {
			return "null"
		}
		return *text
	}
	var binary struct {
		Base64 []byte `json:"base64"`
	}
	if json.Unmarshal(raw, &binary) != nil {
		return string(raw)
	}
	return fmt.Sprintf("0x%x", binary.Base64)
}

func short(text string, most int) string {
	if utf8.RuneCountInString(text) <= most {
		return text
	}
	return string([]rune(text)[:most]) + "..."
}

// raw is an answer of the API: what people see of it, and all of it for programs.
type raw[T any] struct {
	text json.RawMessage
	seen T
}

// UnmarshalJSON implements json.Unmarshaler.
func (r *raw[T]) UnmarshalJSON(text []byte) error {
	r.text = append(json.RawMessage(nil), text...)
	return json.Unmarshal(text, &r.seen)
}

func topics(d *letters) *cobra.Command {
	return &cobra.Command{
		Use: "topics [TOPIC...]", Short: "List the topics that have dead letters",
		RunE: func(cmd *cobra.Command, names []string) error {
			if err := d.open(cmd.Context(), names); err != nil {
				return err
			}
			defer d.close()
			var all raw[[]struct {
				Name    string         `json:"name"`
				States  map[string]int `json:"states"`
				Kinds   int            `json:"kinds"`
				Oldest  int64          `json:"oldest_ms"`
				Writers []string       `json:"written_by"`
			}]
			if err := d.ask(cmd.Context(), http.MethodGet, "/api/topics", nil, nil, &all); err != nil {
				return err
			}
			rows := [][]string{}
			for _, t := range all.seen {
				rows = append(rows, []string{
					t.Name, fmt.Sprint(t.States["open"]), fmt.Sprint(t.States["quarantined"]), fmt.Sprint(t.States["replayed"]), fmt.Sprint(t.States["resolved"]),
					fmt.Sprint(t.Kinds), stamp(t.Oldest), strings.Join(t.Writers, ","),
				})
			}
			return d.cli.Print(all.text, []string{"TOPIC", "OPEN", "QUARANTINED", "REPLAYED", "RESOLVED", "KINDS", "OLDEST OPEN", "WRITTEN BY"}, rows)
		},
	}
}

// choose opens the letters of a choice, and returns the query for them. Without an error the caller
// closes them.
func (d *letters) choose(ctx context.Context, f *choice) (url.Values, error) {
	if err := d.open(ctx, f.read()); err != nil {
		return nil, err
	}
	q, err := f.query()
	if err != nil {
		d.close()
	}
	return q, err
}

// listing lists the letters of a choice.
func (d *letters) listing(ctx context.Context, f *choice, limit int) error {
	q, err := d.choose(ctx, f)
	if err != nil {
		return err
	}
	defer d.close()
	q.Set("limit", fmt.Sprint(limit))
	var all raw[struct {
		Letters []letterRow `json:"letters"`
		Total   int         `json:"total"`
	}]
	if err := d.ask(ctx, http.MethodGet, "/api/letters", q, nil, &all); err != nil {
		return err
	}
	rows := [][]string{}
	for i := range all.seen.Letters {
		rows = append(rows, all.seen.Letters[i].cells())
	}
	if err := d.cli.Print(all.text, letterHeader(), rows); err != nil {
		return err
	}
	if n := len(all.seen.Letters); !d.cli.JSON() && n < all.seen.Total {
		d.cli.Say("%d of %d letters; --limit shows more\n", n, all.seen.Total)
	}
	return nil
}

func list(d *letters) *cobra.Command {
	f, limit := &choice{}, 0
	cmd := &cobra.Command{
		Use: "list [TOPIC...]", Short: "List dead letters, the newest first",
		RunE: func(cmd *cobra.Command, names []string) error {
			f.name(names)
			return d.listing(cmd.Context(), f, limit)
		},
	}
	f.flags(cmd)
	cmd.Flags().IntVarP(&limit, "limit", "n", 50, "how many at most")
	return cmd
}

func search(d *letters) *cobra.Command {
	f, limit := &choice{}, 0
	cmd := &cobra.Command{
		Use: "search TEXT [TOPIC...]", Short: "Find dead letters by a text in key, value, headers or message", Args: func(_ *cobra.Command, given []string) error {
			if len(given) == 0 {
				return cli.Usagef("want a text to search for")
			}
			return nil
		},
		Long: "Finds letters by a text in key, value, headers or message. Upper and lower case are the same.\nOf long values the first 1024 bytes are searched; weir dlq export --text searches all.",
		RunE: func(cmd *cobra.Command, given []string) error {
			f.name(given[1:])
			f.text = given[0]
			return d.listing(cmd.Context(), f, limit)
		},
	}
	f.flags(cmd)
	cmd.Flags().IntVarP(&limit, "limit", "n", 50, "how many at most")
	return cmd
}

func groups(d *letters) *cobra.Command {
	f := &choice{}
	cmd := &cobra.Command{
		Use: "groups [TOPIC...]", Short: "Count dead letters by kind of failure",
		RunE: func(cmd *cobra.Command, names []string) error {
			f.name(names)
			q, err := d.choose(cmd.Context(), f)
			if err != nil {
				return err
			}
			defer d.close()
			var all raw[struct {
				Kinds   int `json:"kinds"`
				Letters int `json:"letters"`
				Groups  []struct {
					Fingerprint string   `json:"fingerprint"`
					Letters     int      `json:"letters"`
					Quarantined int      `json:"quarantined"`
					Components  []string `json:"components"`
					Last        int64    `json:"last_ms"`
					Class       string   `json:"class"`
					Message     string   `json:"message"`
				} `json:"groups"`
			}]
			if err := d.ask(cmd.Context(), http.MethodGet, "/api/groups", q, nil, &all); err != nil {
				return err
			}
			rows := [][]string{}
			for _, g := range all.seen.Groups {
				rows = append(rows, []string{
					g.Fingerprint, fmt.Sprint(g.Letters), fmt.Sprint(g.Quarantined), stamp(g.Last), strings.Join(g.Components, ","),
					title(g.Class, g.Message),
				})
			}
			if !d.cli.JSON() {
				d.cli.Say("%s, %s\n", several(all.seen.Kinds, "kind of failure", "kinds of failure"), several(all.seen.Letters, "letter", "letters"))
			}
			return d.cli.Print(all.text, []string{"KIND", "LETTERS", "QUARANTINED", "LAST", "WHERE", "WHY"}, rows)
		},
	}
	f.flags(cmd)
	return cmd
}

func several(n int, one, more string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, more)
}

type headerRow struct {
	Key   string          `json:"key"`
	Value json.RawMessage `json:"value"`
}

// wholeLetter is what people see of one letter.
type wholeLetter struct {
	letterRow
	Component string          `json:"component"`
	Stage     string          `json:"stage"`
	Group     string          `json:"group"`
	Kind      string          `json:"kind"`
	Attempts  int             `json:"attempts"`
	Replays   int             `json:"replays"`
	To        string          `json:"to"`
	Stack     string          `json:"stack"`
	Value     json.RawMessage `json:"value"`
	Headers   []headerRow     `json:"headers"`
}

func show(d *letters) *cobra.Command {
	return &cobra.Command{
		Use: "show LETTER", Short: "Show a dead letter: its record, and why it failed", Args: exactly(1, "the name of a letter"),
		RunE: func(cmd *cobra.Command, names []string) error {
			f := choice{letters: names}
			if err := d.open(cmd.Context(), f.read()); err != nil {
				return err
			}
			defer d.close()
			var l raw[wholeLetter]
			if err := d.ask(cmd.Context(), http.MethodGet, "/api/letters/"+names[0], nil, nil, &l); err != nil {
				return err
			}
			return d.cli.Print(l.text, []string{"WHAT", ""}, l.seen.rows())
		},
	}
}

func (l *wholeLetter) rows() [][]string {
	state := l.State
	if l.To != "" {
		state += ", " + l.To
	}
	rows := [][]string{{"letter", l.Letter}, {"state", state}, {"from", l.cells()[3]}, {"failed in", strings.TrimSpace(l.Component + " " + l.Stage)}}
	if l.Group != "" {
		rows = append(rows, []string{"taken back by", l.Group})
	}
	rows = append(rows, []string{"kind", l.Kind}, []string{"tries", fmt.Sprint(l.Attempts)}, []string{"came back", fmt.Sprint(l.Replays)})
	lines := func(name, text string) {
		for line := range strings.SplitSeq(strings.TrimRight(text, "\n"), "\n") {
			rows = append(rows, []string{name, line})
			name = ""
		}
	}
	lines("why", l.Message)
	if name := (dlqheaders.Error{Class: l.Class}).Type(); name != "" {
		rows = append(rows, []string{"error type", name})
	}
	if l.Stack != "" {
		lines("stack", l.Stack)
	}
	for _, h := range l.Headers {
		rows = append(rows, []string{"header", h.Key + "=" + plain(h.Value)})
	}
	rows = append(rows, []string{"key", plain(l.Key)})
	lines("value", plain(l.Value))
	return rows
}

func export(d *letters) *cobra.Command {
	f := &choice{}
	cmd := &cobra.Command{
		Use: "export [TOPIC|LETTER...]", Short: "Write dead letters with their records, as lines of JSON",
		Example: "  weir dlq export dlq.billing --state all >letters.json",
		RunE: func(cmd *cobra.Command, names []string) error {
			f.name(names)
			q, err := d.choose(cmd.Context(), f)
			if err != nil {
				return err
			}
			defer d.close()
			lines, err := d.client().Stream(cmd.Context(), http.MethodGet, "/api/export?"+q.Encode(), nil)
			if err != nil {
				return err
			}
			defer func() { _ = lines.Close() }()
			return copyLetters(d.cli.Out, lines)
		},
	}
	f.flags(cmd)
	return cmd
}

// copyLetters copies lines, of which the last may say why there are no more.
func copyLetters(to io.Writer, from io.Reader) error {
	lines, out := bufio.NewReader(from), bufio.NewWriter(to)
	for {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return out.Flush()
		}
		if err != nil {
			return errors.Join(out.Flush(), err)
		}
		var failed struct {
			Error  string `json:"error"`
			Letter string `json:"letter"`
		}
		if strings.HasPrefix(string(line), `{"error"`) && json.Unmarshal(line, &failed) == nil && failed.Letter == "" {
			return errors.Join(out.Flush(), errors.New(failed.Error))
		}
		if _, err := out.Write(line); err != nil {
			return err
		}
	}
}

func watch(d *letters) *cobra.Command {
	f := &choice{}
	cmd := &cobra.Command{
		Use: "watch [TOPIC...]", Short: "Print dead letters as they come, until it is stopped",
		RunE: func(cmd *cobra.Command, names []string) error {
			f.name(names)
			q, err := d.choose(cmd.Context(), f)
			if err != nil {
				return err
			}
			defer d.close()
			err = d.watch(cmd.Context(), q)
			if cmd.Context().Err() != nil {
				return nil // that is how it ends
			}
			return err
		},
	}
	f.flags(cmd)
	return cmd
}

// watch asks every second what is new.
func (d *letters) watch(ctx context.Context, q url.Values) error {
	var news struct {
		Letters []raw[letterRow] `json:"letters"`
		Last    int64            `json:"last"`
	}
	q.Set("limit", "0")
	if err := d.ask(ctx, http.MethodGet, "/api/letters", q, nil, &news); err != nil {
		return err
	}
	if !d.cli.JSON() {
		d.cli.Say("waiting for letters; Ctrl-C ends\n")
	}
	q.Set("limit", "10000")
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
		q.Set("after", fmt.Sprint(news.Last))
		news.Letters = nil
		if err := d.ask(ctx, http.MethodGet, "/api/letters", q, nil, &news); err != nil {
			return err
		}
		for i := len(news.Letters) - 1; i >= 0; i-- {
			if err := d.cli.Tell(news.Letters[i].text, strings.Join(news.Letters[i].seen.cells(), "  ")); err != nil {
				return err
			}
		}
	}
}
