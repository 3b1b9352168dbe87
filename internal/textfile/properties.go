package textfile

import (
	"bytes"
	"fmt"

	"github.com/magiconair/properties"
)

// Properties reads the text of a Java properties file; name is for errors. ${} is not expanded; the
// last of two lines with one key counts, as in Java.
func Properties(name string, text []byte) (map[string]string, error) {
	text, err := Normalize(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, fmt.Errorf("%s: not a properties file: it holds binary data", name)
	}
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	p, err := loader.LoadBytes(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return p.Map(), nil
}
