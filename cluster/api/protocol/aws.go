package protocol

import "strings"

// AWSAccount returns an account id as it appears in the ARNs of the AWS API: its last twelve digits, padded with zeros.
// Some clients reject other lengths. Clients store these ARNs, so the form must never change.
func AWSAccount(account string) string {
	const digits = 12
	padded := strings.Repeat("0", digits) + account
	return padded[len(padded)-digits:]
}

// AWSKeyARN returns the ARN by which clients of the AWS API know a key.
func AWSKeyARN(region, account, keyID string) string {
	return "arn:aws:kms:" + region + ":" + AWSAccount(account) + ":key/" + keyID
}
