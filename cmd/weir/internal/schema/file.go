package schema

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/config/textfile"
	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// fileFlags describe a schema in a file.
type fileFlags struct {
	kind       string
	references []string
	normalize  bool
}

func (f *fileFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.kind, "type", "", "avro, protobuf or json; by default the file's extension decides: .avsc, .proto or .json")
	cmd.Flags().StringArrayVar(&f.references, "reference", nil, "NAME=SUBJECT:VERSION of a schema that this one refers to, repeatable")
	cmd.Flags().BoolVar(&f.normalize, "normalize", false, "normalize the schema first")
}

// read returns the request for the schema in a file, or in standard input for "-".
func (f *fileFlags) read(c *commands, file string) (v version, err error) {
	byExtension := map[string]schemaformat.Type{".avsc": schemaformat.Avro, ".proto": schemaformat.Protobuf, ".json": schemaformat.JSON}
	kind := cmp.Or(schemaformat.Type(strings.ToUpper(f.kind)), byExtension[strings.ToLower(filepath.Ext(file))])
	if kind != schemaformat.Avro && kind != schemaformat.Protobuf && kind != schemaformat.JSON {
		return v, cli.Usagef("specify the type of %s with --type avro, protobuf or json", file)
	}
	for _, text := range f.references {
		name, target, _ := strings.Cut(text, "=")
		colon := strings.LastIndexByte(target, ':') // a subject may have colons
		n, err := strconv.Atoi(target[colon+1:])
		if name == "" || colon < 1 || err != nil {
			return v, cli.Usagef("--reference %s: want NAME=SUBJECT:VERSION", text)
		}
		v.References = append(v.References, reference{name, target[:colon], n})
	}
	v.Type = string(kind)
	v.Schema, err = c.readText(file)
	return v, err
}

func (c *commands) readText(file string) (string, error) {
	in := c.In
	if file != "-" {
		f, err := os.Open(filepath.Clean(file))
		if err != nil {
			return "", err
		}
		defer func() { _ = f.Close() }()
		in = f
	}
	text, err := io.ReadAll(io.LimitReader(in, schemaformat.MaxSize+1))
	if len(text) > schemaformat.MaxSize {
		return "", fmt.Errorf("%s is larger than %d bytes; split it, and use --reference", file, schemaformat.MaxSize)
	}
	if err == nil {
		text, err = textfile.UTF8(text)
	}
	if err != nil {
		return "", fmt.Errorf("read %s: %w", file, err)
	}
	return string(text), nil
}
