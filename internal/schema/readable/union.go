package readable

import (
	"slices"

	"github.com/weirstream/weir/internal/jsontext"
	"github.com/weirstream/weir/schema/data"
)

// avroUnion is the name of a struct that has a field for each branch of a union.
const avroUnion = "io.confluent.connect.avro.Union"

// branchMember names the branch of a union. No field of Avro can have this name.
const branchMember = "@type"

// branchOf returns the index of the branch that a value has, or -1 if it is not of a union.
func branchOf(s *data.Schema, v any) int {
	if s == nil || s.Name != avroUnion {
		return -1
	}
	fields, _ := v.(data.Struct)
	return slices.IndexFunc(fields, func(v any) bool { return v != nil })
}

// appendBranch appends the value of a union's branch, and the branch's name if another could have the same JSON. A record gets the name as
// one more member, so its fields stay where they are without a union.
func appendBranch(dst []byte, union *data.Schema, i int, v any) []byte {
	branch := union.Fields[i]
	isTwin := func(other data.Field) bool {
		return other.Name != branch.Name && lookOf(other.Schema) == lookOf(branch.Schema)
	}
	if isBare := branch.Name == "string" || branch.Name == "map"; isBare || lookOf(branch.Schema) == 0 || !slices.ContainsFunc(union.Fields, isTwin) {
		return AppendData(dst, branch.Schema, v)
	}
	dst = AppendString(jsontext.Terminal.AppendKey(append(dst, '{'), branchMember), branch.Name)
	fields, isRecord := v.(data.Struct)
	if !isRecord {
		return append(AppendData(jsontext.Terminal.AppendKey(dst, "value"), branch.Schema, v), '}')
	}
	return append(appendFields(dst, branch.Schema, fields), '}')
}

// lookOf returns the kind that has the same type in JSON, or 0 for a value that means the same in any branch.
func lookOf(s *data.Schema) data.Kind {
	switch {
	case s.Kind == data.Object, s.Kind == data.Map:
		return data.Object
	case s.Kind == data.String, s.Kind == data.Bytes && s.Name != data.DecimalName:
		return data.String
	}
	return 0
}
