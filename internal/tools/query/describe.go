package query

import (
	"context"
	"errors"
	"strings"

	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/table"
	"github.com/weirstream/weir/internal/tools/query/translate"
)

func textResult(catalog *table.Catalog, columns []string, rows [][]string) (*Result, error) {
	result := &Result{Columns: columns, rows: catalog.Disk.NewSpool()}
	for _, row := range rows {
		var cells []cell.Cell
		for _, text := range row {
			cells = append(cells, cell.Cell{Kind: cell.Text, Text: []byte(text)})
		}
		if err := result.add(cells); err != nil {
			result.Close()
			return nil, err
		}
	}
	return result, nil
}

func showTables(catalog *table.Catalog, tokens []token) (*Result, error) {
	if len(tokens) != 2 || !strings.EqualFold(tokens[1].text, "tables") {
		return nil, errors.New("write SHOW TABLES")
	}
	var rows [][]string
	for _, topic := range catalog.Topics() {
		rows = append(rows, []string{quote(topic), "topic"})
	}
	for _, store := range catalog.Stores() {
		rows = append(rows, []string{quote(store.Schema) + "." + quote(store.Table), "store"})
	}
	return textResult(catalog, []string{"table", "kind"}, rows)
}

// describe lists the columns of a table's sample.
func describe(ctx context.Context, catalog *table.Catalog, name string) (*Result, error) {
	if len(tokenize(name)) == 0 {
		return nil, errors.New("write DESCRIBE and a table")
	}
	t, err := catalog.Open(ctx, TableName(OneLine(name)))
	if err != nil {
		return nil, err
	}
	var rows [][]string
	for i, names := range t.Names() {
		if names != nil {
			rows = append(rows, []string{quote(names[0]), t.Type(i).String()})
		}
	}
	result, err := textResult(catalog, []string{"column", "type"}, rows)
	if why := t.WhyNoFields(); err == nil && why != "" {
		result.Warnings = []string{why}
	}
	return result, err
}

// TableName removes the quotes from the name of a table, for [table.Catalog.Open].
func TableName(text string) string {
	if !strings.Contains(text, `"`) {
		return strings.TrimSpace(text)
	}
	var name strings.Builder
	for _, t := range tokenize(text) {
		name.WriteString(translate.Unquote(t.text))
	}
	return name.String()
}
