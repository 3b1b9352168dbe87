package schema

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/schema/schemaformat"
)

func list(c *commands) *cobra.Command {
	var every, deleted bool
	cmd := &cobra.Command{
		Use: "list [PREFIX]", Short: "List the subjects with their latest versions", Args: cli.Args(cobra.MaximumNArgs(1)),
		Example: "  weir schema list\n  weir schema list orders-value --all",
		RunE: func(cmd *cobra.Command, args []string) error {
			query := url.Values{"latestOnly": {strconv.FormatBool(!every)}, "deleted": {strconv.FormatBool(deleted)}}
			if len(args) > 0 {
				query.Set("subjectPrefix", args[0])
			}
			versions, err := c.versions(cmd.Context(), query)
			if err != nil {
				return err
			}
			var rows [][]string
			for i, v := range versions {
				versions[i].Schema, versions[i].Type = "", cmp.Or(v.Type, string(schemaformat.Avro))
				rows = append(rows, []string{v.Subject, strconv.Itoa(v.Version), strconv.Itoa(v.ID), versions[i].Type})
			}
			return c.Print(versions, []string{"SUBJECT", "VERSION", "ID", "TYPE"}, rows)
		},
	}
	cmd.Flags().BoolVar(&every, "all", false, "list every version")
	cmd.Flags().BoolVar(&deleted, "deleted", false, "include what is soft-deleted")
	return cmd
}

// pageSize is the most schemas that Confluent's registry returns for one request.
const pageSize = 1000

// versions reads all pages of GET /schemas.
func (c *commands) versions(ctx context.Context, query url.Values) ([]version, error) {
	all := []version{}
	query.Set("limit", strconv.Itoa(pageSize))
	for {
		var page []version
		query.Set("offset", strconv.Itoa(len(all)))
		if err := c.get(ctx, "/schemas?"+query.Encode(), &page); err != nil {
			return nil, err
		}
		if all = append(all, page...); len(page) != pageSize {
			return all, nil
		}
	}
}

func show(c *commands) *cobra.Command {
	var id int
	var deleted bool
	cmd := &cobra.Command{
		Use: "show {SUBJECT [VERSION] | --id ID}", Short: "Print a schema", Args: subjectArgs(0, 2),
		Example: "  weir schema show orders-value\n  weir schema show orders-value 1 > order.avsc\n  weir schema show --id 7",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if cmd.Flags().Changed("id") == (len(args) > 0) {
				return cli.Usagef("want either a subject or --id")
			}
			v, path := version{ID: id}, "/schemas/ids/"+strconv.Itoa(id)
			if len(args) > 0 {
				if path, err = versionPath(args[0], append(args, latest)[1]); err != nil {
					return err
				}
			}
			if err := c.get(cmd.Context(), path+"?deleted="+strconv.FormatBool(deleted), &v); err != nil {
				return err
			}
			if v.Type = cmp.Or(v.Type, string(schemaformat.Avro)); c.JSON() {
				return c.Print(v, nil, nil)
			}
			c.Noticef("%s, %s\n", cli.Escape(v.label()), cli.Escape(v.Type))
			for _, r := range v.References {
				c.Noticef("reference %s\n", cli.Escape(r.String()))
			}
			return c.printLines(indent(v.Schema))
		},
	}
	cmd.Flags().IntVar(&id, "id", 0, "the id of the schema, as records carry it")
	cmd.Flags().BoolVar(&deleted, "deleted", false, "also find a soft-deleted version")
	return cmd
}

func (v *version) label() string {
	if v.Subject == "" {
		return fmt.Sprintf("id %d", v.ID)
	}
	return fmt.Sprintf("%s version %d, id %d", v.Subject, v.Version, v.ID)
}

// indent spreads a schema in JSON over lines. Protobuf has lines already.
func indent(text string) string {
	var out bytes.Buffer
	if json.Indent(&out, []byte(text), "", "  ") == nil {
		text = out.String()
	}
	return strings.TrimSpace(text) + "\n"
}

// printLines writes untrusted text of several lines.
func (c *commands) printLines(text string) error {
	var out strings.Builder
	for line := range strings.Lines(text) {
		out.WriteString(cli.Escape(strings.ReplaceAll(strings.TrimRight(line, "\r\n"), "\t", "  ")) + "\n")
	}
	_, err := io.WriteString(c.Out, out.String())
	return err
}
