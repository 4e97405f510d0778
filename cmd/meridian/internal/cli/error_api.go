package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"syscall"
	"time"

	"meridian/cluster/api/client"
)

// CallError turns what a call failed with into one line for people (what
// happened, why, what to do, request id) and an exit code. Errors that did not
// come from a call pass through.
func CallError(err error, node, keySource string, now time.Time) error {
	if err == nil || errors.As(err, new(*exitError)) {
		return err
	}
	if refused, ok := errors.AsType[*client.Error](err); ok {
		if node == "" {
			node = "the node"
		}
		text := refusalText(refused, node, keySource, now)
		switch {
		case refused.RequestID == "":
		case lacksPermission(refused), refused.Code == "Forbidden.AccessKey":
			text += ". Whoever may read policies sees why: meridian explain " + refused.RequestID
		default:
			text += " (request " + refused.RequestID + ")"
		}
		return Fail(refusalExit(refused), &refusal{text, refused})
	}
	if text, ok := wrongPortText(err); ok {
		return Fail(ExitFailed, &refusal{text, err})
	}
	switch {
	case errors.Is(err, context.Canceled):
		return Fail(ExitInterrupted, errors.New("interrupted"))
	case errors.Is(err, client.ErrOutcomeUnknown):
		return Fail(ExitUnavailable, fmt.Errorf("no answer came, so whether this was done is unknown: look before you repeat it (%w)", err))
	}
	if transport(err) {
		return Fail(ExitUnavailable, fmt.Errorf("no node answers: %w. Check --endpoint and that the servers run%s", err, PortHint(err)))
	}
	return err
}

// refusal is what a call failed with, in words for people.
type refusal struct {
	text  string
	cause error
}

func (r *refusal) Error() string { return r.text }

func (r *refusal) Unwrap() error { return r.cause }

// refusalExit is the exit code for an answer that is an error.
func refusalExit(e *client.Error) int {
	switch code := e.Code; {
	case code == "InvalidParameter" && (blobRefused(e) || PairRefused(e)), code == "InvalidKeyMaterial":
		return ExitVerification
	case code == "InvalidAction.NotFound", code == "HTTP" && e.Status < http.StatusInternalServerError:
		return ExitFailed
	case strings.HasPrefix(code, "InvalidAccessKeyId"), strings.HasPrefix(code, "InvalidTimeStamp"), code == "SignatureDoesNotMatch",
		code == "SignatureNonceUsed", code == "IncompleteSignature", code == "InvalidSecurityToken", code == "InvalidSignatureMethod":
		return ExitDenied
	case code == "MissingParameter", code == "InvalidParameter", code == "ValidationError", code == "Unsupported.Alias",
		code == "MalformedPolicyDocument":
		return ExitUsage
	case e.Status == http.StatusNotFound:
		return ExitNotFound
	case e.Status == http.StatusForbidden, e.Status == http.StatusUnauthorized:
		return ExitDenied
	case e.Status == http.StatusServiceUnavailable, e.Status == http.StatusTooManyRequests, e.Status == http.StatusBadGateway, e.Status == http.StatusGatewayTimeout:
		return ExitUnavailable
	}
	return ExitFailed
}

// Forbidden says that a call lacked a permission.
func Forbidden(err error) bool {
	refused, ok := errors.AsType[*client.Error](err)
	return ok && lacksPermission(refused)
}

// isUnknownAction reports whether the service does not have the action that was called.
func isUnknownAction(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && (e.Code == "InvalidAction.NotFound" || e.Code == "InvalidVersion")
}

// lacksPermission knows the codes of KMS, of its dry runs, and of RAM.
func lacksPermission(e *client.Error) bool {
	return e.Code == "Forbidden.NoPermission" || e.Code == "AccessDeniedError" || e.Code == "NoPermission"
}

// blobRefused says that a ciphertext did not open.
func blobRefused(e *client.Error) bool {
	return strings.HasPrefix(e.Message, "CiphertextBlob does not open") || strings.Contains(e.Message, "of CiphertextBlob is not allowed")
}

// PairRefused says that a ciphertext did not open under an asymmetric key.
func PairRefused(e *client.Error) bool {
	return strings.HasPrefix(e.Message, "CiphertextBlob does not decrypt")
}

// refusalText is what happened, why and what to do, without the request id.
func refusalText(e *client.Error, node, keySource string, now time.Time) string {
	if lacksPermission(e) {
		return "Denied: " + PlainMessage(e)
	}
	switch e.Code {
	case "SignatureDoesNotMatch":
		return signatureText(e, node, keySource)
	case "InvalidTimeStamp.Expired":
		if text, ok := clockText(e.Message, node, now); ok {
			return text
		}
	case "InvalidAccessKeyId.NotFound":
		return fmt.Sprintf("%s does not know the access key%s. Check the key and the endpoint %s", strings.Replace(node, "the node", "The node", 1), fromSource(keySource), e.Endpoint)
	case "Forbidden.AccessKey":
		return fmt.Sprintf("The access key%s is not active", fromSource(keySource))
	case "EntityNotExist.User":
		return PlainMessage(e) + ". Those there are: meridian user list"
	case "EntityNotExist.Policy":
		return PlainMessage(e) + ". Those there are: meridian policy list"
	case "LimitExceeded.User.AccessKey":
		return PlainMessage(e) + ". Delete one that is used no more: meridian ak list"
	case "InvalidParameter":
		if PairRefused(e) || strings.HasPrefix(e.Message, "CiphertextBlob does not open") {
			return PlainMessage(e)
		}
		if blobRefused(e) {
			return "CiphertextBlob does not open: it is damaged, its encryption context is another, or it is not one of ours"
		}
	case "InvalidParameter.WrongRegion":
		return PlainMessage(e) + movingText(e)
	case "ServiceUnavailableTemporary":
		return PlainMessage(e) + ". Another node may answer, or this one in a moment; meridian status says what is wrong"
	case "InvalidAction.NotFound":
		return PlainMessage(e) + ". The endpoint " + e.Endpoint + " may be another version"
	}
	if text, ok := keyText(e); ok {
		return text
	}
	if e.Code == "HTTP" {
		return PlainMessage(e) + ". " + noAPIHint(e)
	}
	text := PlainMessage(e)
	if e.Recommend != "" {
		text += ". " + strings.TrimSuffix(e.Recommend, ".")
	}
	return text + " [" + e.Code + "]"
}

// PlainMessage is the message on one line, without its stop.
func PlainMessage(e *client.Error) string {
	return strings.TrimSuffix(strings.Join(strings.Fields(e.Message), " "), ".")
}

// clockText says by how much this machine's clock is off from a node's, which
// the message tells in brackets.
func clockText(message, node string, now time.Time) (string, bool) {
	_, rest, _ := strings.Cut(message, "(")
	text, _, _ := strings.Cut(rest, ")")
	at, err := time.Parse("2006-01-02T15:04:05Z", text)
	if err != nil {
		return "", false
	}
	offset := now.Sub(at)
	way := "ahead of"
	if offset < 0 {
		offset = -offset
		way = "behind"
	}
	return fmt.Sprintf("Your clock is %d min %s %s (limit 15). Nothing is wrong with the key pair", int(offset.Round(time.Minute)/time.Minute), way, node), true
}

// fromSource says where an access key came from, if that is known.
func fromSource(keySource string) string {
	if keySource == "" {
		return ""
	}
	return " (from " + keySource + ")"
}

// transport says that an error is one of the connection.
func transport(err error) bool {
	var timeout net.Error
	return errors.As(err, new(*net.OpError)) || errors.As(err, new(*net.DNSError)) || errors.As(err, &timeout) && timeout.Timeout() ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, context.DeadlineExceeded) || strings.HasSuffix(err.Error(), "EOF")
}
