package protobuf

import (
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	format "github.com/weirstream/weir/internal/schema/schemaformat/protobuf"
)

// localSchema returns the file of a message, and those of its imports that a registry does not have built in.
func localSchema(m protoreflect.MessageDescriptor) (schemaclient.Local, error) {
	var list importList
	root, err := list.describe(m.ParentFile())
	for i := range list {
		list[i].Indirect = !slices.Contains(root.Imports, list[i].Name)
	}
	return schemaclient.Local{Type: schemaformat.Protobuf, Name: string(m.FullName()), Text: root.Text, Imports: list}, err
}

type importList []schemaclient.Import

// describe adds the imports of a file to the list, and returns the file itself.
func (list *importList) describe(file protoreflect.FileDescriptor) (self schemaclient.Import, err error) {
	self.Name = file.Path()
	for i := range file.Imports().Len() {
		imported := file.Imports().Get(i).FileDescriptor
		if imported.IsPlaceholder() || format.IsBuiltin(imported.Path()) {
			continue
		}
		self.Imports = append(self.Imports, imported.Path())
		if slices.ContainsFunc(*list, func(known schemaclient.Import) bool { return known.Name == imported.Path() }) {
			continue
		}
		entry, err := list.describe(imported)
		if err != nil {
			return self, err
		}
		*list = append(*list, entry)
	}
	self.Text, err = format.Print(file)
	return self, err
}
