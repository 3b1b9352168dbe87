package arch

import (
	"go/ast"
	"path/filepath"
	"testing"
)

// Some packages were exported by accident. Their released names must stay, which internal/released checks, so a count is
// enough to detect a new one.
func TestFrozenPackagesGetNoNewAPI(t *testing.T) {
	limits := map[string]int{
		"bench":                              105,
		"bench/carry":                        18,
		"bench/disk":                         2,
		"bench/drop":                         3,
		"bench/idle":                         4,
		"bench/process":                      20,
		"connect/connectors/postgres/change": 88,
		"connect/connectors/postgres/wal":    15,
	}
	packages, err := Load(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range packages {
		limit, frozen := limits[p.Path]
		if !frozen {
			continue
		}
		delete(limits, p.Path)
		if n := len(exportedNames(p)); n > limit {
			t.Errorf("%s exports %d names, at most %d: put new API into an internal package", p.Path, n, limit)
		}
	}
	for path := range limits {
		t.Errorf("%s: no such package", path)
	}
}

// exportedNames returns the exported top-level names of a package, and the exported fields and methods of its exported types.
func exportedNames(p *ParsedPackage) map[string]bool {
	names := map[string]bool{}
	add := func(owner string, idents ...*ast.Ident) {
		for _, id := range idents {
			if id.IsExported() && (owner == "" || ast.IsExported(owner)) {
				names[owner+"."+id.Name] = true
			}
		}
	}
	for _, f := range p.Files {
		owner := ""
		ast.Inspect(f.AST, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				receiver := ""
				if n.Recv != nil {
					receiver = typeName(n.Recv.List[0].Type).Name
				}
				add(receiver, n.Name)
				return false
			case *ast.ValueSpec:
				add("", n.Names...)
				return false
			case *ast.TypeSpec:
				add("", n.Name)
				owner = n.Name.Name
			case *ast.Field:
				add(owner, n.Names...)
				if len(n.Names) == 0 { // embedded
					add(owner, typeName(n.Type))
				}
			case *ast.FuncType:
				return false
			}
			return true
		})
	}
	return names
}

// typeName returns the name of a type without a pointer, package qualifier or type arguments.
func typeName(e ast.Expr) *ast.Ident {
	switch e := e.(type) {
	case *ast.Ident:
		return e
	case *ast.SelectorExpr:
		return e.Sel
	case *ast.StarExpr:
		return typeName(e.X)
	case *ast.IndexExpr:
		return typeName(e.X)
	case *ast.IndexListExpr:
		return typeName(e.X)
	}
	return ast.NewIdent("_")
}
