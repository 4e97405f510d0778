// Package aws is the wire format of the AWS KMS API, and of GetCallerIdentity of AWS STS.
//
// It has no key logic, authorization or audit of its own. An [Exchange] translates a request into one of Meridian's
// actions with its parameters, which then runs like any other request, and translates the response or the error back.
// Package auth checks the signature.
//
// Every field of a request is either translated or rejected by name. To add an operation, add an entry to the table in
// operations.go, and a case to the test in package api that compares both APIs.
//
// # Details of the translation
//
// docs/reference/aws.md lists the differences from AWS that users meet. These details remain:
//
//   - A request with several faults may get the error for another one than at AWS. Messages have their own wording and
//     use AWS's names, except that a denial names the permission as policies do.
//   - CreateKey accepts KeySpec together with an equal CustomerMasterKeySpec.
//   - A response repeats the form of the ARN in the request, because clients compare the two.
//   - A key material id, such as CurrentKeyMaterialId, is the key's id followed by the version's id, without hyphens.
//   - Versions from another region have no RotationType, and there NextRotationDate counts from the newest version.
//     Both dates of a replicated alias are the time at which it was last moved to its key.
//   - The other API keeps its own limits, so a key can have an aws: tag or an alias/aws/ name, which this API would
//     reject. UntagResource removes such a tag.
//   - GetKeyPolicy shows a renamed user under its new name. In an Allow or an exception, deleted-user-ID replaces a
//     deleted user; the partner of a pair shows that only once the name is reused.
package aws
