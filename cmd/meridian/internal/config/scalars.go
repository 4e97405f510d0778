package config

import (
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// Helm, Ansible and Compose parse YAML before they hand a value on, and write it in their own way: on becomes true or
// True, and 1000000 becomes 1e+06. The functions of this file accept each such spelling whose meaning is certain.

// parseBool parses the booleans of YAML 1.1, in any case.
func parseBool(text string) (bool, error) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "on", "yes", "y":
		return true, nil
	case "false", "off", "no", "n":
		return false, nil
	}
	return false, fmt.Errorf("%q is neither true nor false", text)
}

// parseSwitch parses a boolean, and returns it as on or off.
func parseSwitch(text string) (string, error) {
	on, err := parseBool(text)
	switch {
	case err != nil:
		return "", fmt.Errorf("%q is neither on nor off", text)
	case on:
		return "on", nil
	}
	return "off", nil
}

// decimalPattern matches a decimal number. The exponent is short, because the number is expanded in memory.
var decimalPattern = regexp.MustCompile(`^[+-]?[0-9]+(_[0-9]+)*(\.[0-9]+)?([eE][+-]?[0-9]{1,2})?$`)

// parseInt parses a whole decimal number, which may be written as 1_000_000, 1000000.0 or 1e+06. It never rounds.
func parseInt(text string) (int, error) {
	var number big.Rat
	decimal := strings.TrimSpace(text)
	ok := decimalPattern.MatchString(decimal)
	if ok {
		_, ok = number.SetString(strings.ReplaceAll(decimal, "_", ""))
	}
	if !ok || !number.IsInt() {
		return 0, fmt.Errorf("%q is not a whole number", text)
	}
	n, err := strconv.Atoi(number.RatString())
	if err != nil {
		return 0, fmt.Errorf("%q is too large", text)
	}
	return n, nil
}
