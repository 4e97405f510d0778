// Package wiping is the sample for TestDroppedSecretsAreFound.
package wiping

import "meridian/crypto"

func read() (crypto.Secret, error) { return make(crypto.Secret, 32), nil }

func use([]byte) error { return nil }

func useAndClear(secret crypto.Secret) error {
	defer clear(secret)
	return use(secret)
}

func wipesLater() error {
	secret, err := read()
	if err != nil {
		return err
	}
	defer secret.Wipe()
	return use(secret)
}

func wipesInCallee() error {
	secret, _ := read()
	return useAndClear(secret)
}

func wipesBytes(text []byte) error {
	defer clear(text)
	return use(text)
}

type holder struct{ secret crypto.Secret }

func (h *holder) stores() {
	secret, _ := read()
	h.secret = secret
}

func returns() *holder {
	secret, _ := read()
	h := &holder{secret: secret}
	return h
}

func dropsAfterUse() error {
	secret, _ := read()
	return use(secret)
}

func dropsOnFailure() error {
	secret, err := read()
	if err != nil {
		return err
	}
	err = use(secret)
	if err != nil {
		return err
	}
	secret.Wipe()
	return nil
}

func dropsInLoop() {
	for range 2 {
		secret, _ := read()
		if use(secret) != nil {
			continue
		}
		secret.Wipe()
	}
}

func dropsUnnamed() error {
	_, err := read()
	return err
}

func dropsBytes(text []byte) error { return use(text) }
