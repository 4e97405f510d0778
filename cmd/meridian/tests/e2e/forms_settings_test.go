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

// recipient is whom data keys are exported to.
var recipient = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) })

// publicKeys are the forms in which other tools write the recipient's.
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

func (u user) isExportOf(exported string, plaintext []byte) {
	u.Helper()
	pair, err := recipient()
	u.check(err)
	if got, err := rsa.DecryptOAEP(sha256.New(), nil, pair, []byte(exported), nil); err != nil || !bytes.Equal(got, plaintext) {
		u.Errorf("the recipient gets %x, want %x: %v", got, plaintext, err)
	}
}

func publicKeysByVerb(u user) {
	each(u.publicKeys(), func(u user, text string) {
		u.write("public", text)
		u.stdin = u.types("datakey alias/demo $FROM --raw --to-public public --exported-out exported", 0, "")
		plaintext := []byte(u.types("decrypt $FROM", 0, ""))
		u.isExportOf(u.read("exported"), plaintext)
		u.isExportOf(u.types("datakey export $FROM --raw --to-public public", 0, ""), plaintext)
	})(u)
}

var lineEnds = map[string]string{"Unix": "\n", "Windows": "\r\n"}

// signsIn has a line end behind the access key in each place that it may come from.
func (u user) signsIn(end string) {
	secret, key := u.from.AccessKeySecret+end, u.from.keys[demoKey]
	u.write("secret", secret)
	u.write("rows.csv", "ciphertext\n"+base64Of(u.dataKey("").CiphertextBlob))
	u.stdin, u.env = secret, []string{"MERIDIAN_CA_FILE=" + u.from.CAFile, "ALIBABA_CLOUD_ACCESS_KEY_ID=" + u.from.AccessKeyID + end}
	list := "key list --endpoint " + u.from.Endpoints[0]
	u.types(list+" --access-key-secret-file secret", 0, key)
	u.types(list+" --access-key-secret-file -", 0, key)
	u.env = append(u.env, "ALIBABA_CLOUD_ACCESS_KEY_SECRET="+secret, "SECRET="+secret)
	u.types(list, 0, key)

	u.regions = "regions.yaml"
	named := "access_key_id: " + u.from.AccessKeyID + ", access_key_secret: "
	for _, access := range []string{"", named + `"file://secret"`, named + `"env://SECRET"`} {
		entry := func(s side) string {
			return fmt.Sprintf("- {id: %s, endpoints: [%q], ca_file: %q, %s}\n", s.ID, s.Endpoints[0], s.CAFile, access)
		}
		u.write(u.regions, "regions:\n"+entry(u.from)+entry(u.to))
		u.types("key list $FROM", 0, key)
		u.types("migrate plan rows.csv $BOTH", 0, "to move 1,")
	}
}

// badYAML is a text that is not read in part, and the line and reason that are said of it.
type badYAML struct{ text, says string }

var refusedYAML = map[string]badYAML{
	"two documents": {"log: {}\n---\nregions: []\n", "2: a second YAML document"},
	"joined by cat": {"---\nlog: {}\n---\nregions: []\n", "3: a second YAML document"},
	"a tab":         {"log:\n\tlevel: warn\n", "2: invalid YAML"},
}

func (u user) isToldTheLine(f badYAML) {
	u.regions = "file.yaml"
	u.write(u.regions, f.text)
	u.write("rows.csv", "ciphertext\n")
	for verb, code := range map[string]int{
		"config check --config file.yaml": 2, "config show --config file.yaml": 2, "server --config file.yaml": 2,
		"key list $FROM": 2, "status $FROM": 2, "migrate plan rows.csv $BOTH": 2, "migrate run rows.csv --out moved $BOTH": 2,
	} {
		u.types(verb, code, f.says)
	}
}

// badTLSFile is what a mistake makes of a good certificate or key, and the advice for it.
type badTLSFile struct {
	end   string // of the file's name
	spoil func(good, authority string) string
	says  string
}

var badTLSFiles = map[string]badTLSFile{
	"the authority first": {".crt", func(good, authority string) string { return authority + good }, " begins with a CA certificate"},
	"a password": {".key", func(string, string) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte{0}}))
	}, " is password-protected"},
}

// isToldTheFile spoils the file of each listener in turn.
func (u user) isToldTheFile(f badTLSFile) {
	node := harness.PrepareRegions(u, 1, 1).Layout.Nodes()[0]
	u.dir = filepath.Dir(node.LogFile)
	for listener, authority := range map[string]string{".api": "ca.pem", ".cluster": "cluster-ca.pem"} {
		name := node.ID + listener + f.end
		good := u.read(name)
		u.write(name, f.spoil(good, u.read(authority)))
		for _, verb := range []string{"config check", "server"} {
			u.types(verb+" --config "+node.ID+".yaml", 1, name+f.says)
		}
		u.write(name, good)
	}
}

// refusesDigits gives so many hexadecimal digits as raw material, as printf and echo write them.
func (u user) refusesDigits(f digitsForm) {
	key := harness.Must[harness.KeyResponse](u, u.to.client, "CreateKey", map[string]string{"Origin": "EXTERNAL", "KeySpec": f.spec}).KeyMetadata.KeyId
	for _, end := range []string{"", "\n"} {
		u.stdin = strings.Repeat("a7", f.digits/2) + end
		u.types("key import $TO "+key, 2, "--format hex")
	}
}

type digitsForm struct {
	spec   string
	digits int
}

var digitsForms = map[string]digitsForm{
	"32 for AES": {"Aliyun_AES_256", 32}, "64 for AES": {"Aliyun_AES_256", 64}, "32 for SM4": {"Aliyun_SM4", 32}, "64 for SM4": {"Aliyun_SM4", 64},
}
