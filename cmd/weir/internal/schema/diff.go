package schema

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	unified "github.com/rogpeppe/go-internal/diff"
	"github.com/spf13/cobra"

	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/all"
)

func diff(c *commands) *cobra.Command {
	return &cobra.Command{
		Use: "diff SUBJECT [OLD [NEW]]", Short: "Show how two versions of a subject differ", Args: subjectArgs(1, 3),
		Long: "Prints a unified diff. OLD and NEW are versions or files. Without them, it compares the two latest versions.\n" +
			"A single version or file is compared with the latest version.",
		Example: "  weir schema diff orders-value\n  weir schema diff orders-value 1 3\n  weir schema diff orders-value order.avsc",
		RunE: func(cmd *cobra.Command, args []string) error {
			sides, err := c.sides(cmd.Context(), args[0], args[1:])
			if err != nil {
				return err
			}
			var names, texts [2]string
			for i, side := range sides {
				if names[i], texts[i], err = c.side(cmd.Context(), args[0], side); err != nil {
					return err
				}
			}
			text := string(unified.Diff(names[0], []byte(texts[0]), names[1], []byte(texts[1])))
			if c.JSON() {
				return c.Print(map[string]any{"old": names[0], "new": names[1], "equal": text == "", "diff": text}, nil, nil)
			}
			if text == "" {
				c.Noticef("no differences\n")
			}
			return c.printLines(text)
		},
	}
}

// sides fills in the defaults of OLD and NEW.
func (c *commands) sides(ctx context.Context, subject string, given []string) ([]string, error) {
	switch {
	case len(given) == 2:
		return given, nil
	case len(given) == 1 && isVersion(given[0]):
		return []string{given[0], latest}, nil
	case len(given) == 1:
		return []string{latest, given[0]}, nil
	}
	var numbers []int
	if err := c.get(ctx, subjectPath(subject)+"/versions", &numbers); err != nil {
		return nil, err
	}
	if slices.Sort(numbers); len(numbers) < 2 {
		return nil, fmt.Errorf("%s has only one version; name a file to compare it with", subject)
	}
	return []string{strconv.Itoa(numbers[len(numbers)-2]), latest}, nil
}

// side returns the name and the text of a version or a file. A file is taken to have the type and the references
// of the latest version, and is printed as a registry would, so that its layout makes no difference.
func (c *commands) side(ctx context.Context, subject, side string) (name, text string, err error) {
	var v version
	if isVersion(side) {
		err = c.get(ctx, subjectPath(subject)+"/versions/"+side+"?deleted="+strconv.FormatBool(side != latest), &v)
		name = v.label()
	} else if err = c.get(ctx, subjectPath(subject)+"/versions/"+latest, &v); err == nil {
		name = side
		v.Schema, err = c.readText(side)
	}
	if err != nil {
		return "", "", err
	}
	sources, err := c.resolve(ctx, v.References, map[reference]bool{})
	if err != nil {
		return "", "", err
	}
	if format, ok := all.Format(schemaformat.Type(v.Type)); ok {
		if parsed, err := format.Parse(v.Schema, sources, true); err == nil { // otherwise it is compared as it is written
			v.Schema = parsed.Text()
		}
	}
	for _, r := range v.References {
		text += "reference " + r.String() + "\n"
	}
	return name, text + indent(v.Schema), nil
}

// resolve fetches references, dependencies first.
func (c *commands) resolve(ctx context.Context, references []reference, seen map[reference]bool) ([]schemaformat.Source, error) {
	var sources []schemaformat.Source
	for _, r := range references {
		if seen[r] || len(seen) >= schemaformat.MaxReferences {
			continue
		}
		seen[r] = true
		var v version
		if err := c.get(ctx, subjectPath(r.Subject)+"/versions/"+strconv.Itoa(r.Version)+"?deleted=true", &v); err != nil {
			return nil, fmt.Errorf("reference %s: %w", r, err)
		}
		deeper, err := c.resolve(ctx, v.References, seen)
		if err != nil {
			return nil, err
		}
		sources = append(append(sources, deeper...), schemaformat.Source{Name: r.Name, Text: v.Schema})
	}
	return sources, nil
}
