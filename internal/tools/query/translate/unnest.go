package translate

import (
	"github.com/sqlc-dev/oliphant/ast"
	"google.golang.org/protobuf/proto"
)

// withoutArray rewrites the usual way to split a text into rows, which needs no array: unnest(string_to_array(…)) is string_to_table(…), and
// likewise for regexp_split_to_array. A cast of the array becomes that of each row. It returns nil for any other call.
func withoutArray(c *ast.FuncCall) *ast.Node {
	if lastWord(c.GetFuncname()) != "unnest" || len(c.GetArgs()) != 1 {
		return nil
	}
	n := proto.CloneOf(c.GetArgs()[0])
	split := n.GetFuncCall()
	if cast := n.GetTypeCast(); len(cast.GetTypeName().GetArrayBounds()) > 0 {
		split, cast.TypeName.ArrayBounds = cast.GetArg().GetFuncCall(), nil
	}
	if len(split.GetFuncname()) != 1 {
		return nil
	}
	name := split.GetFuncname()[0].GetString_()
	if name.Sval = map[string]string{"string_to_array": "string_to_table", "regexp_split_to_array": "regexp_split_to_table"}[name.GetSval()]; name.GetSval() == "" {
		return nil
	}
	return n
}
