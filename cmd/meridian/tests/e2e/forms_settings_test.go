//go:build e2e

package e2e

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"strings"
	"sync"

	"meridian/cmd/meridian/tests/harness"
)

// recipient is the key pair to which the tests export data keys.
var recipient = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) })

// publicKeys returns the recipient's public key in each format that other tools write.
func (u user) publicKeys() map[string]string {
	pair, err := recipient()
	u.check(err)
	info, err := x509.MarshalPKIXPublicKey(pair.Public())
	u.check(err)
	pkcs1 := x509.MarshalPKCS1PublicKey(&pair.PublicKey)
	return map[string]string{
		"DER":          string(info),
		"PEM":          string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: info})),
		"PKCS1 in DER": string(pkcs1),
		"PKCS1 in PEM": string(pem.EncodeToMemory(&pem.Block{Type: "RSA PUBLIC KEY", Bytes: pkcs1})),
	}
}

// wantExportOf decrypts an exported data key with the recipient's private key. The result must equal the given
// plaintext.
func (u user) wantExportOf(exported string, plaintext []byte) {
	u.Helper()
	pair, err := recipient()
	u.check(err)
	if got, err := rsa.DecryptOAEP(sha256.New(), nil, pair, []byte(exported), nil); err != nil || !bytes.Equal(got, plaintext) {
		u.Errorf("the recipient gets %x, want %x: %v", got, plaintext, err)
	}
}

// checkPublicKeyForms exports data keys under a recipient's public key, which it supplies in each format in turn. It
// exports each data key twice: while generating it, and again later.
func checkPublicKeyForms(u user) {
	each(u.publicKeys(), func(u user, text string) {
		u.write("public", text)
		u.write("exported", "")
		u.stdin = u.mustRun("datakey alias/demo $FROM --raw --to-public public --exported-out exported", 0, "")
		plaintext := []byte(u.mustRun("decrypt $FROM", 0, ""))
		u.wantExportOf(u.read("exported"), plaintext)
		u.wantExportOf(u.mustRun("datakey export $FROM --raw --to-public public", 0, ""), plaintext)
	})(u)
}

var lineEnds = map[string]string{"Unix": "\n", "Windows": "\r\n"}

// signsIn checks that an access key still works if the given line ending follows it. It tries each possible source: a
// file, standard input, an environment variable and a regions file.
func (u user) signsIn(end string) {
	secret, key := u.from.AccessKeySecret+end, u.from.keys[demoKey]
	u.write("secret", secret)
	u.write("rows.csv", "ciphertext\n"+base64Of(u.dataKey("").CiphertextBlob))
	u.stdin = secret
	u.env = []string{"MERIDIAN_CA_FILE=" + u.from.CAFile, "ALIBABA_CLOUD_ACCESS_KEY_ID=" + u.from.AccessKeyID + end}
	list := "key list --endpoint " + u.from.Endpoints[0]
	u.mustRun(list+" --access-key-secret-file secret", 0, key)
	u.mustRun(list+" --access-key-secret-file -", 0, key)
	u.env = append(u.env, "ALIBABA_CLOUD_ACCESS_KEY_SECRET="+secret, "SECRET="+secret)
	u.mustRun(list, 0, key)

	u.regions = "regions.yaml"
	named := "access_key_id: " + u.from.AccessKeyID + ", access_key_secret: "
	for _, access := range []string{"", named + `"file://secret"`, named + `"env://SECRET"`} {
		entry := func(s side) string {
			return fmt.Sprintf("- {id: %s, endpoints: [%q], ca_file: %q, %s}\n", s.ID, s.Endpoints[0], s.CAFile, access)
		}
		u.write(u.regions, "regions:\n"+entry(u.from)+entry(u.to))
		u.mustRun("key list $FROM", 0, key)
		u.mustRun("migrate plan rows.csv $BOTH", 0, "to move 1,")
	}
}

// badYAML is a file that must be rejected as a whole, and the line number and reason that the error must give.
type badYAML struct{ text, wantText string }

var rejectedYAML = map[string]badYAML{
	"two documents": {"log: {}\n---\nregions: []\n", "2: a second YAML document"},
	"joined by cat": {"---\nlog: {}\n---\nregions: []\n", "3: a second YAML document"},
	"a tab":         {"log:\n\tlevel: warn\n", "2: invalid YAML"},
}

// reportsYAMLLine uses the bad file both as the server's configuration and as the client's list of regions. Each
// command must fail with a usage error (exit code 2) that gives the line and the reason.
func (u user) reportsYAMLLine(f badYAML) {
	u.regions = "file.yaml"
	u.write(u.regions, f.text)
	u.write("rows.csv", "ciphertext\n")
	for subcommand, code := range map[string]int{
		"config check --config file.yaml": 2, "config show --config file.yaml": 2, "server --config file.yaml": 2,
		"key list $FROM": 2, "status $FROM": 2, "migrate plan rows.csv $BOTH": 2, "migrate run rows.csv --out moved $BOTH": 2,
	} {
		u.mustRun(subcommand, code, f.wantText)
	}
}

// badTLSFile describes a common mistake in a certificate or key file, and the expected advice.
type badTLSFile struct {
	end      string // the file's extension
	spoil    func(good, ca string) string
	wantText string
}

var badTLSFiles = map[string]badTLSFile{
	"the CA first": {".crt", func(good, ca string) string { return ca + good }, " begins with a CA certificate"},
	"a password": {".key", func(string, string) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte{0}}))
	}, " is password-protected"},
}

// reportsBadTLSFile damages a TLS file in the given way, first for the API listener and then for the cluster listener.
// It expects errors that name the file.
func (u user) reportsBadTLSFile(f badTLSFile) {
	node := harness.PrepareRegions(u, 1, 1).Layout.Nodes()[0]
	u.dir = filepath.Dir(node.LogFile)
	for listener, ca := range map[string]string{".api": "ca.pem", ".cluster": "cluster-ca.pem"} {
		name := node.ID + listener + f.end
		good := u.read(name)
		u.write(name, f.spoil(good, u.read(ca)))
		for _, subcommand := range []string{"config check", "server"} {
			u.mustRun(subcommand+" --config "+node.ID+".yaml", 1, name+f.wantText)
		}
		u.write(name, good)
	}
}

// rejectsHexAsRawMaterial imports hexadecimal digits as key material without --format hex, with and without a final
// newline. The import must fail and suggest that flag, even if the text has exactly the length of a raw key.
func (u user) rejectsHexAsRawMaterial(f digitsForm) {
	params := map[string]string{"Origin": "EXTERNAL", "KeySpec": f.spec}
	key := harness.Must[harness.KeyResponse](u, u.to.client, "CreateKey", params).KeyMetadata.KeyId
	for _, end := range []string{"", "\n"} {
		u.stdin = strings.Repeat("a7", f.digits/2) + end
		u.mustRun("key import $TO "+key, 2, "--format hex")
	}
}

// digitsForm is a key spec, and the number of hexadecimal digits that are offered as its material.
type digitsForm struct {
	spec   string
	digits int
}

var digitsForms = map[string]digitsForm{
	"32 for AES": {"Aliyun_AES_256", 32},
	"64 for AES": {"Aliyun_AES_256", 64},
	"32 for SM4": {"Aliyun_SM4", 32},
	"64 for SM4": {"Aliyun_SM4", 64},
}
