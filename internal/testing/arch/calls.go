package arch

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// checkCalls reports uses of the file system, sockets, net/http and kmsg's decoder outside the packages that wrap them.
func checkCalls(p *ParsedPackage, f *File) []string {
	var out []string
	ast.Inspect(f.AST, func(node ast.Node) bool {
		sel, ok := node.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		at := fmt.Sprintf("%s:%d", f.Path, f.line(sel.Pos()))
		if sel.Sel.Name == "ReadFrom" && p.Path != "broker/internal/wire" && f.importPath("kmsg") != "" {
			out = append(out, at+": Kafka messages are decoded only in broker/internal/wire, which limits allocations")
		}
		if name, ok := sel.X.(*ast.Ident); ok && !mayUseOS(p.Path) && usesOS(f.importPath(name.Name), sel.Sel.Name) {
			out = append(out, fmt.Sprintf("%s: %s.%s bypasses internal/env; use its file system and network", at, name.Name, sel.Sel.Name))
		}
		if name, ok := sel.X.(*ast.Ident); ok && f.importPath(name.Name) == "net/http" {
			if reason := httpViolation(p.Path, sel.Sel.Name); reason != "" {
				out = append(out, fmt.Sprintf("%s: %s.%s %s", at, name.Name, sel.Sel.Name, reason))
			}
		}
		return true
	})
	return out
}

// checkPrometheusImports reports imports of the Prometheus client outside internal/telemetry.
func checkPrometheusImports(p *ParsedPackage, f *File) []string {
	for _, spec := range f.AST.Imports {
		if p.Path != "internal/telemetry" && strings.HasPrefix(spec.Path.Value, `"github.com/prometheus/`) {
			return []string{f.Path + ": only internal/telemetry may import the Prometheus client; use internal/telemetry/metric"}
		}
	}
	return nil
}

// httpViolation returns the reason why a package may not use an identifier of net/http, or "" if it may. Examples are
// exempt: they model users' programs, which cannot import internal/httpapi/ops or internal/httpapi/rest.
func httpViolation(path, name string) string {
	if path == "internal/httpapi/ops" || strings.HasPrefix(path, "examples/") {
		return ""
	}
	if path == "connect/connectors/httpsource" && name == "Server" { // it exists for pages of other origins, and has its own check and timeouts
		return ""
	}
	switch name {
	case "Server", "Serve", "ServeTLS", "ListenAndServe", "ListenAndServeTLS":
		return "serves without the guard and the timeouts; use internal/httpapi/ops"
	case "DefaultClient", "Get", "Head", "Post", "PostForm":
		return "uses the process-wide client, which has no timeout; use rest.Client, or a client of your own"
	}
	return ""
}

func mayUseOS(path string) bool {
	return path == "internal/env" || path == "internal/testing/arch" || path == "internal/testing/ci" ||
		path == "logfile/internal/files" || path == "internal/testing/logtest" || // they need inodes and links, which env lacks
		path == "internal/security/owner" || // it asks the real system about real sockets
		slices.ContainsFunc([]string{"bench", "internal/tools/bench", "cmd/", "examples/", "conformance"}, func(prefix string) bool {
			return strings.HasPrefix(path, prefix)
		})
}

// usesOS reports whether a function of package os or net accesses a file or a socket.
func usesOS(pkg, name string) bool {
	switch pkg {
	case "os":
		return slices.Contains([]string{
			"Open", "OpenFile", "Create", "CreateTemp", "Mkdir", "MkdirAll", "MkdirTemp", "Remove", "RemoveAll",
			"Rename", "ReadFile", "WriteFile", "ReadDir", "Stat", "Lstat", "Truncate", "Link", "Symlink", "Chdir",
		}, name)
	case "net":
		return strings.HasPrefix(name, "Dial") || strings.HasPrefix(name, "Listen") && name != "Listener" && name != "ListenConfig" || strings.HasPrefix(name, "File")
	}
	return false
}

// checkPure reports code in a pure package that starts goroutines, reads a clock,
// takes locks, or does I/O.
func checkPure(f *File) []string {
	var out []string
	for _, spec := range f.AST.Imports {
		path := strings.Trim(spec.Path.Value, `"`)
		if slices.Contains([]string{"net", "os", "sync", "sync/atomic", "syscall", "golang.org/x/sync/errgroup"}, path) {
			out = append(out, fmt.Sprintf("%s:%d: a pure package must not import %s; move the side effect to its caller",
				f.Path, f.line(spec.Pos()), path))
		}
	}
	ast.Inspect(f.AST, func(node ast.Node) bool {
		switch x := node.(type) {
		case *ast.GoStmt:
			out = append(out, fmt.Sprintf("%s:%d: a pure package must not start goroutines", f.Path, f.line(x.Pos())))
		case *ast.SelectorExpr:
			if name, ok := x.X.(*ast.Ident); ok && f.importPath(name.Name) == "time" && readsClock(x.Sel.Name) {
				out = append(out, fmt.Sprintf("%s:%d: a pure package must not use time.%s; take the time as a parameter",
					f.Path, f.line(x.Pos()), x.Sel.Name))
			}
		}
		return true
	})
	return out
}

func readsClock(name string) bool {
	return slices.Contains([]string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick"}, name)
}
