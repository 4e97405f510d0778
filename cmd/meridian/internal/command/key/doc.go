// Package key has the verbs that make, change and use the keys of a region: `meridian key`
// and `alias`, and encrypt, decrypt, reencrypt, datakey, sign, verify and public-key.
//
// A change is what a verb did to a key, or would do under --dry-run. Data comes from an
// argument, a file or stdin, and goes to a file or stdout. A pair is an asymmetric key,
// whose ciphertexts and signatures name neither key nor version: verbs find both.
//
// Whether something is allowed is for the region to say; here is judged only what could not
// be asked. Only main imports this package.
package key
