package crypt

import (
	"context"
	"crypto/rand"
	"math/big"
	"strings"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

// trueOrFalseParam returns the spec of a parameter that must be exactly "true" or "false".
func trueOrFalseParam(name, absent string) actions.ParamSpec {
	return actions.ParamSpec{Name: name, Default: absent, Enum: []string{"true", "false"}}
}

// Bounds of a password's length (see Alibaba Cloud's page on GetRandomPassword).
const (
	minPasswordLength = 8
	maxPasswordLength = 128
)

// characterClasses lists the character classes, each with the parameter that excludes it.
var characterClasses = []struct{ exclude, characters string }{
	{"ExcludeLowercase", "abcdefghijklmnopqrstuvwxyz"},
	{"ExcludeUppercase", "ABCDEFGHIJKLMNOPQRSTUVWXYZ"},
	{"ExcludeNumbers", "0123456789"},
	{"ExcludePunctuation", "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~"},
}

var getRandomPasswordAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionGetRandomPassword,
	Summary: "Generates a random password.",
	Params: []actions.ParamSpec{
		{Name: "PasswordLength", Type: actions.TypeString, Default: "32", Note: "8 to 128"},
		trueOrFalseParam("ExcludeLowercase", "false"), trueOrFalseParam("ExcludeUppercase", "false"),
		trueOrFalseParam("ExcludeNumbers", "false"), trueOrFalseParam("ExcludePunctuation", "false"),
		{Name: "ExcludeCharacters", Note: "printable ASCII"},
		trueOrFalseParam("RequireEachIncludedType", "true"),
	},
	ResponseFields: []actions.ResponseField{{Path: "RandomPassword", Type: "string"}},
	Errors:         []string{protocol.CodeInvalidParameter},
	Handle:         handleGetRandomPassword,
}

func handleGetRandomPassword(_ context.Context, c *actions.Call) error {
	length, err := passwordLength(c)
	if err != nil {
		return err
	}
	classes, err := passwordCharacters(c)
	if err != nil {
		return err
	}
	password := c.Scratch(int(length))[:length]
	all := strings.Join(classes, "")
	each := c.Param("RequireEachIncludedType") == "true"
	for {
		for i := range password {
			password[i] = drawCharacter(all)
		}
		// Drawing the whole password again keeps all valid passwords equally likely. Retries are few unless nearly all
		// characters of a class are excluded.
		if !each || hasEveryClass(password, classes) {
			break
		}
	}
	c.Response.Text("RandomPassword", wire.UnsafeString(password))
	return nil
}

func passwordLength(c *actions.Call) (int64, error) {
	const name = "PasswordLength"
	problem := actions.IntegerProblem(c.Param(name), minPasswordLength, maxPasswordLength, maxPasswordLength)
	if problem != "" {
		return 0, wire.Invalid(name, problem)
	}
	return c.IntParam(name), nil
}

// passwordCharacters returns the allowed characters of each class that is not excluded entirely.
func passwordCharacters(c *actions.Call) (classes []string, err error) {
	const name = "ExcludeCharacters"
	excluded := c.Params.Value(name)
	for _, r := range excluded {
		if r < ' ' || r > '~' {
			return nil, wire.Invalid(name, "it must be printable ASCII")
		}
	}
	for _, class := range characterClasses {
		if c.Params.Value(class.exclude) == "true" {
			continue
		}
		left := strings.Map(func(r rune) rune {
			if strings.ContainsRune(excluded, r) {
				return -1
			}
			return r
		}, class.characters)
		if left != "" {
			classes = append(classes, left)
		}
	}
	if len(classes) == 0 {
		return nil, wire.Invalid(name, "together with the other parameters, it excludes every character")
	}
	return classes, nil
}

// drawCharacter picks one of characters uniformly at random.
func drawCharacter(characters string) byte {
	n, _ := rand.Int(rand.Reader, big.NewInt(int64(len(characters)))) // never fails
	return characters[n.Int64()]
}

// hasEveryClass reports whether the password has a character of every class.
func hasEveryClass(password []byte, classes []string) bool {
	for _, class := range classes {
		if !strings.ContainsAny(string(password), class) {
			return false
		}
	}
	return true
}
