package schema

import (
	"crypto/tls"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/security/secure"
)

// locate applies the settings with which weir consume finds its registry, so that both mean the same one.
func (c *commands) locate(cmd *cobra.Command) error {
	const prefix = "schema.registry."
	if cmd.Flags().Changed("url") && cmd.Flags().Changed("registry") {
		return cli.Usagef("--url and --registry: use only one of them")
	}
	properties, err := c.Properties()
	if err != nil {
		return err
	}
	if urls := config.SplitList(properties[prefix+"url"]); len(urls) > 0 && !cmd.Flags().Changed("url") {
		c.api.URL = urls[0]
	}
	login, err := schemaclient.NewLogin(properties)
	if err != nil {
		return err
	}
	if login != nil {
		c.api.Login = login
	}
	stores := map[string]string{}
	for key, value := range properties {
		if strings.HasPrefix(key, prefix+"ssl.") {
			stores[strings.TrimPrefix(key, prefix)] = value
		}
	}
	if len(stores) > 0 {
		c.api.TLS = func() (*tls.Config, error) { return secure.Settings{Values: stores, ReadFile: os.ReadFile}.ClientTLS() }
	}
	return nil
}
