package client

import (
	"bytes"
	"encoding/base64"
	"encoding/json"

	"meridian/crypto/strictjson"
)

// batchBody is the JSON body of a batch action's response. It has its own decoder, because encoding/json would take
// longer to read the items than a node takes to serve them.
type batchBody struct{ items []itemBody }

// DecodeResponse implements [ResponseDecoder]. The caller must wipe b even after an error.
func (b *batchBody) DecodeResponse(resp Response) error {
	return strictjson.Read(resp.Body, func(r *strictjson.Reader) error {
		return readOnlyField(r, "Items", func() error {
			return readOnlyField(r, "Item", func() error { return b.readItems(r) })
		})
	})
}

// readOnlyField reads an object. It calls read for the wanted field, and skips the others.
func readOnlyField(r *strictjson.Reader, wanted string, read func() error) error {
	return r.Object(func(name []byte) error {
		if string(name) == wanted {
			return read()
		}
		return r.Skip()
	})
}

func (b *batchBody) readItems(r *strictjson.Reader) error {
	b.wipe()
	b.items = b.items[:0]
	var previous itemBody
	return r.Array(func() error {
		var item itemBody
		err := r.Object(func(name []byte) error { return item.readField(r, name, &previous) })
		b.items = append(b.items, item)
		previous = item
		return err
	})
}

func (b *itemBody) readField(r *strictjson.Reader, name []byte, previous *itemBody) (err error) {
	var text []byte
	switch string(name) {
	case "KeyId":
		b.KeyID, err = readString(r, previous.KeyID)
	case "KeyVersionId":
		b.KeyVersionID, err = readString(r, previous.KeyVersionID)
	case "Code":
		b.Code, err = readString(r, previous.Code)
	case "Message":
		b.Message, err = readString(r, previous.Message)
	case "Plaintext":
		b.wipe() // the field may be repeated
		text, err = r.Text()
		b.Plaintext = bytes.Clone(text)
	case "CiphertextBlob":
		if text, err = r.Text(); err == nil {
			b.CiphertextBlob, err = base64.StdEncoding.AppendDecode([]byte{}, text)
		}
	case "Details":
		b.Details = new(ErrorDetails)
		if text, err = r.Raw(); err == nil {
			err = json.Unmarshal(text, b.Details)
		}
	default:
		err = r.Skip()
	}
	return err
}

// readString reads a string. It makes no copy if the string equals likely, as the ids of most items do.
func readString(r *strictjson.Reader, likely string) (string, error) {
	text, err := r.Text()
	if string(text) == likely {
		return likely, err
	}
	return string(text), err
}

func (b *batchBody) wipe() {
	for i := range b.items {
		b.items[i].wipe()
	}
}
