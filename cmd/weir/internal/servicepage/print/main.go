// Command print prints docs/reference/service-settings.md. It must run in the repository root.
package main

import (
	"fmt"
	"os"

	"github.com/weirstream/weir/cmd/weir/internal/servicepage"
)

func main() {
	text, err := servicepage.Render(".")
	if err == nil {
		_, err = os.Stdout.WriteString(text)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
