package recordfilter

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/file"
	"github.com/expr-lang/expr/parser"

	"github.com/weirstream/weir/internal/config"
)

// functions returns those of expr's functions that an expression may call. None builds a result that is much larger than its arguments.
func functions() []string {
	return strings.Fields(`all any none one count sum len min max abs ceil floor round int float string type
		trim lower upper hasPrefix hasSuffix indexOf first last keys values now date duration`)
}

// visitor is called for each node, after its children.
type visitor func(*ast.Node)

// Visit implements ast.Visitor.
func (v visitor) Visit(n *ast.Node) { v(n) }

// check returns the first mistake in an expression.
func check(source string) error {
	if len(source) > MaxLength {
		return fmt.Errorf("the filter has more than %d bytes", MaxLength)
	}
	if strings.TrimSpace(source) == "" {
		return errors.New(`the filter is empty; write a condition such as value.total > 100`)
	}
	tree, err := parser.Parse(source)
	if err != nil {
		return explain(source, err)
	}
	var culprit ast.Node
	ast.Walk(&tree.Node, visitor(func(n *ast.Node) {
		call, isCall := (*n).(*ast.CallNode)
		if message := objection(*n); message != "" && (culprit == nil || isCall && call.Callee == culprit) {
			culprit, err = *n, &file.Error{Location: (*n).Location(), Message: message}
		}
	}))
	if err == nil {
		_, err = expr.Compile(source, expr.AllowUndefinedVariables(), expr.AsBool(), expr.MaxNodes(maxNodes))
	}
	return explain(source, err)
}

// objection says what is wrong with a node, or returns "".
func objection(n ast.Node) string {
	switch n := n.(type) {
	case *ast.IdentifierNode:
		if n.Value != "null" && !slices.Contains(roots(), n.Value) {
			return unknownName(n.Value)
		}
	case *ast.BuiltinNode:
		if !slices.Contains(functions(), n.Name) {
			return "a filter cannot call " + n.Name + "; it has " + strings.Join(functions(), ", ")
		}
	case *ast.CallNode:
		if _, isFunction := n.Callee.(*ast.IdentifierNode); isFunction {
			return "unknown function; a filter has " + strings.Join(functions(), ", ")
		}
		return `a field has no methods; write a function before it, as in lower(value.name), or an operator, as in value.name contains "a"`
	case *ast.VariableDeclaratorNode, *ast.SequenceNode:
		return "a filter is one condition"
	case *ast.BinaryNode:
		return operandObjection(n)
	}
	return ""
}

func operandObjection(n *ast.BinaryNode) string {
	if pattern, ok := n.Right.(*ast.StringNode); n.Operator == "matches" && !ok {
		return "matches needs a regular expression in quotes"
	} else if n.Operator == "matches" {
		if _, err := regexp.Compile(pattern.Value); err != nil {
			return err.Error()
		}
	}
	return ""
}

func unknownName(name string) string {
	if question := config.DidYouMean(name, append(roots(), "null")); question != "" {
		return "unknown name " + name + "; " + question
	}
	return fmt.Sprintf(`unknown name %s; write a field as value.%[1]s, and text as "%[1]s"`, name)
}

// explain gives an error of expr its position, and a line that points to it.
func explain(source string, err error) error {
	e, ok := errors.AsType[*file.Error](err)
	switch {
	case err == nil:
		return nil
	case !ok && strings.HasPrefix(err.Error(), "expected bool"):
		e = &file.Error{Message: "this is not a condition; compare it with something, as in value.total > 100"}
	case !ok:
		return err
	}
	runes := []rune(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, source))
	at, message := min(e.From, len(runes)), e.Message
	switch rest := strings.ToLower(string(runes[at:])); {
	case strings.HasSuffix(message, "EOF"):
		at, message = len(runes), "the filter ends too early"
	case strings.HasPrefix(rest, "=") && !strings.HasPrefix(rest, "=="):
		message += "; compare with =="
	case strings.HasPrefix(rest, "and "), strings.HasPrefix(rest, "or "):
		message += "; write and, or and not in lower case"
	}
	const width = 60
	from := max(0, at-width)
	line := string(runes[from:min(len(runes), at+width)])
	return fmt.Errorf("position %d: %s\n  %s\n  %s^", at+1, message, line, strings.Repeat(" ", at-from))
}
