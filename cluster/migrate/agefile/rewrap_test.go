package agefile

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"filippo.io/age"
)

// wrapInWest is like wrap, but for the region "far-west". Its longer name changes the size of the age header.
func wrapInWest(fileKey []byte) ([]byte, error) {
	blob, err := wrap(fileKey)
	return bytes.Replace(blob, []byte("\x04east"), []byte("\x08far-west"), 1), err
}

func unwrapInWest(blob []byte) ([]byte, error) {
	if !bytes.Contains(blob, []byte("far-west")) {
		return nil, errDenied
	}
	return unwrap(blob[len("far-"):])
}

// rewrapFirst rewraps the file key in the first Meridian stanza of an age file's header. It returns the new file in
// binary form, without ASCII armor.
func rewrapFirst(data []byte, from Identity, recipient Recipient, to Identity) ([]byte, error) {
	file, err := Open(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return nil, err
	}
	if err := file.Rewrap(file.Keys[0], from, recipient, to); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = file.Copy(&out)
	return out.Bytes(), err
}

// otherRecipient writes a stanza of another type, with a body of this many bytes.
type otherRecipient int

func (size otherRecipient) Wrap([]byte) ([]*age.Stanza, error) {
	return []*age.Stanza{{Type: "other", Args: []string{"a", "b"}, Body: make([]byte, size)}}, nil
}

// A file has five recipients, two of them Meridian keys. After the first Meridian stanza is rewrapped for another
// region, that region can decrypt the file. Rewrapping it back must give the original bytes.
func TestRewrapChangesOnlyOneStanza(t *testing.T) {
	var file bytes.Buffer
	// A body of 48 bytes fills exactly one line of the header, so these sizes cover the edge cases of its line breaks.
	w, err := age.Encrypt(&file,
		otherRecipient(0), otherRecipient(48), Recipient(wrap), otherRecipient(49), Recipient(wrap))
	if err != nil {
		t.Fatal(err)
	}
	_, err = io.WriteString(w, "hello")
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	forms := [][]byte{file.Bytes()}
	for _, save := range savedForms {
		forms = append(forms, []byte(save(string(addArmor(t, file.Bytes())))))
	}
	for _, data := range forms {
		moved, err := rewrapFirst(data, unwrap, wrapInWest, unwrapInWest)
		if err != nil {
			t.Fatalf("%q: %v", data, err)
		}
		if got, err := decrypt(bytes.NewReader(moved), unwrapInWest); err != nil || string(got) != "hello" {
			t.Errorf("%q: the new key decrypts %q, %v; want hello", data, got, err)
		}
		back, err := rewrapFirst(moved, unwrapInWest, wrap, unwrap)
		if err != nil || !bytes.Equal(back, file.Bytes()) {
			t.Errorf("moving back: got %q, %v; want the original %q", back, err, file.Bytes())
		}
	}
}

func TestRewrapRejectsACorruptFile(t *testing.T) {
	file := encrypt(t, []byte("hello"))
	for offset := range file {
		flipped := slices.Clone(file)
		flipped[offset] ^= 1
		for change, data := range map[string][]byte{"flipped": flipped, "cut": file[:offset]} {
			if _, err := rewrapFirst(data, unwrap, wrap, unwrap); !isRejection(err) {
				t.Errorf("%s at %d: got %v, want a rejection", change, offset, err)
			}
		}
	}
}

// Rewrap unwraps the new stanza again before it accepts it. It must fail if that gives another file key, or an error.
func TestRewrapChecksTheNewHeader(t *testing.T) {
	file := encrypt(t, nil)
	wrapAnotherKey := func([]byte) ([]byte, error) { return wrap(make([]byte, fileKeyBytes)) }
	if _, err := rewrapFirst(file, unwrap, wrapAnotherKey, unwrap); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a stanza with another file key: got %v, want ErrCorrupt", err)
	}
	if _, err := rewrapFirst(file, unwrap, wrap, unwrapInWest); !errors.Is(err, errDenied) {
		t.Errorf("a stanza that the destination cannot unwrap: got %v, want its error", err)
	}
}

func FuzzRewrapFile(f *testing.F) {
	file := encrypt(f, []byte("hello"))
	f.Add(file)
	f.Add(addArmor(f, file))
	f.Fuzz(func(t *testing.T, data []byte) {
		want, wantErr := decrypt(bytes.NewReader(data), unwrap)
		var got []byte
		moved, err := rewrapFirst(data, unwrap, wrapInWest, unwrapInWest)
		if err == nil {
			got, err = decrypt(bytes.NewReader(moved), unwrapInWest)
		}
		if (err == nil) != (wantErr == nil) || err == nil && !bytes.Equal(got, want) {
			t.Errorf("after the move: got %q, %v; want %q, %v as before", got, err, want, wantErr)
		}
	})
}
