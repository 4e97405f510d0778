//go:build measure

package measure

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
)

// vaultBatchSize is the number of items in the batches that are compared.
const vaultBatchSize = 250

// workload is a kind of call that both Meridian and Vault serve.
type workload struct {
	decrypt     bool
	items       int  // the items per call; 1 means an ordinary call instead of a batch
	ownContexts bool // each item has its own encryption context (in Vault: associated data)
	unrelated   bool // the ciphertexts come from separate calls, so Meridian derives a subkey for each
	lone        bool // one caller, like a script, connects anew for each call and uses V1 signatures
}

func (w workload) operation() string {
	if w.decrypt {
		return protocol.ActionDecrypt
	}
	return protocol.ActionEncrypt
}

func (w workload) shape() string {
	switch {
	case w.items == 1:
		return "single calls"
	case w.lone:
		return fmt.Sprintf("batches of %d, one caller that reconnects", w.items)
	case w.unrelated:
		return fmt.Sprintf("batches of %d, from single calls", w.items)
	case w.ownContexts:
		return fmt.Sprintf("batches of %d, a context per item", w.items)
	}
	return fmt.Sprintf("batches of %d", w.items)
}

// round returns the load generator's configuration for one round against an address.
func (w workload) round(address string) loadgen.Config {
	cfg := vaultRound
	cfg.Endpoints = []loadgen.Endpoint{{Address: address}}
	if w.lone {
		cfg.Connections = 1
		cfg.Reconnect = true
	}
	return cfg
}

// plaintexts returns a random plaintext for each item, in Base64.
func (w workload) plaintexts() []string {
	all := make([]string, w.items)
	for i := range all {
		all[i] = loadgen.RandomBase64(smallSize)
	}
	return all
}

// rowContext returns the encryption context of item i.
func rowContext(i int) string { return fmt.Sprintf(`{"row":"%d"}`, 100_000+i) }

// itemResult is the result of one item, from either product.
type itemResult struct{ plaintext, ciphertext string }

// checker returns a function that parses a response body with the given decoder, and checks it. A response to Decrypt
// must have the plaintexts in order. A response to Encrypt must have a ciphertext for each plaintext.
func (w workload) checker(plaintexts []string, decode func(body []byte) ([]itemResult, error)) func([]byte) error {
	return func(body []byte) error {
		results, err := decode(body)
		if err != nil {
			return err
		}
		if len(results) != len(plaintexts) {
			return fmt.Errorf("%d results for %d items", len(results), len(plaintexts))
		}
		for i, result := range results {
			if w.decrypt && result.plaintext != plaintexts[i] || !w.decrypt && result.ciphertext == "" {
				return errors.New("an item failed or has a wrong result")
			}
		}
		return nil
	}
}

// meridianItem holds the fields of a single call's response, or of one item in a batch's response.
type meridianItem struct{ Plaintext, CiphertextBlob string }

type meridianResponse struct {
	meridianItem
	Items struct{ Item []meridianItem }
}

func (r *meridianResponse) results() (all []itemResult) {
	items := r.Items.Item
	if items == nil {
		items = []meridianItem{r.meridianItem}
	}
	for _, item := range items {
		all = append(all, itemResult{item.Plaintext, item.CiphertextBlob})
	}
	return all
}

// meridianCase returns the workload as calls that a user sends to the given address. Unless w.lone is set, they have V3
// signatures, like the calls of the Go client.
func (w workload) meridianCase(u *user, address string) loadgen.Case {
	build := func(action, param string, values []string, defaults map[string]string) loadgen.Call {
		if w.items == 1 {
			defaults[param] = values[0]
			return loadgen.Call{Action: action, Params: defaults}
		}
		items := make([]map[string]string, w.items)
		for i := range items {
			items[i] = map[string]string{param: values[i]}
			if w.ownContexts {
				items[i]["EncryptionContext"] = rowContext(i)
			}
		}
		return loadgen.Call{Action: "Batch" + action, Params: loadgen.BatchParams(defaults, items)}
	}
	plaintexts := w.plaintexts()
	call := build(protocol.ActionEncrypt, "Plaintext", plaintexts, map[string]string{"KeyId": u.keyID})
	if w.decrypt {
		calls := []loadgen.Call{call}
		if w.unrelated {
			calls = nil
			for _, plaintext := range plaintexts {
				params := map[string]string{"KeyId": u.keyID, "Plaintext": plaintext}
				calls = append(calls, loadgen.Call{Action: protocol.ActionEncrypt, Params: params})
			}
		}
		call = build(protocol.ActionDecrypt, "CiphertextBlob", u.ciphertextsOf(calls), map[string]string{})
	}
	key := u.accessKey
	if !w.lone {
		key.Signature = client.V3
	}
	return loadgen.Case{
		Signers: []*loadgen.Signer{loadgen.NewSigner(address, key, call)},
		Check: w.checker(plaintexts, func(body []byte) ([]itemResult, error) {
			var response meridianResponse
			err := json.Unmarshal(body, &response)
			return response.results(), err
		}),
	}
}

// ciphertextsOf sends the given encryption calls, and returns all their ciphertexts.
func (u *user) ciphertextsOf(calls []loadgen.Call) (all []string) {
	root := u.regions.Client(u.region)
	defer root.Close()
	for _, call := range calls {
		encrypted := harness.Must[meridianResponse](u.regions.T, root, call.Action, call.Params)
		all = append(all, ciphertexts(encrypted.results())...)
	}
	return all
}

// vaultItem holds the fields of a single call or of one batch item. It serves for both requests and responses.
type vaultItem struct {
	Plaintext      string `json:"plaintext,omitempty"`
	Ciphertext     string `json:"ciphertext,omitempty"`
	AssociatedData []byte `json:"associated_data,omitempty"`
}

type vaultRequest struct {
	vaultItem
	Items []vaultItem `json:"batch_input,omitempty"`
}

type vaultResponse struct {
	Data struct {
		vaultItem
		Items []vaultItem `json:"batch_results"`
	}
}

func (r *vaultResponse) results() (all []itemResult) {
	items := r.Data.Items
	if items == nil {
		items = []vaultItem{r.Data.vaultItem}
	}
	for _, item := range items {
		all = append(all, itemResult{item.Plaintext, item.Ciphertext})
	}
	return all
}

// vaultCase returns the workload as calls to the transit engine.
func (w workload) vaultCase(v *vaultServer) loadgen.Case {
	plaintexts := w.plaintexts()
	items := make([]vaultItem, w.items)
	for i := range items {
		items[i].Plaintext = plaintexts[i]
		if w.ownContexts {
			items[i].AssociatedData = []byte(rowContext(i))
		}
	}
	body := func() vaultRequest {
		if w.items == 1 {
			return vaultRequest{vaultItem: items[0]}
		}
		return vaultRequest{Items: items}
	}
	if w.decrypt {
		var encrypted vaultResponse
		v.call("transit/encrypt/application", body(), &encrypted)
		for i, ciphertext := range ciphertexts(encrypted.results()) {
			items[i].Plaintext = ""
			items[i].Ciphertext = ciphertext
		}
	}
	return loadgen.Case{
		Request: v.request("transit/"+strings.ToLower(w.operation())+"/application", body()),
		Check: w.checker(plaintexts, func(body []byte) ([]itemResult, error) {
			var response vaultResponse
			err := json.Unmarshal(body, &response)
			return response.results(), err
		}),
	}
}

func ciphertexts(results []itemResult) (all []string) {
	for _, result := range results {
		all = append(all, result.ciphertext)
	}
	return all
}
