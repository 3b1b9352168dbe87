package mapping

import (
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/document"
)

// projection removes fields from a document.
type projection func(*document.Fields)

// eachDocument visits a document, or the documents in an array and its inner arrays.
func eachDocument(v *document.Value, visit func(*document.Fields)) {
	if v.IsDocument() {
		visit(v.Open())
	} else if v.Type == bsoncore.TypeArray {
		for i := range v.Open().List {
			eachDocument(&v.Open().List[i].Value, visit)
		}
	}
}

// allowed has the paths of an allow list, and the paths that lead to them.
type allowed struct {
	exact    map[string]bool
	patterns [][]string // with * for any name
	prefixes []string   // of the entries like abc*
}

func allowList(paths []string) projection {
	a := &allowed{exact: map[string]bool{}}
	for _, path := range paths {
		for names := strings.Split(path, "."); len(names) > 0; names = names[:len(names)-1] {
			a.exact[strings.Join(names, ".")] = true
			if slices.Contains(names, "*") {
				a.patterns = append(a.patterns, names)
			} else if prefix, ok := strings.CutSuffix(names[0], "*"); ok && len(names) == 1 {
				a.prefixes = append(a.prefixes, prefix)
			}
		}
	}
	if slices.Contains(paths, idName) { // otherwise every compound _id would become {}
		a.exact[idName+".**"] = true
	}
	return func(f *document.Fields) { a.project("", f) }
}

// project takes the path of a document, which is empty or ends in a dot.
func (a *allowed) project(parent string, f *document.Fields) {
	f.Filter(func(field *document.Field) bool {
		path := parent + string(field.Name)
		if a.exact["**"] || field.IsDocument() && a.exact[path+".**"] {
			return true
		}
		if !a.matches(path) {
			return false
		}
		eachDocument(&field.Value, func(inner *document.Fields) { a.project(path+".", inner) })
		return true
	})
}

func (a *allowed) matches(path string) bool {
	return a.exact[path] || slices.ContainsFunc(a.prefixes, func(prefix string) bool { return strings.HasPrefix(path, prefix) }) ||
		slices.ContainsFunc(a.patterns, func(pattern []string) bool {
			return slices.EqualFunc(pattern, strings.Split(path, "."), func(want, name string) bool { return want == "*" || want == name })
		})
}

func blockList(paths []string) projection {
	return func(f *document.Fields) {
		for _, path := range paths {
			block(path, f)
		}
	}
}

// block removes the fields at a path. A * stands for the fields that are not documents, and leads into those that are.
func block(path string, f *document.Fields) {
	first, rest, nested := strings.Cut(path, ".")
	f.Filter(func(field *document.Field) bool {
		switch {
		case first == "**":
			return false
		case first == "*":
			if field.IsDocument() && nested {
				block(rest, field.Open())
			}
			return field.IsDocument()
		case !nested:
			prefix, isPrefix := strings.CutSuffix(first, "*")
			return string(field.Name) != first && (!isPrefix || !strings.HasPrefix(string(field.Name), prefix))
		case string(field.Name) == first:
			eachDocument(&field.Value, func(inner *document.Fields) { block(rest, inner) })
		}
		return true
	})
}

func removeNulls(f *document.Fields) {
	f.Filter(func(field *document.Field) bool {
		eachDocument(&field.Value, removeNulls)
		return !field.IsNull()
	})
}
