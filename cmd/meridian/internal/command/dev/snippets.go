package dev

import (
	"embed"
	"io"
	"strings"
	"text/template"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/target"
)

func newDevSnippetsCommand() *cobra.Command {
	var region string
	c := &cobra.Command{
		Use:   "snippets",
		Short: "Print examples that connect official clients to the running dev instance",
		Example: `  meridian dev snippets
  meridian dev snippets --region cn-local-2`,
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := runningDevRegion(region)
			if err != nil {
				return err
			}
			return writeSnippets(c.OutOrStdout(), r)
		},
	}
	c.Flags().StringVar(&region, "region", "", "region to use (default: the first)")
	return c
}

// writeSnippets prints one short program for each official client.
func writeSnippets(w io.Writer, r *target.ReadyRegion) error {
	first := r.Endpoints[0]
	values := map[string]string{
		"ID": r.AccessKeyID, "Secret": r.AccessKeySecret, "Region": r.ID, "Account": r.Account, "CA": r.CAFile,
		"HTTPS": strings.TrimPrefix(first, "https://"), "HTTP": strings.TrimPrefix(first, "https://"),
		"Alias": devregion.DemoAlias,
	}
	if len(r.HTTPEndpoints) > 0 {
		values["HTTP"] = strings.TrimPrefix(r.HTTPEndpoints[0], "http://")
	}
	return template.Must(
		template.New("snippets").Funcs(template.FuncMap{"program": snippetProgram}).Parse(snippets),
	).Execute(w, values)
}

//go:embed snippets/*.txt
var snippetFiles embed.FS

// snippetProgram returns one of the programs of docs/guides/clients.md and python-java.md, indented. The programs read
// their settings from the environment, so the same text works for every instance.
func snippetProgram(name string) (string, error) {
	text, err := snippetFiles.ReadFile("snippets/" + name + ".txt")
	if err != nil {
		return "", err
	}
	var b strings.Builder
	for line := range strings.Lines(string(text)) {
		if line != "\n" {
			b.WriteString("    ")
		}
		b.WriteString(line)
	}
	return b.String(), nil
}

const snippets = `With TLS, as in production. Run this in your shell first, and again after each start of meridian dev:

    eval "$(meridian dev env --region {{.Region}})"

Go (github.com/alibabacloud-go/kms-20160120/v4): go mod init example.com/kms && go mod tidy && go run .

{{program "go-v3.go"}}
Go, the classic SDK (github.com/aliyun/alibaba-cloud-sdk-go): run it the same way

{{program "go-classic.go"}}
Node.js (@alicloud/pop-core): npm init -y && npm install @alicloud/pop-core@1.8.0 && node main.js

{{program "node.js"}}
Python: pip install alibabacloud-kms20160120 && python3 main.py

{{program "current.py"}}
Python, the classic SDK: pip install aliyun-python-sdk-kms && python3 main.py

{{program "classic.py"}}
Java (com.aliyun:kms20160120): first run printenv MERIDIAN_CA | base64 -d > ca.crt

{{program "current.java"}}
Java, the classic SDK (com.aliyun:aliyun-java-sdk-core and aliyun-java-sdk-kms): it needs ca.crt too

{{program "classic.java"}}
OpenBao and Vault: the other seal settings come from the environment

    seal "alicloudkms" { kms_key_id = "{{.Alias}}" }

Without TLS, so that clients need not trust the CA. Only meridian dev serves plain HTTP by default.

aliyun CLI

    aliyun kms Encrypt --KeyId {{.Alias}} --Plaintext aGVsbG8= --endpoint {{.HTTP}} --insecure \
      --access-key-id {{.ID}} --access-key-secret {{.Secret}} --region {{.Region}}

Terraform (aliyun/alicloud)

    provider "alicloud" {
      access_key = "{{.ID}}"
      secret_key = "{{.Secret}}"
      region     = "{{.Region}}"
      protocol   = "HTTP"
      account_id   = "{{.Account}}"
      account_type = "Domestic"
      skip_region_validation = true
      endpoints {
        kms = "{{.HTTP}}"
        ram = "{{.HTTP}}"
      }
    }

To use TLS instead, set the endpoint to {{.HTTPS}} and the protocol to HTTPS, and trust the CA in {{.CA}}.
`
