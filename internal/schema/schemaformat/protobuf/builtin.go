package protobuf

import (
	_ "embed"
	"io/fs"
	"strings"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// The files are text, not generated packages: those would register their names in Go's global registry, where a
// program's own copy of them causes a panic at start.
//
//go:embed builtin.txt
var builtinFiles string

const metaPath = "confluent/meta.proto"

// IsBuiltin reports whether a schema may import the file without a reference.
func IsBuiltin(path string) bool {
	_, ok := builtinText(path)
	return ok || standardFile(path) != nil && !strings.Contains(path, "_features") && !strings.Contains(path, "/compiler/")
}

func builtinText(path string) (string, bool) {
	_, rest, ok := strings.Cut(builtinFiles, "\n-- "+path+" --\n")
	text, _, _ := strings.Cut(rest, "\n-- ")
	return text, ok && !strings.Contains(path, "\n")
}

// standardFile returns a file that comes with protoc, or nil.
func standardFile(path string) protoreflect.FileDescriptor {
	none := protocompile.ResolverFunc(func(string) (protocompile.SearchResult, error) {
		return protocompile.SearchResult{}, fs.ErrNotExist
	})
	found, err := protocompile.WithStandardImports(none).FindFileByPath(path)
	if err != nil {
		return nil
	}
	return found.Desc
}
