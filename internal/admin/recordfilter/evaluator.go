package recordfilter

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/compiler"
	"github.com/expr-lang/expr/conf"
	"github.com/expr-lang/expr/parser"
	"github.com/expr-lang/expr/vm"
)

// evaluator is a compiled expression with the record that it is evaluated for.
//
// expr fails a whole expression for a field that is missing or has another type. So the operands of &&, || and ! are separate programs,
// and one that fails is false. Within them, fields and comparisons are calls to this package.
type evaluator struct {
	condition func() bool
	fields    []*field
	vm        vm.VM

	record   record
	presence []atomic.Uint32 // see [Filter]
	steps    int
	began    time.Time
	tooSlow  bool
}

func newEvaluator(source string) (*evaluator, error) {
	tree, err := parser.Parse(source)
	if err != nil {
		return nil, err
	}
	ast.Walk(&tree.Node, visitor(func(n *ast.Node) {
		markFields(n)
		markExact(n, []rune(source))
	}))
	e := &evaluator{}
	e.condition, err = e.compileCondition(tree.Node)
	return e, explain(source, err)
}

// markFields replaces a root, and the constant names and indexes after it, by a constant that holds a [field].
func markFields(n *ast.Node) {
	switch node := (*n).(type) {
	case *ast.IdentifierNode:
		if slices.Contains(roots(), node.Value) {
			ast.Patch(n, &ast.ConstantNode{Value: &field{root: node.Value}})
		} else if node.Value == "null" {
			ast.Patch(n, &ast.NilNode{})
		}
	case *ast.ChainNode: // every step is optional
		*n = node.Node
	case *ast.MemberNode:
		f := fieldOf(node.Node)
		if name, ok := node.Property.(*ast.StringNode); ok && f != nil {
			f.steps, *n = append(f.steps, name.Value), node.Node
		} else if index, ok := node.Property.(*ast.IntegerNode); ok && f != nil {
			f.steps, *n = append(f.steps, index.Value), node.Node
		}
	}
}

func fieldOf(n ast.Node) *field {
	if c, ok := n.(*ast.ConstantNode); ok {
		f, _ := c.Value.(*field)
		return f
	}
	return nil
}

// markExact lets the operands of a comparison keep the digits that a float64 would lose.
func markExact(n *ast.Node, source []rune) {
	b, ok := (*n).(*ast.BinaryNode)
	if !ok || comparison(b.Operator) == nil {
		return
	}
	for _, operand := range []*ast.Node{&b.Left, &b.Right} {
		sign, literal := "", *operand
		if minus, ok := literal.(*ast.UnaryNode); ok && minus.Operator == "-" {
			sign, literal = "-", minus.Node
		}
		if _, ok := literal.(*ast.FloatNode); ok {
			at := literal.Location()
			ast.Patch(operand, &ast.ConstantNode{Value: parseNumber(sign+strings.ReplaceAll(string(source[at.From:at.To]), "_", ""), true)})
		} else if f := fieldOf(*operand); f != nil {
			f.exact = true
		}
	}
}

func (e *evaluator) compileCondition(n ast.Node) (func() bool, error) {
	if not, ok := n.(*ast.UnaryNode); ok && (not.Operator == "!" || not.Operator == "not") {
		operand, err := e.compileCondition(not.Node)
		return func() bool { return !operand() }, err
	}
	b, ok := n.(*ast.BinaryNode)
	if !ok || !slices.Contains([]string{"&&", "and", "||", "or"}, b.Operator) {
		return e.compileOperand(n)
	}
	left, errLeft := e.compileCondition(b.Left)
	right, errRight := e.compileCondition(b.Right)
	if b.Operator == "&&" || b.Operator == "and" {
		return func() bool { return left() && right() }, cmp.Or(errLeft, errRight)
	}
	return func() bool { return left() || right() }, cmp.Or(errLeft, errRight)
}

func (e *evaluator) compileOperand(n ast.Node) (func() bool, error) {
	functions := conf.CreateNew()
	functions.Optimize = false
	// call replaces a node by a call of f.
	call := func(n *ast.Node, f func(...any) (any, error), arguments ...ast.Node) {
		name := fmt.Sprint("f", len(functions.Functions))
		expr.Function(name, f)(functions)
		ast.Patch(n, &ast.CallNode{Callee: &ast.IdentifierNode{Value: name}, Arguments: arguments})
	}
	ast.Walk(&n, visitor(func(n *ast.Node) { e.patch(n, call) }))
	program, err := compiler.Compile(&parser.Tree{Node: n}, functions)
	return func() bool {
		result, err := e.vm.Run(program, nil)
		return err == nil && result == true
	}, err
}

func (e *evaluator) patch(n *ast.Node, call func(*ast.Node, func(...any) (any, error), ...ast.Node)) {
	switch node := (*n).(type) {
	case *ast.ConstantNode:
		if f := fieldOf(node); f != nil {
			i := len(e.fields)
			e.fields = append(e.fields, f)
			call(n, func(...any) (any, error) { return e.read(i), nil })
		}
	case *ast.MemberNode:
		call(n, func(a ...any) (any, error) { return member(a[0], a[1]), nil }, node.Node, node.Property)
	case *ast.PredicateNode:
		call(&node.Node, e.step, node.Node)
	case *ast.BinaryNode:
		if holds := comparison(node.Operator); holds != nil {
			call(n, func(a ...any) (any, error) { return holds(a[0], a[1]), nil }, node.Left, node.Right)
		} else if node.Operator == "+" {
			call(&node.Left, short, node.Left)
			call(&node.Right, short, node.Right)
		}
	}
}

// read returns a field of the record, or nil if that lacks it.
func (e *evaluator) read(i int) any {
	text := e.record.lookUp(e.fields[i])
	if text == nil {
		e.presence[i].Or(missing)
		return nil
	}
	e.presence[i].Or(found)
	return parse(text, e.fields[i].exact, 0)
}

// step returns its argument, which is the result for one element of an array. It fails once the record has taken too long.
func (e *evaluator) step(a ...any) (any, error) {
	const checkEvery = 16
	switch e.steps++; {
	case e.steps == checkEvery:
		e.began = time.Now()
	case e.tooSlow, e.steps%checkEvery == 0 && time.Since(e.began) > maxTime:
		e.tooSlow = true
		return nil, ErrTooSlow
	}
	return a[0], nil
}

// short returns its argument, unless that is a string too long to be concatenated.
func short(a ...any) (any, error) {
	const maxOperand = 64 << 10
	if s, ok := a[0].(string); ok && len(s) > maxOperand {
		return nil, errors.ErrUnsupported
	}
	return a[0], nil
}
