package agefile

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"filippo.io/age"
	"filippo.io/age/armor"
	"filippo.io/age/plugin"
)

const (
	chunkBytes = 64 << 10
	tagBytes   = 16
)

var (
	// blobPrefix is the header and nonce of a Meridian ciphertext from the region "east". In these tests nothing is
	// really encrypted: the function wrap just appends the file key in plaintext, and an authentication tag of zeros.
	blobPrefix = append([]byte("\x01\x01\x00\x04east"), make([]byte, 32+24)...)
	errDenied  = errors.New("denied")
)

func wrap(fileKey []byte) ([]byte, error) {
	return slices.Concat(blobPrefix, fileKey, make([]byte, tagBytes)), nil
}

func unwrap(blob []byte) ([]byte, error) {
	return slices.Clone(blob[min(len(blobPrefix), len(blob)-tagBytes) : len(blob)-tagBytes]), nil
}

func encrypt(t testing.TB, plaintext []byte) []byte {
	t.Helper()
	var file bytes.Buffer
	w, err := Encrypt(&file, wrap)
	if err != nil {
		t.Fatal(err)
	}
	_, err = w.Write(plaintext)
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func decrypt(file io.Reader, identity Identity) ([]byte, error) {
	r, err := Decrypt(file, identity)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

func addArmor(t testing.TB, file []byte) []byte {
	t.Helper()
	var text bytes.Buffer
	w := armor.NewWriter(&text)
	_, err := w.Write(file)
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return text.Bytes()
}

func isRejection(err error) bool {
	return errors.Is(err, ErrCorrupt) || errors.Is(err, ErrNotAge) || errors.Is(err, ErrNoStanza)
}

func TestRoundTrip(t *testing.T) {
	for _, size := range []int{0, 1, chunkBytes - 1, chunkBytes, chunkBytes + 1, 2 * chunkBytes} {
		want := bytes.Repeat([]byte{'x'}, size)
		file := encrypt(t, want)
		armored := addArmor(t, file)
		for form, data := range map[string][]byte{
			"binary":                  file,
			"armored":                 armored,
			"armored, after a line":   append([]byte(" \n"), armored...),
			"armored, with CR and LF": bytes.ReplaceAll(armored, []byte("\n"), []byte("\r\n")),
		} {
			if got, err := decrypt(bytes.NewReader(data), unwrap); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%d bytes, %s: got %d bytes and %v", size, form, len(got), err)
			}
		}
	}
}

// Truncation or a flipped bit, in the header or at a chunk boundary, must be rejected, as must trailing data and
// damaged armor. Any output before the error must be a prefix of the real plaintext.
func TestCorruptFileIsRejected(t *testing.T) {
	plaintext := bytes.Repeat([]byte{'x'}, 2*chunkBytes+1)
	file := encrypt(t, plaintext)
	payload := len(file) - len(plaintext) - 3*tagBytes // the offset of the first of the three chunks
	// Collect the offsets of the bytes to corrupt: all of the header and the nonce, and those around the end of each
	// chunk.
	var offsets []int
	for offset := range file {
		inChunk := (offset - payload) % (chunkBytes + tagBytes)
		if inChunk <= tagBytes || inChunk >= chunkBytes-1 {
			offsets = append(offsets, offset)
		}
	}
	check := func(change string, offset int, data []byte) {
		got, err := decrypt(bytes.NewReader(data), unwrap)
		if !isRejection(err) || !bytes.HasPrefix(plaintext, got) {
			t.Errorf("%s at %d: got %d bytes and %v, want only authentic data and a rejection",
				change, offset, len(got), err)
		}
	}
	for _, offset := range offsets {
		check("cut", offset, file[:offset])
		flipped := slices.Clone(file)
		flipped[offset] ^= 1
		check("flipped bit", offset, flipped)
	}
	check("added byte", len(file), append(slices.Clone(file), 0))
	armored := addArmor(t, encrypt(t, []byte("x")))
	for offset := range len(armored) - 1 { // the last line break is optional
		check("armor cut", offset, armored[:offset])
	}
	check("text after the armor", len(armored), slices.Concat(armored, []byte("x")))
	check("two armored files", len(armored), slices.Concat(armored, armored))
	for _, stray := range []string{"A", "AAA", "AAAA", "-", "\xff"} {
		check(stray+" before the last line", 0, bytes.Replace(armored, []byte("-----END"), []byte(stray+"-----END"), 1))
	}
}

// Input that is not an age file may be a secret, so the error must not quote it.
func TestOtherInputIsNotQuoted(t *testing.T) {
	_, err := decrypt(strings.NewReader("password=hunter2\n"), unwrap)
	if !errors.Is(err, ErrNotAge) || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v, want ErrNotAge without the input", err)
	}
}

func TestIOAndServiceErrorsAreNotReportedAsCorruption(t *testing.T) {
	file := encrypt(t, make([]byte, 2*chunkBytes))
	for _, offset := range []int{0, 100, 2000, chunkBytes + 1000, len(file)} {
		src := io.MultiReader(bytes.NewReader(file[:offset]), iotest.ErrReader(errDenied))
		if _, err := decrypt(src, unwrap); err != errDenied {
			t.Errorf("a read fails at %d: got %v, want that error", offset, err)
		}
	}
	deny := func([]byte) ([]byte, error) { return nil, errDenied }
	if _, err := decrypt(bytes.NewReader(file), deny); !errors.Is(err, errDenied) || isRejection(err) {
		t.Errorf("Decrypt is denied: got %v, want that error", err)
	}
	if _, err := Encrypt(io.Discard, deny); err != errDenied {
		t.Errorf("Encrypt is denied: got %v, want that error", err)
	}
}

// A file that is encrypted both to Meridian and to an ordinary age recipient decrypts. A file for only the other
// recipient fails with ErrNoStanza.
func TestOtherRecipients(t *testing.T) {
	//lint:ignore SA1019 age does not mix a post-quantum recipient with other recipients.
	other, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	file, err := age.EncryptReader(strings.NewReader("hello"), other.Recipient(), Recipient(wrap))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decrypt(file, unwrap); err != nil || string(got) != "hello" {
		t.Errorf("with another recipient: got %q, %v", got, err)
	}
	file, err = age.EncryptReader(strings.NewReader("hello"), other.Recipient())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := decrypt(file, unwrap); !errors.Is(err, ErrNoStanza) {
		t.Errorf("with only another recipient: got %v, want ErrNoStanza", err)
	}
}

// An age header has one stanza for each recipient, and trying a stanza costs a call to the region. So Unwrap may try
// only the first MaxStanzas. In each case, exactly one of 1,000 stanzas decrypts. Unwrap must succeed only if that
// stanza is within the limit.
func TestUnwrapTriesALimitedNumberOfStanzas(t *testing.T) {
	blob, _ := wrap(make([]byte, fileKeyBytes)) // cannot fail
	stanzas := slices.Repeat([]*age.Stanza{{Type: Name, Body: blob}}, 1000)
	for _, accepted := range []int{1, MaxStanzas, MaxStanzas + 1} {
		calls := 0
		_, err := Identity(func(blob []byte) ([]byte, error) {
			calls++
			if calls != accepted {
				return nil, errDenied
			}
			return unwrap(blob)
		}).Unwrap(stanzas)
		if calls != min(accepted, MaxStanzas) || (err == nil) != (accepted <= MaxStanzas) {
			t.Errorf("stanza %d decrypts: got %v after %d calls", accepted, err, calls)
		}
	}
}

func TestInvalidStanzas(t *testing.T) {
	blob, _ := wrap(make([]byte, fileKeyBytes)) // cannot fail
	long, _ := wrap(make([]byte, fileKeyBytes+1))
	text := slices.Clone(blob)
	// This flag in the ciphertext's header says that the plaintext is text. That is invalid for a file key, which is
	// binary.
	text[2] = 1
	for name, stanza := range map[string]*age.Stanza{
		"an argument":    {Type: Name, Args: []string{"x"}, Body: blob},
		"no body":        {Type: Name},
		"a text":         {Type: Name, Body: text},
		"a longer value": {Type: Name, Body: long},
	} {
		if _, err := Identity(unwrap).Unwrap([]*age.Stanza{stanza}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: got %v, want ErrCorrupt", name, err)
		}
	}
	noBlob := Recipient(func([]byte) ([]byte, error) { return []byte("other"), nil })
	if _, err := noBlob.Wrap(make([]byte, fileKeyBytes)); err == nil {
		t.Error("Wrap accepts a ciphertext that Unwrap would reject")
	}
}

func TestRecipientAndIdentityEncodings(t *testing.T) {
	const context = `{"db":"orders"}`
	recipient, err := EncodeRecipient(Parameters{Key: "alias/a", Context: []byte(context)})
	if err != nil {
		t.Fatal(err)
	}
	name, data, err := plugin.ParseRecipient(recipient)
	if want := `{"key":"alias/a","context":{"db":"orders"}}`; err != nil || name != Name || string(data) != want {
		t.Errorf("the recipient holds %s, %s, %v; want %s", name, data, err, want)
	}
	if p, err := ParseRecipient(data); err != nil || p.Key != "alias/a" || string(p.Context) != context {
		t.Errorf("ParseRecipient(%s) = %+v, %v", data, p, err)
	}
	for _, want := range []string{"", context} {
		identity, err := EncodeIdentity(want)
		if err != nil {
			t.Fatal(err)
		}
		_, data, err := plugin.ParseIdentity(identity)
		if err != nil {
			t.Fatal(err)
		}
		if p, err := ParseIdentity(data); err != nil || string(p.Context) != want {
			t.Errorf("ParseIdentity(%s) = %+v, %v; want the context %q", data, p, err, want)
		}
	}
	for _, data := range []string{``, `{}`, `{"key":"a"}x`, `{"key":"a","region":"b"}`, `{"key":"a","context":[]}`} {
		if _, err := ParseRecipient([]byte(data)); err == nil {
			t.Errorf("ParseRecipient accepts %s", data)
		}
	}
	if _, err := ParseIdentity([]byte(`{"key":"a"}`)); err == nil {
		t.Error("ParseIdentity accepts a key, which it would ignore")
	}
}

func FuzzDecryptFile(f *testing.F) {
	file := encrypt(f, []byte("hello"))
	f.Add(file)
	for _, save := range savedForms {
		f.Add([]byte(save(string(addArmor(f, file)))))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		got, err := decrypt(bytes.NewReader(data), unwrap)
		if err == nil && string(got) != "hello" || err != nil && !isRejection(err) {
			t.Errorf("got %q, %v; want the seed's plaintext or a rejection", got, err)
		}
	})
}

func FuzzParseAgeRecipient(f *testing.F) {
	f.Add([]byte(`{"key":"alias/a","context":{"db":"orders"}}`))
	f.Add([]byte(`{"context":{"db":"orders"}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, recipientErr := ParseRecipient(data)
		_, identityErr := ParseIdentity(data)
		if recipientErr == nil && identityErr == nil {
			t.Errorf("%q is both a recipient and an identity", data)
		}
	})
}
